#!/usr/bin/env bash
# Every Rust test is compiled and belongs to an area of dev/test, and every test executable has a test.
set -euo pipefail
PROGRAM=dev/tests/targets.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/common.sh"
. "$DEV_DIR/tests/checks.sh"
cd "$DEV_DIR/.."

METADATA=$(cargo metadata --format-version 1 --no-deps --locked)
SUITES=$(cargo nextest list --workspace --tests --locked --cargo-quiet --run-ignored all --message-format json | jq '[.["rust-suites"][]]')

# The files of the targets that have 'test = false'. A program's modules belong to its library.
untested_sources() {
  jq -r '.packages[].targets[] | select(.test | not)
    | if .kind[0] == "example" then .src_path | rtrimstr("/main.rs") elif .kind[0] == "lib" then .src_path | rtrimstr("/lib.rs") else .src_path end' <<<"$METADATA"
}

untested_sources_with_tests() {
  local sources
  sources=$(untested_sources)
  mapfile -t sources <<<"$sources"
  matching -rlE '#\[(tokio::)?test\b|#\[cfg\(test\)\]' "${sources[@]}"
}

# Libraries are left out, because the area 'unit' runs them all.
unselected_targets() {
  local option
  jq -r '.packages[].targets[] | select(.test and .kind[0] != "lib") | "--\(.kind[0]) \(.name)"' <<<"$METADATA" | sort -u |
    while read -r option; do grep -qE -- "(nextest|nextest_of|cargo test) .*$option( |;|$)" dev/areas/*.sh dev/lib/*-tests.sh || echo "$option"; done
}

succeeds "nextest lists the tests" jq -e 'map(.testcases | length) | add > 0' <<<"$SUITES"
empty "every test executable has a test; otherwise give its target 'test = false'" \
  jq -r '.[] | select(.status == "listed" and (.testcases | length) == 0)["binary-id"]' <<<"$SUITES"
empty "no target with 'test = false' has a test" untested_sources_with_tests
empty "an area runs every target that has tests" unselected_targets
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
