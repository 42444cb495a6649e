# shellcheck shell=bash
about="an appliance with a real k3s, as a container: no management link, restarts, a rollback, a restore, a proxy, a second node, an upgrade from 0.4.0"
tiers='full:100'
whole_budget=3000
needs='root go'
packages='@installation @nix minisign tinyproxy-bin'
libraries='demo-tests'

area_embedded() {
  run_step "embedded: demo" demo embedded
  run_step embedded "$DEV_DIR/tests/embedded.sh"
}
