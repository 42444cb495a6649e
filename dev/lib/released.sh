# shellcheck shell=bash
# Earlier releases from the history of the repository, for the tests of upgrades. It needs common.sh and TOOL_CACHE.

# released_tree SHORT_COMMIT DIR: it is a clone, because the scripts of a release ask git for their files.
released_tree() {
  git clone --quiet --shared --no-checkout "$DEV_DIR/.." "$2" && git -C "$2" checkout --quiet --detach "$1"
}

# released_programs SHORT_COMMIT: prints the directory of its programs, which are built on first use.
released_programs() (
  local programs=$TOOL_CACHE/programs-$1 work
  if [ ! -d "$programs" ]; then
    mkdir -p "$TOOL_CACHE" && work=$(mktemp -d "$programs.XXXXXX") || exit
    # shellcheck disable=SC2064 # the variable is gone when the trap runs
    trap "rm -rf ${work@Q}" EXIT
    released_tree "$1" "$work/tree" || die "the repository lacks the commit $1: fetch its whole history"
    (cd "$work/tree" && CARGO_TARGET_DIR=$work/target CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=0 cargo build --workspace --bins --locked >&2) ||
      die "the build of $1 failed; the compiler's message is above"
    find "$work/target/debug" -maxdepth 1 -type f -executable -exec install -D -t "$work/programs" {} + || exit
    # Another test may have built them meanwhile.
    [ -d "$programs" ] || mv -T "$work/programs" "$programs" || exit
  fi
  echo "$programs"
)

# released_chart TREE IMAGES: makes the chart of a released tree, and prints its path. IMAGES is what images/pack wrote.
released_chart() {
  printf '#!/bin/sh\nexec %q "$@"\n' "$DEV_DIR/tool" >"$1/dev/tool"
  "$1/dev/release" --out "$1/release" --images "$2" >&2 && echo "$1"/release/trawl-*.tgz
}
