# shellcheck shell=bash
about="both demos, the alerts, and the dev scripts themselves"
tiers='due:190'
budget=50 whole_budget=1200
needs='root go'
packages='@base @build @node @lint'
libraries='demo-tests'
inputs='bin:trawl-captured bin:trawl-standalone bin:trawlctl @included deploy/components/monitoring deploy/samples dev/analyzers dev/demo .ci dev/test
  dev/tests/rules.sh dev/tests/runner.sh dev/tests/shared-tree.sh'

area_dev() {
  run_step "dev: demo" demo
  run_step "dev: alerts" "$DEV_DIR/tests/rules.sh"
  run_step "dev: test runner" "$DEV_DIR/tests/runner.sh"
  run_step "dev: shared work tree" "$DEV_DIR/tests/shared-tree.sh"
  [ -z "$SHORT" ] || return 0
  run_step "dev: demo cluster" demo cluster
  run_step "dev: linters" "$DEV_DIR/tests/linters.sh"
  run_step "dev: clusters" "$DEV_DIR/tests/cluster-lifecycle.sh"
  run_step "dev: proof" "$DEV_DIR/tests/proof.sh"
}
