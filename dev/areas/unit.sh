# shellcheck shell=bash
about="the tests inside the crates, the simulation, and the tests of docs and stored data"
tiers='gate:30'
budget=240 whole_budget=300
packages='@base @build @lint python3'
libraries='nextest installation'

# The tests of docs read the help of the built programs.
docs_tests() { test_programs >/dev/null && nextest --test docs --test dependencies --test signals; }

unit_steps() {
  "$1" unit nextest --lib --test simulation --example bench --example soak
  "$1" "unit: docs, dependencies, signals" docs_tests
  "$1" "unit: stored data" nextest --test stored
  "$1" "unit: every test runs" "$DEV_DIR/tests/targets.sh"
  "$1" "unit: judge of replayed captures" python3 -B "$DEV_DIR/replay/test_judge.py"
  "$1" "unit: helpers of shell tests" "$DEV_DIR/tests/checks-test.sh"
  "$1" "unit: schedule" "$DEV_DIR/tests/schedule.sh"
  [ -n "$SHORT" ] || "$1" "unit: examples in comments" cargo test --workspace --locked --doc
}

area_unit() { unit_steps run_step; }
