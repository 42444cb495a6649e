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

readme_command() { grep -m 1 "^$1" "$DEV_DIR/../README.md" | sed 's/ *#.*//'; }

mkdir "$S/home"
cp -r "$2" "$S/home/release"
boot_machine "$1"
# The container has deleted the links that start the service, and systemctl cannot enable it without any.
machine_shell 'update-rc.d -f suricata remove; update-rc.d suricata defaults-disabled'
succeeds "the README's command installs the packages" machine_shell "$(readme_command 'sudo apt install ')"
equal "its second command is that of the manual" "$(readme_command 'sudo trawl-standalone ')" "$(manual_block 'Set up a sensor')"
test_setup
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
