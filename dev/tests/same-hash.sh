#!/usr/bin/env bash
# Builds the programs and the images twice from nothing, as two machines would, and compares their hashes.
set -euo pipefail
shopt -s inherit_errexit
PROGRAM=dev/tests/same-hash.sh
for lib in common installation embedded; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/../lib/$lib.sh"
done

help() {
  cat <<TXT
usage: $PROGRAM [--small] [programs | images] [OPTION...]   (default: both; needs root)
  programs   compiles the programs, with the options of 'cargo build' (default: --release --workspace)
  images     builds the container images, the manifests and the embedded appliance; alone, it takes the programs of the
             directory TRAWL_PROGRAMS
  --small    leaves the kernel, k3s and the real Suricata out of the images
Each build has a new ext4 file system at another path, with another directory order, for its sources, crates, Nix store and
temporary files. Only the second Nix store is optimised. Cargo also gets another time zone, locale and umask.
Both builds see the same path: Nix's sandbox shows /build on every machine, and a bind mount does the like for cargo. The
programs contain that path. The compiler, the kernel and the CPU are not varied, and nixpkgs is the stand-in.
TXT
}

# ext4 lists a directory in the order of a hash with this seed.
declare -A HASH_SEED=([first]=00000000-0000-4000-8000-000000000001 [second]=00000000-0000-4000-8000-000000000002)
# Names whose order must differ: the directories of the ESP, and the BPF objects of libxdp.
declare -A PROBES=([esp]='BOOT Linux' [libxdp]='xdp-dispatcher.embed.o xsk_def_xdp_prog.embed.o xsk_def_xdp_prog_5.3.embed.o')

# make_file_system BUILD: unmounting it frees its space.
make_file_system() {
  mkdir -p "$WORK/$1" "$WORK/results/$1"
  truncate --size 64G "$WORK/disk"
  mkfs.ext4 -q -O ^has_journal -E "hash_seed=${HASH_SEED[$1]}" "$WORK/disk"
  mount -o loop,noinit_itable "$WORK/disk" "$WORK/$1"
  rm "$WORK/disk"
}

# directory_order BUILD PROBE
directory_order() (
  mkdir "$WORK/$1/$2"
  cd "$WORK/$1/$2"
  xargs touch <<<"${PROBES[$2]}"
  ls -U
)

# compile BUILD OPTION...: with the flake's commands before cargo. Cargo unpacks the crates again, onto this file system.
compile() (
  local prepare registry=${CARGO_HOME:-$HOME/.cargo}/registry/src
  start_stand_in
  prepare=$(stand_in_build dev/nix/checks --attr pre-configure)
  eval "$(sed "s|/nix/store|$S/nix&|g" "$prepare")"
  mkdir -p "$S/crates" "$registry" "$WORK/build" "$RESULTS/programs"
  if [ "$1" = first ]; then export TZ=UTC LC_ALL=C; else export TZ=UTC-9 LC_ALL=C.UTF-8; umask 077; fi
  # shellcheck disable=SC2016 # for the inner shell
  unshare --mount sh -ec 'mount --bind "$1" "$2"; mount --bind "$1/crates" "$3"; cd "$2/source"; shift 3; exec "$@"' - "$S" "$WORK/build" "$registry" \
    env CARGO_INCREMENTAL=0 RUSTC_WRAPPER= TMPDIR="$WORK/build" cargo build --locked --bins --target-dir ../target "${@:2}"
  find "$S/target" -mindepth 2 -maxdepth 2 -type f -executable -exec install -t "$RESULTS/programs" {} +
  [ -n "$(ls "$RESULTS/programs")" ] || die "the build made no program"
  rm -rf "$S/target"
)

# build_images BUILD
build_images() {
  local package result optimise=false is_linked=false
  [ "$1" = first ] || optimise=true
  if $is_bootable; then prepare_stand_in; else start_stand_in "$PROGRAMS"; fi
  cp -r "$WORK/old-systemd" "$S/programs/"
  for package in oci-{search,suricata,trawl,zeek} manifests sensor-embedded-image; do
    result=$(stand_in_build dev/nix/stand-in --quiet --option auto-optimise-store $optimise --arg isBootable "$is_bootable" \
      --attr "packages.x86_64-linux.$package")
    cp -r --sparse=always "$result" "$RESULTS/$package"
  done
  # Equal files have a third name in the store's directory .links.
  [ -z "$(find "$S/nix/nix/store" -type f -links +2 -print -quit)" ] || is_linked=true
  [ $is_linked = $optimise ] || die "the $1 store has auto-optimise-store = $optimise, but its hard links say $is_linked"
}

arguments=("$@") parts=both is_bootable=true
while [ $# -gt 0 ]; do
  case $1 in
    -h | --help) help; exit 0 ;;
    --small) is_bootable=false ;;
    programs | images) parts=$1 ;;
    -*) break ;;
    *) usage_error "no part '$1'" ;;
  esac
  shift
done
if [ "$parts" = images ]; then
  [ $# = 0 ] || usage_error "'images' compiles nothing, and takes no option '$1'"
  [ -x "${TRAWL_PROGRAMS:-}/trawl-captured" ] || usage_error "set TRAWL_PROGRAMS to a directory with the programs"
  PROGRAMS=$(realpath "$TRAWL_PROGRAMS")
fi
[ $# -gt 0 ] || set -- --release --workspace
need_root
# The mounts end with this script, even if it is killed.
[ -n "${TRAWL_OWN_MOUNTS:-}" ] || TRAWL_OWN_MOUNTS=1 exec unshare --mount "$0" "${arguments[@]}"
require_rust
install_packages same-hash
umask 022
WORK=$(mktemp -d /var/tmp/trawl-same-hash.XXXXXX)
trap 'cd /; umount --lazy --quiet "$WORK"/{first,second} || true; rm -rf --one-file-system "$WORK"' EXIT
trap 'exit 130' INT TERM

if [ "$parts" != programs ]; then
  require_go
  ! $is_bootable || need_kernel newest
  # The systemd-repart of Debian 13 follows the directory order, as in NixOS 26.05. A newer one would hide that.
  use_suite trixie
  unpack "$WORK/old-systemd" systemd-repart libsystemd-shared
fi
for build in first second; do make_file_system $build; done
for probe in "${!PROBES[@]}"; do
  [ "$(directory_order first "$probe")" != "$(directory_order second "$probe")" ] ||
    die "both file systems list ${PROBES[$probe]} in the same order; change HASH_SEED"
done
cd "$DEV_DIR/.."
git ls-files -z --cached --others --exclude-standard | tar --null --files-from=- --ignore-failed-read -cf "$WORK/source.tar"

for build in first second; do
  S=$WORK/$build RESULTS=$WORK/results/$build started=$(now_ms)
  mkdir "$S/source"
  cd "$S/source"
  tar --touch -xf "$WORK/source.tar"
  [ "$parts" = images ] || { compile $build "$@"; PROGRAMS=$RESULTS/programs; }
  [ "$parts" = programs ] || build_images $build
  cd "$RESULTS"
  umount "$S"
  find . -type f -printf '%P\0' | sort -z | xargs -0 openssl sha256 -r >"../$build.sha256"
  say "the $build build is complete ($(seconds_since "$started"))"
done

if ! diff "$WORK"/results/{first,second}.sha256; then
  mv "$WORK/results" "$WORK.results"
  die "these files differ between the builds; compare them with diffoscope in $WORK.results"
fi
grep -v 'manifests/.*/' "$WORK/results/first.sha256"
say "both builds have the same hashes"
