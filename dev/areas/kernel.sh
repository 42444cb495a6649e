# shellcheck shell=bash
about="packets on real links in network namespaces"
tiers='core:10 default:30'
budget=320 whole_budget=900
needs='root'
packages='@base @build @kernel logrotate suricata'
libraries='nextest installation'

area_kernel() {
  # The tests of trawl-standalone start trawlctl.
  set_up "kernel: programs" test_programs
  run_step kernel nextest_of "all()${SHORT:+ - ($KERNEL_LOAD)}" --profile kernel --test kernel
}
