# shellcheck shell=bash
about="an installation on a real cluster with a real node, and some rows of the fault table"
tiers='due:20'
budget=530 whole_budget=2400
needs='root go node'
packages='@installation @browser'
libraries='nextest cluster-tests tested'
inputs='@cluster-tests'

# Rows of the fault table, besides the rows of 'cluster-faults'.
MORE_FAULTS=('runner killed between two parts' 'stored and gone before' 'pod runs twice' 'job deleted while Capturing'
  'captured killed while it captures' 'operator killed before Capturing' 'gateway killed before'
  'tap: Suricata stopped' 'tap: interface removed' 'tap: log volume of Zeek' 'tap: image without' 'tap: name of a feed'
  'tap: upstream rules' 'policy: ledger refuses')

area_cluster() {
  set_up "cluster: installation with S3" start_installation s3 --port-mirror
  run_step "cluster: S3" nextest_of "all()${SHORT:+ - $CLUSTER_FAULTS}" --profile cluster --test cluster -- --skip disk_history::
  [ -z "$SHORT" ] || return 0
  run_step "cluster: browser" "$DEV_DIR/tests/browser.sh"
  run_faults "cluster: faults" "${SHORT_FAULTS[@]}" "${MORE_FAULTS[@]}"
  down_all
  # This installation lacks the component port-mirror, and has disk-history.
  set_up "cluster: installation with a directory" start_installation directory --disk-history
  run_step "cluster: directory" nextest --profile cluster --test cluster happy:: bounds:: disk_history:: port_mirror::admission
  [ "$FAILED" != 0 ] || record_tested_versions
}
