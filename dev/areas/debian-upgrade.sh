# shellcheck shell=bash
about="from the packages of 0.4.0 while they run, and the examples of that release's manual"
tiers='full:52'
whole_budget=300
needs='root'
packages='@base @build @debian'
libraries='installation nextest old-release'

old_examples() { clone_old_release "$WORK/old-manual" && TRAWL_OLD_RELEASE=$WORK/old-manual nextest --test docs; }

area_debian_upgrade() {
  set_up "debian-upgrade: programs" test_programs
  run_step "debian-upgrade: examples" old_examples
  run_step debian-upgrade "$DEV_DIR/tests/debian-upgrade.sh"
}
