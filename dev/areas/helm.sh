# shellcheck shell=bash
about="the chart's values, and the manual's commands on two fresh clusters, one of them with IPv6 only"
tiers='due:40'
budget=520 whole_budget=1110
needs='root go helm'
packages='@installation'
libraries='release-tests'
inputs='@helm-tests dev/tests/chart*.sh'

area_helm() {
  set_up "helm: cluster" start_empty_cluster helm directory --dns
  run_step "helm: defaults" "$DEV_DIR/tests/chart.sh" "$TRAWL_CHART" "${TRAWLCTL%/*}/trawl-operator"
  run_step "helm: ledger" "$DEV_DIR/tests/chart-ledger.sh" "$TRAWL_CHART"
  run_step "helm: network values" "$DEV_DIR/tests/chart-network.sh" "$TRAWL_CHART"
  run_step "helm: search values" "$DEV_DIR/tests/chart-search.sh" "$TRAWL_CHART"
  run_step "helm: platform values" "$DEV_DIR/tests/chart-platform.sh" "$TRAWL_CHART"
  run_step "helm: installation" "$DEV_DIR/tests/helm.sh" upgrades ten_captures policy_and_troubleshooting key_and_address pods_and_notifications reinstallation
  [ -z "$SHORT" ] || return 0
  down_all
  area_helm_tunnel
  down_all
  run_step "helm: network policies" "$DEV_DIR/tests/cluster-network.sh" "$TRAWL_CHART"
  run_step "helm: forced upgrades" "$DEV_DIR/tests/helm-api.sh" "$TRAWL_CHART" "${TRAWLCTL%/*}/trawl-operator"
}
