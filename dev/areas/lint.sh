# shellcheck shell=bash
about="rustfmt, clippy, shellcheck, and the linters of Python, JavaScript and Go"
tiers='gate:10'
budget=40
packages='@base @build @lint'

lint_steps() {
  local cargo=("$DEV_DIR/lint-rust" ${LINT_OPTION:+"$LINT_OPTION"})
  "$1" "lint: format" "${cargo[@]}" fmt --all --check
  "$1" "lint: format of the fuzz targets" "${cargo[@]}" fmt --manifest-path crates/testing/testbed/fuzz/Cargo.toml --check
  "$1" "lint: shell" "$DEV_DIR/tests/shellcheck.sh"
  "$1" "lint: Python, JavaScript, Go" "$DEV_DIR/lint" ${LINT_OPTION:+"$LINT_OPTION"}
  "$1" "lint: clippy" "${cargo[@]}" clippy --workspace --all-targets --locked
  # A build of the whole workspace turns on every feature.
  "$1" "lint: without optional features" "${cargo[@]}" clippy --package trawl-notify --no-default-features --locked
}

area_lint() { lint_steps run_step; }
