# shellcheck shell=bash
# The release from which the tests upgrade, out of the history of the repository. Callers have loaded prebuilt.sh.

OLD_COMMIT=d096a22f
OLD_PROGRAMS=${TRAWL_OLD_PROGRAMS:-$TOOL_CACHE/programs-$OLD_COMMIT}

# clone_old_release DIR: it is a clone, because the scripts of a release ask git for their files. They use today's tools.
clone_old_release() {
  git clone --quiet --shared --no-checkout "$DEV_DIR/.." "$1"
  git -C "$1" checkout --quiet --detach $OLD_COMMIT || die "the repository lacks the commit $OLD_COMMIT: fetch its whole history"
  printf '#!/bin/sh\nexec %q "$@"\n' "$DEV_DIR/tool" >"$1/dev/tool"
}

# need_old_release DIR: clones it, and builds OLD_PROGRAMS once.
need_old_release() {
  clone_old_release "$1"
  [[ -z ${TRAWL_OLD_PROGRAMS:-} && ! -d $OLD_PROGRAMS ]] || return 0
  (cd "$1" && CARGO_TARGET_DIR=$1/target CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=0 cargo build --workspace --bins --locked >&2)
  find "$1/target/debug" -maxdepth 1 -type f -executable -exec install -D -t "$OLD_PROGRAMS.new" {} +
  mv -T "$OLD_PROGRAMS.new" "$OLD_PROGRAMS"
  rm -r "$1/target"
}
