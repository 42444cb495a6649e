#!/usr/bin/env bash
# Types the README's commands and 'cargo install' as a user with sudo and rustup, in a new Debian 12 with a clone of the last commit.
# That root compiles everything again. It gets this machine's Rust, name servers and CAs, and has only what rustup and a clone need.
#   usage: dev/tests/clean-root.sh [demo] [test] [install] [packages]   (default: all)
set -euo pipefail
PROGRAM=dev/tests/clean-root.sh
for lib in ../lib/{common,packages} checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
[ $# -gt 0 ] || set -- demo test install packages
need_root
require_rust
ROOT=$(mktemp -d /var/tmp/trawl-clean-root.XXXXXX)
CHECKOUT=$ROOT/home/user/trawl
trap 'rm -rf --one-file-system "$ROOT"' EXIT

make_root() {
  chmod 0755 "$ROOT"
  mmdebstrap --quiet --variant=minbase --include=ca-certificates,curl,git,sudo bookworm "$ROOT" "$(debian_mirror)"
  cp /etc/{hosts,resolv.conf} "$ROOT/etc/"
  cp -rL /usr/local/share/ca-certificates "$ROOT/usr/local/share/"
  chroot "$ROOT" update-ca-certificates >/dev/null
  # The root shares this machine's network, so its packages must start no service.
  install /dev/stdin "$ROOT/usr/sbin/policy-rc.d" <<<$'#!/bin/sh\nexit 101'
  chroot "$ROOT" useradd --create-home --shell /bin/bash user
  echo 'user ALL=(ALL:ALL) NOPASSWD: ALL' >"$ROOT/etc/sudoers.d/user"
}

# copy_rustup: as its installer leaves it.
copy_rustup() {
  local home=$ROOT/home/user proxy
  mkdir -p "$home"/{.cargo/bin,.rustup/toolchains}
  cp -r "$(rustc +stable --print sysroot)" "$home/.rustup/toolchains/"
  printf '%s\n' 'version = "12"' 'default_toolchain = "stable"' >"$home/.rustup/settings.toml"
  cp -L "$(type -P rustup)" "$home/.cargo/bin/"
  for proxy in cargo cargo-clippy cargo-fmt clippy-driver rustc rustdoc rustfmt; do ln -s rustup "$home/.cargo/bin/$proxy"; done
  # shellcheck disable=SC2016 # for the user's shell
  echo 'export PATH=$HOME/.cargo/bin:$PATH' >>"$home/.profile"
}

# as_user COMMANDS: in a login shell. It pivots, because the kernel allows no user namespace in a chroot.
as_user() {
  # shellcheck disable=SC2016 # for the inner shell
  unshare --mount --pid --fork --kill-child bash -ec 'mount --bind "$1" "$1"; cd "$1"
    mount -t proc proc proc; mount -t tmpfs -o mode=0755 run run; mount --rbind /dev dev; mount --rbind /sys sys
    pivot_root . .; umount --lazy .; cd /
    env -i /usr/sbin/runuser --login user --command "set -e; cd trawl; $2"; exit' - "$ROOT" "$1"
}

# as_printed START [WRAPPER]: the README's line that begins so. Its output is shown as it comes, because it takes long.
as_printed() {
  local command
  command=$(readme_command "$CHECKOUT" "$1")
  if "${@:2}" as_user "$command"; then pass "$command"; else fail "$command" "exit $?"; fi
  empty "it leaves no file of root in the user's home" find "$ROOT/home/user" -uid 0 -print -quit
}

# confirming_apt COMMAND...: answers the question that apt would ask, for this command only.
confirming_apt() {
  local setting=$ROOT/etc/apt/apt.conf.d/yes status=0
  echo 'APT::Get::Assume-Yes "true";' >"$setting"
  "$@" || status=$?
  rm "$setting"
  return "$status"
}

# install_with_cargo: outside the checkout. The root has no systemd, so the programs then go to the container of install.sh.
install_with_cargo() {
  local commands
  commands=$(grep -E '^(sudo apt install build-essential|cargo install) ' "$CHECKOUT/docs/install/one-machine.md") ||
    die "the manual has no 'cargo install'"
  confirming_apt as_user "cd; sudo apt update; ${commands/URL/file:///home/user/trawl}" || { fail "cargo install --git" "exit $?"; return; }
  succeeds "the programs of 'cargo install --git' make a capture of an alert" \
    "$DEV_DIR/tests/install.sh" --binaries "$ROOT/home/user/.cargo/bin"
}

# make_sensor: boots the root, and installs the packages there again, because a container starts without Trawl's settings.
make_sensor() {
  confirming_apt as_user 'sudo apt purge trawl trawlctl; sudo apt install dbus ethtool python3'
  succeeds "the README's two commands make a sensor, whose alert is investigated" "$DEV_DIR/tests/first-sensor.sh" "$ROOT" "$CHECKOUT/release"
}

make_root
copy_rustup
git clone --quiet --no-local "$DEV_DIR/.." "$CHECKOUT"
chroot "$ROOT" chown --recursive --no-dereference user: /home/user
for part; do
  case $part in
    demo | test) as_printed "dev/$part " ;;
    install) install_with_cargo ;;
    packages)
      as_printed 'sudo dev/packages '
      as_printed 'dev/release --debian '
      as_printed 'sudo apt install ' confirming_apt
      succeeds "the installed programs start" as_user 'PATH=/usr/bin; trawlctl --version; trawl-captured --version; trawl-standalone --version'
      make_sensor ;;
    *) die "no part '$part'; there are demo, test, install and packages" ;;
  esac
done
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
