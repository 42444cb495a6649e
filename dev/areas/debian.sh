# shellcheck shell=bash
about="the Debian packages in a container with systemd: the manual's commands from an alert to a capture, upgrade, purge"
tiers='due:185'
budget=180 whole_budget=445
needs='root'
packages='@base @build @debian'
libraries='installation'
inputs='@debian-tests dev/tests/archive-key.sh'

area_debian() {
  set_up "debian: programs" test_programs
  run_step "debian: archive key" "$DEV_DIR/tests/archive-key.sh"
  run_step debian "$DEV_DIR/tests/debian.sh" ${SHORT:+--short}
}
