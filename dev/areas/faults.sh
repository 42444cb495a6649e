# shellcheck shell=bash
about="every row of the fault table (docs/contributing/faults.md), in a running installation"
tiers='full:90'
whole_budget=4200
needs='root go'
packages='@installation'
libraries='cluster-tests'

area_faults() {
  set_up "faults: installation" start_installation s3
  run_faults faults
}
