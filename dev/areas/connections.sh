# shellcheck shell=bash
about="Suricata 8 with 50,000 rules and 2Gi keeps 60,000 open TLS connections through a reload, and survives a million"
tiers='full:25'
whole_budget=900
needs='root'
packages='@base @build @kernel @analyzers suricata umoci'
libraries='nextest installation suricata-8'

area_connections() {
  set_up "connections: programs" test_programs
  set_up "connections: Suricata 8" export_suricata_8
  run_step connections nextest_of 'test(/^connections::/)' --profile hours --test analyzers --no-capture
}
