# shellcheck shell=bash
about="from the charts of b9d0b08, 801334b0 and d7bf8c57, which are built once, with their values unchanged, and by force"
tiers='full:60'
whole_budget=2000
needs='root go helm'
packages='@installation'
libraries='release-tests'

area_helm_upgrade() {
  set_up "helm-upgrade: cluster" start_empty_cluster helm-up s3 --dns
  run_step helm-upgrade "$DEV_DIR/tests/helm-upgrade.sh"
  down_all
  run_step "helm-upgrade: forced upgrades" "$DEV_DIR/tests/helm-api.sh" "$TRAWL_CHART" "${TRAWLCTL%/*}/trawl-operator"
}
