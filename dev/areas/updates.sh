# shellcheck shell=bash
about="three updates of 50,000 rules in Suricata 8 under a memory limit of 1Gi"
tiers='full:20'
whole_budget=600
needs='root'
packages='@base @build @kernel @analyzers suricata umoci'
libraries='nextest installation suricata-8'

area_updates() {
  set_up "updates: programs" test_programs
  set_up "updates: Suricata 8" export_suricata_8
  run_step updates nextest_of 'test(/^updates::/)' --profile hours --test analyzers --no-capture
}
