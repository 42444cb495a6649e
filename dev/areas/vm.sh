# shellcheck shell=bash
about="zero-copy, jumbo frames, link resets, the shunt and the self-test on emulated NICs, in virtual machines"
tiers='due:90'
budget=310 whole_budget=2400
needs='root'
packages='@base @build @vm kmod'
inputs='bin:trawl-captured bin:trawl-traffic test:trawl-dataplane/kernel
  vm-tests/attach vm-tests/lib vm-tests/nics vm-tests/run vm-tests/shunt vm-tests/zero-copy'

area_vm() {
  run_step vm vm-tests/zero-copy
  run_step "vm: attach" vm-tests/attach
  run_step "vm: shunt" vm-tests/shunt
  run_step "vm: NICs" vm-tests/nics ${SHORT:+--short}
}
