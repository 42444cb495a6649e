# shellcheck shell=bash
about="from the packages of 801334b0, which is built once, with their settings unchanged"
tiers='full:160'
whole_budget=300
needs='root'
packages='@base @build @debian'
libraries='installation'

area_debian_upgrade() {
  set_up "debian-upgrade: programs" test_programs
  run_step debian-upgrade "$DEV_DIR/tests/debian-upgrade.sh"
}
