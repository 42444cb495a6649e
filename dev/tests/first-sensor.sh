#!/usr/bin/env bash
# Types the README's two commands for one machine in a container of a system that has Suricata, and investigates an alert.
#   usage: dev/tests/first-sensor.sh ROOT PACKAGES   (the directory that 'dev/release --debian' wrote)
set -euo pipefail
PROGRAM=dev/tests/first-sensor.sh
for lib in ../lib/{common,process,packages,node,machine} checks one-machine; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
[ $# = 2 ] || die "usage: $PROGRAM ROOT PACKAGES"
need_root
S=$(mktemp -d -p /var/tmp)
trap remove_machine EXIT

install=$(readme_command "$DEV_DIR/.." 'sudo apt install ')
setup=$(readme_command "$DEV_DIR/.." 'sudo trawl-standalone ')

mkdir "$S/home"
cp -r "$2" "$S/home/release"
boot_machine "$1"
succeeds "the README's command installs the packages" machine_shell "$install"
equal "its second command is that of the manual" "$setup" "$(manual_block 'Set up a sensor')"
test_setup
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
