# shellcheck shell=bash
about="the same packages and commands as 'debian', in a container with Debian 13 and Suricata 8"
tiers='due:186'
budget=180
needs='root'
packages='@base @build @debian debian-archive-keyring mmdebstrap'
libraries='installation'
inputs='@debian-tests'

area_debian_13() {
  set_up "debian-13: programs" test_programs
  run_step debian-13 "$DEV_DIR/tests/debian.sh" --debian-13
}
