# shellcheck shell=bash
about="Suricata 7 and 8 raise each alert again from its capture: idle flows, bulk, scans and crashes"
tiers='due:10'
budget=180
needs='root'
packages='@base @build @kernel @analyzers suricata umoci bind9-dnsutils curl dnsmasq-base nghttp2-client nghttp2-server openssl samba smbclient'
libraries='nextest installation suricata-8'
inputs='test:evidence bin:trawl-captured bin:trawlctl without:trawl-ui @included'

area_evidence() {
  set_up "evidence: programs" test_programs
  set_up "evidence: Suricata 8" export_suricata_8
  run_step evidence nextest --profile servers --test evidence
}
