# shellcheck shell=bash
about="a part of 'cluster' that 'ci' runs by itself: floods, outages and injected faults"
tiers='due:30 part:40'
budget=510
needs='root go node'
packages='@installation @browser'
libraries='nextest cluster-tests'
inputs='@cluster-tests test:faults'

# Rows of the fault table. The whole area 'cluster' runs them too.
SHORT_FAULTS=('runner killed while it captures' 'stored and changed before' 'operator killed before Storing' 'tap: sensor killed'
  'policy: worker killed after the job of a drop' 'store killed before the upload' 'ledger acknowledges a record')

area_cluster_faults() {
  set_up "cluster-faults: installation" start_installation s3 --port-mirror
  run_step "cluster-faults: tests" nextest_of "$CLUSTER_FAULTS" --profile cluster --test cluster -- --skip disk_history::
  run_faults "cluster-faults: table" "${SHORT_FAULTS[@]}"
}
