# shellcheck shell=bash
# An installation on a cluster of its own, in four steps: cluster, store, images, Trawl. Each exports its settings.
# TRAWL_PROGRAMS may name a directory of programs that are built already.

# export_settings COMMAND...: exports the KEY=value lines that one of our scripts prints.
export_settings() {
  local settings
  settings=$("$@") || return
  set -a
  eval "$settings"
  set +a
}

# start_cluster NAME [OPTION...]: the options of 'dev/cluster up'.
start_cluster() {
  CLUSTER_NAME=$1
  "$DEV_DIR/cluster" up --name "$CLUSTER_NAME" "${@:2}"
  export_settings "$DEV_DIR/cluster" env --name "$CLUSTER_NAME"
}

# start_store s3|directory: also says where captures lie on this machine's disk.
start_store() {
  TRAWL_STORE=$1 TRAWL_STORE_ROOT=$DATA_DIR/captures
  if [ "$TRAWL_STORE" = s3 ]; then
    "$DEV_DIR/s3" up --name "$CLUSTER_NAME" --listen "$HOST_IP"
    export_settings "$DEV_DIR/s3" env --name "$CLUSTER_NAME"
    TRAWL_STORE_ROOT=$STATE_DIR/s3/data/$S3_BUCKET
  fi
  export TRAWL_STORE TRAWL_STORE_ROOT
}

# start_hubble: a Relay for the node of the cluster, which install_trawl then connects the worker to.
start_hubble() {
  "$DEV_DIR/hubble" up --name "h${CLUSTER_NAME}" --address "$HOST_IP" --node "$NODE_NAME"
  export_settings "$DEV_DIR/hubble" env --name "h${CLUSTER_NAME}"
}

# build_programs: all of them, without the many minutes that the optimizations of a release take; prints their directory.
build_programs() {
  [ -z "${TRAWL_PROGRAMS:-}" ] || { echo "$TRAWL_PROGRAMS"; return 0; }
  (cd "$DEV_DIR/.." && cargo build --profile demo --workspace --bins --locked) || return
  echo "$(target_directory)/demo"
}

# test_programs: the same without any optimization. Naming a test makes cargo choose the features that all tests have.
test_programs() {
  [ -z "${TRAWL_PROGRAMS:-}" ] || { echo "$TRAWL_PROGRAMS"; return 0; }
  (cd "$DEV_DIR/.." && cargo build --workspace --bins --test cluster --locked) || return
  echo "$(target_directory)/debug"
}

# load_images DIR BINARIES: packs the programs of a directory.
load_images() {
  IMAGES_DIR=$1
  "$DEV_DIR/../images/pack" --out "$IMAGES_DIR" --binaries "$2" --analyzers --search --load "$CONTAINERD_SOCKET" >/dev/null
}

# install_trawl [OPTION...]: options of dev/manifests.
install_trawl() {
  "$DEV_DIR/manifests" --cluster "$CLUSTER_NAME" --images "$IMAGES_DIR" --store "$TRAWL_STORE" "$@"
}

# export_test_environment BINARIES: exports what crates/testing/testbed needs besides.
export_test_environment() {
  local address
  TRAWL_KUBECTL=$("$DEV_DIR/tool" kubectl)
  address=$("$TRAWL_KUBECTL" -n trawl-system get service trawl-gateway -o 'jsonpath={.spec.clusterIP}')
  export TRAWL_KUBECTL TRAWL_TEST_KUBECONFIG=$KUBECONFIG TRAWL_GATEWAY_CA=$CA_CERT
  export TRAWL_GATEWAY_URL=https://$address TRAWLCTL=$1/trawlctl TRAWL_IMAGES=$IMAGES_DIR
}
