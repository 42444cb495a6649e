# shellcheck shell=bash
about="zero-copy, jumbo frames, link resets and the self-test on emulated NICs, in virtual machines"
tiers='due:90'
budget=280 whole_budget=2400
needs='root'
packages='@base @build @vm kmod'
inputs='bin:trawl-captured bin:trawl-traffic vm-tests/attach vm-tests/lib vm-tests/nics vm-tests/run vm-tests/zero-copy'

area_vm() {
  run_step vm vm-tests/zero-copy
  run_step "vm: attach" vm-tests/attach
  run_step "vm: NICs" vm-tests/nics ${SHORT:+--short}
}
