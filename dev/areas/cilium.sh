# shellcheck shell=bash
about="against a real Cilium agent whose datapath drops packets"
tiers='full:40'
whole_budget=300
needs='root go'
packages='@base @build @kernel clang-19'

area_cilium() {
  set_up "cilium: programs" cargo build --workspace --test hubble --bin trawl-captured
  run_step cilium "$DEV_DIR/tests/cilium.sh" cargo nextest run --offline --workspace --color never --test-threads 1 --test hubble agent::
}
