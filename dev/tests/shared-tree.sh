#!/usr/bin/env bash
# .ci/run on clones of a small workspace: cargo compiles what has changed, nothing else, and nothing stale runs.
set -euo pipefail
PROGRAM=dev/tests/shared-tree.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/common.sh"
. "$DEV_DIR/tests/checks.sh"

WORK=$(mktemp -d); trap 'rm -rf "$WORK"' EXIT
export CARGO_TARGET_DIR=$WORK/cache
SHARED=$WORK/cache/ci

# Git assumes that a file of the same size and time is unchanged, so the index is made anew.
commit() { rm -f "$1/.git/index" && git -C "$1" add --all && git -C "$1" -c user.name=test -c user.email=test@example.com commit --quiet --message change; }
# write_word CHECKOUT WORD: what its program prints. The file is older than any build.
write_word() { echo "$2" >"$1/trawl-word/word"; touch -d 2001-01-01 "$1/trawl-word/word"; }
# run CHECKOUT: prints the crates that were compiled, and what the program printed.
run() { "$1/.ci/run" 2>&1 | tee "$WORK/output" | sed -n 's/^ *Compiling \([^ ]*\).*/\1/p; s/^word: //p' | xargs; }
# contents CHECKOUT: a checksum of its files and of its repository.
contents() { find "$1" -type f -exec sha256sum {} + | sort | sha256sum; }

make_origin() {
  mkdir -p "$WORK"/origin/{.ci,dev/lib,base/src,trawl-word/src}
  cd "$WORK/origin"
  git init --quiet
  # As on a machine that is fast enough to write a file twice within a second.
  git config core.trustctime false
  cp "$DEV_DIR/../.ci/run" .ci/; cp "$DEV_DIR"/lib/{common,packages}.sh dev/lib/
  # shellcheck disable=SC2016 # for the script
  printf '%s\n' '#!/bin/sh' 'cd "$(dirname "$0")/.." && cargo build --offline && "$CARGO_TARGET_DIR/debug/trawl-word" && git describe --always --dirty' >dev/test
  chmod +x dev/test
  printf '%s\n' '[workspace]' 'resolver = "3"' 'members = ["base", "trawl-word"]' >Cargo.toml
  printf '%s\n' '[package]' 'name = "base"' 'edition = "2024"' >base/Cargo.toml
  printf '%s\n' '[package]' 'name = "trawl-word"' 'edition = "2024"' '[dependencies]' 'base.path = "../base"' >trawl-word/Cargo.toml
  touch base/src/lib.rs
  echo 'fn main() { assert!(std::fs::exists(env!("CARGO_MANIFEST_DIR")).unwrap()); print!("word: {}", include_str!("../word")); }' >trawl-word/src/main.rs
  echo ignored >.gitignore
  write_word . one
  cargo generate-lockfile --offline --quiet
  commit .
  cd "$WORK"
}

make_origin
git clone --quiet origin first
equal "the first run compiles everything" "$(run first)" 'base trawl-word one'
rm -rf first
git clone --quiet origin 'second clone'
equal "a fresh clone at another path compiles nothing, and needs no earlier clone" "$(run 'second clone')" one
equal "the tests see its commit" "$(tail -n 1 output)" "$(git -C origin describe --always)"

write_word origin two; commit origin
git clone --quiet --depth 1 "file://$WORK/origin" shallow
equal "a new commit compiles only the crate that it changes" "$(run shallow)" 'trawl-word two'
equal "so does a return to the older commit" "$(run 'second clone')" 'trawl-word one'

write_word origin new; touch origin/{untracked,ignored,excluded}; echo excluded >>origin/.git/info/exclude
before=$(contents origin)
equal "a change that is not committed counts, whatever its time" "$(run origin)" 'trawl-word new'
check "the tests see that it is not committed" '-dirty$' tail -n 1 output
succeeds "a new file is copied, unless Git ignores it" test -e "$SHARED/tree/untracked" -a ! -e "$SHARED/tree/ignored" -a ! -e "$SHARED/tree/excluded"
equal "the checkout is left as it was" "$(contents origin)" "$before"

echo changed >"$SHARED/tree/trawl-word/word"; touch "$SHARED"/{tree/ignored,target/debug/trawl-removed}
equal "what a test has changed in the work tree is restored" "$(run origin)" 'trawl-word new'
run shallow >/dev/null
empty "no file or program of an earlier run is left" find "$SHARED" -name untracked -o -name ignored -o -name trawl-removed

find "$SHARED/target" -exec touch -d tomorrow {} +
equal "a clock that was set back hides no change" "$(run 'second clone')" 'base trawl-word one'
echo garbage >"$SHARED/tree/.git/index"
check "a damaged work tree is made anew" ' two$' run shallow
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
