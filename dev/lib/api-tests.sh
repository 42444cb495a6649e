# shellcheck shell=bash
# For the areas that test against an API server without a node.

start_control_plane() {
  "$DEV_DIR/control-plane" up --name "$1"
  TRAWL_TEST_KUBECONFIG=$("$DEV_DIR/control-plane" kubeconfig --name "$1")
  TRAWL_KUBECTL=$("$DEV_DIR/tool" kubectl)
  export TRAWL_TEST_KUBECONFIG TRAWL_KUBECTL
}
