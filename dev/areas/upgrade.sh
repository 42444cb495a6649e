# shellcheck shell=bash
about="from the chart of 0.4.0 while a capture runs; TRAWL_OLD_PROGRAMS may name its programs, which are otherwise built once"
tiers='full:50'
whole_budget=1200
needs='root go helm'
packages='@installation'
libraries='release-tests'

area_upgrade() {
  set_up "upgrade: cluster" start_empty_cluster upgrade s3 --dns
  run_step upgrade "$DEV_DIR/tests/upgrade.sh"
}
