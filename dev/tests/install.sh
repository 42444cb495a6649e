#!/usr/bin/env bash
# Installs the last commit with the manual's 'cargo install --git', and follows docs/install/one-machine.md with those programs in a
# container with systemd. Cargo compiles in release mode, and keeps its work in install/ of CARGO_TARGET_DIR or target/.
#   usage: dev/tests/install.sh [--binaries DIR]   (takes the programs from DIR instead)
set -euo pipefail
PROGRAM=dev/tests/install.sh
for lib in lib/common lib/process lib/packages lib/node lib/machine tests/checks tests/one-machine; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/../$lib.sh"
done
[[ $# = 0 || $# = 2 && $1 = --binaries ]] || die "usage: $PROGRAM [--binaries DIR]"
need_root
S=$(mktemp -d)
trap remove_machine EXIT
URL=file://$(realpath "$DEV_DIR/..")

# run_here PROGRAM HEADING NUMBER: the command of that program in a block of the manual, on this machine and outside the checkout.
run_here() {
  local command
  command=$(manual_block "$2" "$3" | grep "^$1 ")
  (cd "$S/home" && bash -ec "${command/URL/$URL}")
}

mkdir -p "$S/home/.cargo/bin"
equal "the manual names the build dependencies" "$(manual_block 'With cargo' | sed -n 's/^sudo apt install //p')" "${PACKAGES_build[*]}"
if [ $# = 2 ]; then
  cp "$2"/{trawl-captured,trawl-standalone,trawl-notify,trawlctl} "$S/home/.cargo/bin/"
else
  # Cargo assumes that the files of a git checkout never change, so it would reuse Trawl's crates from an earlier commit.
  target=$(target_directory)/install
  rm -rf "$target"/release/.fingerprint/trawl*
  CARGO_TARGET_DIR=$target CARGO_INSTALL_ROOT=$S/home/.cargo run_here cargo 'With cargo' 1
fi
run_here git 'With cargo' 2

boot_machine
succeeds "the manual's commands install the programs" machine_shell "$(manual_block 'With cargo' | grep '^sudo install')"
succeeds "the manual's commands install the units" machine_shell "$(manual_block 'With cargo' 2 | grep '^sudo')"
on_machine rm -r trawl .cargo
start_suricata
test_foreground
test_feed
start_suricata
test_service
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
