# shellcheck shell=bash
about="the tests of the area 'cluster' that take minutes each"
tiers='full:80'
whole_budget=2400
needs='root go'
packages='@installation'
libraries='nextest cluster-tests'

area_slow() {
  set_up "slow: programs" test_programs
  run_step "slow: false alarms" nextest --profile hours --test evidence --run-ignored only false_alarms::
  set_up "slow: installation" start_installation s3 --port-mirror --disk-history
  run_step slow nextest --profile cluster --test cluster --test-threads 1 --run-ignored only
}
