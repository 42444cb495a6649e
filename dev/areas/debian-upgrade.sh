# shellcheck shell=bash
about="from the packages of 801334b0 and d7bf8c57, which are built once, with their settings unchanged"
tiers='full:160'
whole_budget=500
needs='root'
packages='@base @build @debian'
libraries='installation'

area_debian_upgrade() {
  set_up "debian-upgrade: programs" test_programs
  run_step "debian-upgrade: 801334b0" "$DEV_DIR/tests/debian-upgrade.sh" 801334b0
  run_step "debian-upgrade: d7bf8c57" "$DEV_DIR/tests/debian-upgrade.sh" d7bf8c57
}
