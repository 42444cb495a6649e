#!/usr/bin/env bash
# The runner of dev/test, with areas made up here: the gate, failed set-ups, leftover processes, times, and resuming.
# shellcheck disable=SC2016 # the scripts in single quotes are for the inner shell
set -euo pipefail
PROGRAM=dev/tests/runner.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/common.sh"
. "$DEV_DIR/tests/checks.sh"

WORK=$(mktemp -d); trap 'rm -rf "$WORK"' EXIT
export DEV_DIR WORK RESULTS=$WORK/results PASSED_AREAS=$WORK/passed

# run SCRIPT: in a new run, whose output goes to $WORK/output.
run() {
  rm -rf "$RESULTS"; mkdir "$RESULTS"
  # A signal that the caller ignores, as nohup does with SIGHUP, would stay ignored.
  env --default-signal bash -euo pipefail -c 'for lib in common testing faults ../schedule/{plan,inputs,due}; do . "$DEV_DIR/lib/$lib.sh"; done
    TRAWL_REPO=$WORK TRAWL_DEV_STATE=$WORK/state REVISION=abc RESUME="" SHORT=1 LEFTOVER_GRACE=1
    area_good() { run_step good true; }
    area_bad() { run_step bad false; run_step after true; }
    area_broken() { set_up servers start_servers; run_step never true; }
    start_servers() { false; true; }
    '"$1" >"$WORK/output" 2>&1 || true
}
results() { awk '{ print $1, $2 }' "$RESULTS/steps" | paste -sd,; }

run 'gate_step first true; gate_step second false; gate_step third true'
equal "the first failure of the gate ends the run" "$(results)" "first passed,second FAILED"

run 'run_areas bad broken good'
equal "a failed step ends nothing, and a failed set-up only its area" "$(results)" "bad FAILED,after passed,servers FAILED,good passed"
run 'RESUME=1; run_areas bad broken good'
equal "a resumed run skips only the areas that passed" "$(results)" "bad FAILED,after passed,servers FAILED,good earlier"
check "it names the commit on which they passed" '^good +earlier +abc, ' cat "$RESULTS/steps"

echo 'bad garbage' >>"$PASSED_AREAS"
run 'RESUME=1; run_areas bad'
equal "a damaged record skips nothing" "$(results)" "bad FAILED,after passed"

record=$WORK/target/dev-test/full.passed
mkdir -p "${record%/*}"; echo 'hostile abc, 2026-01-01' >"$record"
check "a part of 'full' reads the record of the whole" '^hostile +earlier +abc, ' \
  env CARGO_TARGET_DIR="$WORK/target" "$DEV_DIR/test" full --resume hostile
succeeds "and leaves it for the other parts" grep -q '^hostile ' "$record"

for signal in HUP KILL PIPE USR1; do
  run "area_hit() { kill -$signal \$BASHPID; }; run_areas hit; RESUME=1; run_areas hit"
  equal "an area that SIG$signal ends has failed, and is not skipped later" "$(results)" "hit FAILED,hit FAILED"
done

run 'area_hit() { exit 0; }; run_areas hit'
equal "an area that exits before its end has failed" "$(results)" "hit FAILED"

run 'report_step() { :; }; run_areas good bad broken; echo "failed areas: $FAILED_AREAS"'
check "failures count even when they cannot be written down" '^failed areas: 2$' cat "$WORK/output"

run 'lock_results; (lock_results; echo second) || true; echo first'
equal "a second run with the same results is refused" "$(grep -xE 'first|second' "$WORK/output")" first

run 'leave() { setsid sleep 600 & echo $! >pid; }; run_step leaky leave'
equal "a step that leaves a process behind fails" "$(results)" "leaky FAILED"
check "the process is named" 'left behind: [0-9]+ sleep 600' cat "$RESULTS/failures"
has_ended() { [ -s "$WORK/pid" ] && ! grep -qs '^State:.[^Z]' "/proc/$(<"$WORK/pid")/status"; }
succeeds "the process is ended" eventually 10 has_ended
rm -f "$WORK/pid"

run 'area_hit() { local area=$BASHPID; run_step hit interrupt; }
  interrupt() { echo so far; setsid sleep 600 & echo $! >pid; kill -TERM $area; }; run_areas hit'
succeeds "the processes of an interrupted step are ended" eventually 10 has_ended
check "its output is kept" 'so far' cat "$RESULTS/hit.log"

# Each state root has a server whose kind is this script.
printf '#!/bin/sh\necho "$TRAWL_DEV_STATE $*" >>"$WORK/brought-down"\n' >"$WORK/server"; chmod +x "$WORK/server"
ended=$(sh -c 'echo $$')
sleep 60 & other=$!
for pid in $$ "$ended" $other; do mkdir -p "$WORK/run.$pid/one"; echo server >"$WORK/run.$pid/one/kind"; done
run 'DEV_DIR=$WORK TRAWL_DEV_STATE=$WORK/run.$$; down_killed_runs'
equal "the servers of killed runs are brought down, and no others" "$(sort "$WORK/brought-down")" \
  "$(printf '%s down --name one\n' "$WORK/run."{"$other","$ended"} | sort)"
kill $other

run 'run_step times printf "        PASS [%s] (1/2) crate %s\n" "   0.500s" quick "  12.000s" slow; print_results'
equal "the slowest test is listed first" "$(grep -A 1 '^The slowest of 2 tests' "$WORK/output" | tail -n 1 | xargs)" "12.0 s crate slow"
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
