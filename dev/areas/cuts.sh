# shellcheck shell=bash
about="real transfers over TLS, QUIC and SSH lose and add no alert on a feed with a cut; whole, for ten minutes"
tiers='due:15'
budget=200 whole_budget=800
needs='root'
packages='@base @build @kernel @analyzers @conversations suricata umoci'
libraries='nextest installation suricata-8'
inputs='test:analyzers bin:trawl-captured dev/conversations docs/detect/content.md @included'

area_cuts() {
  set_up "cuts: programs" test_programs
  set_up "cuts: Suricata 8" export_suricata_8
  [ -n "$SHORT" ] || export TRAWL_CUT_SECONDS=600
  run_step cuts nextest_of 'test(/^(cuts|detection|protocols)::/)' --profile hours --test analyzers
}
