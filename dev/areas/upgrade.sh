# shellcheck shell=bash
about="from 0.1.0, which is built once, to this version while a capture runs"
tiers='full:50'
whole_budget=600
needs='root go'
packages='@installation'
libraries='release-tests'

area_upgrade() {
  set_up "upgrade: cluster" start_empty_cluster upgrade s3
  run_step upgrade "$DEV_DIR/tests/upgrade.sh"
}
