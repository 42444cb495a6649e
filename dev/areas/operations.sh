# shellcheck shell=bash
about="a release, installed by Helm: lost operators, a deleted namespace, a restore"
tiers='full:70'
whole_budget=1500
needs='root go helm'
packages='@installation'
libraries='release-tests'

area_operations() {
  set_up "operations: cluster" start_empty_cluster operations s3
  run_step operations "$DEV_DIR/tests/operations.sh"
}
