# shellcheck shell=bash
about="Suricata raises the alerts of the plain traffic behind a tap: hundreds of random cases, and 6,000 short TLS connections"
tiers='full:25'
whole_budget=700
needs='root'
packages='@base @build @kernel @analyzers @conversations suricata umoci'
libraries='nextest installation suricata-8'

area_detection() {
  set_up "detection: programs" test_programs
  set_up "detection: Suricata 8" export_suricata_8
  export TRAWL_DETECTION_SEED=${TRAWL_DETECTION_SEED:-$RANDOM} TRAWL_DETECTION_ROUNDS=${TRAWL_DETECTION_ROUNDS:-10}
  run_step detection nextest_of 'test(/^detection::/)' --profile hours --test analyzers --no-capture
}
