#!/usr/bin/env bash
# Builds the programs twice from nothing, and compares their hashes. Both builds have the same path, as in the sandbox of Nix,
# but another time zone, locale and umask.
set -euo pipefail
PROGRAM=dev/tests/same-hash.sh
for lib in common packages; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/../lib/$lib.sh"
done

case ${1:-} in
  -h | --help) echo "usage: $PROGRAM [OPTION...]   options of 'cargo build' (default: --release --workspace)"; exit 0 ;;
esac
[ $# -gt 0 ] || set -- --release --workspace
require_rust
install_packages unit
cd "$DEV_DIR/.."
S=$(mktemp -d /var/tmp/trawl-same-hash.XXXXXX)
trap 'rm -rf "$S"' EXIT

# hashes OPTION...: builds, and prints a line for each program.
hashes() {
  rm -rf "$S/target"
  CARGO_INCREMENTAL=0 cargo build --locked --bins --target-dir "$S/target" "$@"
  (cd "$S/target" && find . -mindepth 2 -maxdepth 2 -type f -executable -exec sha256sum {} + | sort -k 2)
}

(umask 022; TZ=UTC LC_ALL=C hashes "$@") >"$S/first"
(umask 077; TZ=UTC-9 LC_ALL=C.UTF-8 hashes "$@") >"$S/second"
[ -s "$S/first" ] || die "the build made no program"
diff "$S/first" "$S/second" || die "these programs differ between two builds; compare them with diffoscope"
cat "$S/first"
say "both builds have the same hashes"
