# shellcheck shell=bash
# Runs the steps of the test areas. Results go to $RESULTS/steps, and the time of each test to $RESULTS/tests.

FAILED=0 FAILED_AREAS=0 STEP_OUTPUT=''
# Seconds that the processes of a step have to end by themselves after it.
LEFTOVER_GRACE=10

# lock_results: for as long as this shell runs. Another run would delete the results.
lock_results() {
  exec 5>"$RESULTS.lock"
  flock -n 5 || die "another run of the same tests is using $RESULTS; wait for it, or set another CARGO_TARGET_DIR"
}

# run_step LABEL COMMAND...: shows the output as it comes. A step fails with its command, or when it leaves a process behind.
# A failed step does not end the run; an excerpt of its output goes to $RESULTS/failures.
run_step() {
  local result=passed
  STEP_LABEL=$1 STEP_START=$(now_ms) STEP_OUTPUT=$(mktemp -p "$WORK"); shift
  STEP_MARK=TRAWL_TEST_STEP_${STEP_OUTPUT##*.}
  say "$STEP_LABEL: $*"
  # Not a pipeline, which would wait for a process that the step has left behind.
  exec 6> >(trap '' HUP INT TERM; tee "$STEP_OUTPUT")
  STEP_TEE=$!
  (cd "$TRAWL_REPO" && export "$STEP_MARK=1" && "$@") >&6 2>&6 4>&- 5>&- 6>&- || result=FAILED
  end_step $result
}

# end_step passed|FAILED
end_step() {
  local result=$1 label=$STEP_LABEL output=$STEP_OUTPUT
  STEP_OUTPUT=''
  end_leftovers "$STEP_MARK" >&6 || result=FAILED
  exec 6>&-
  timeout 5 tail --sleep-interval=0.05 --pid="$STEP_TEE" -f /dev/null || true
  test_times "$output" >>"$RESULTS/tests"
  if [ "$result" = FAILED ]; then
    FAILED=$((FAILED + 1))
    printf '== %s\n%s\n' "$label" "$(failure_excerpt "$output")" >>"$RESULTS/failures"
    cp "$output" "$RESULTS/${label//[^a-zA-Z0-9]/-}.log"
  fi
  report_step "$label" "$result" "$(seconds_since "$STEP_START")"
}

# end_interrupted_step: if a signal has come during one.
end_interrupted_step() { [ -z "$STEP_OUTPUT" ] || end_step FAILED; }

# gate_step LABEL COMMAND...: a step whose failure ends the run.
gate_step() {
  local before=$FAILED
  run_step "$@"
  [ "$FAILED" = "$before" ] || exit 1
}

# gate_area AREA: its function NAME_steps takes the function that runs a step.
gate_area() {
  local start=$SECONDS
  load_libraries "$1"
  "$1_steps" gate_step
  report_time "$1" $((SECONDS - start))
}

run_gate() {
  local area
  for area in "${GATE[@]}"; do gate_area "$area"; done
}

# load_libraries AREA: those that it names, which are also its inputs. The libraries of the gate stay loaded for later areas.
load_libraries() {
  local library
  for library in ${LIBRARIES[$1]:-}; do
    # shellcheck disable=SC1090 # our own libraries
    . "$DEV_DIR/lib/$library.sh"
  done
}

# set_up LABEL COMMAND...: a timed step that runs in this shell and may leave servers running. Its failure ends the area.
set_up() {
  local start; start=$(now_ms)
  SETTING_UP=$1
  "${@:2}"
  SETTING_UP=''
  report_step "$1" ready "$(seconds_since "$start")"
}

# report_step LABEL RESULT REMARK
report_step() { printf '%-42s %-7s %9s\n' "$@" >>"$RESULTS/steps"; }

# marked_processes NAME: the pids that have inherited this variable.
marked_processes() { grep -lsxzF "$1=1" /proc/[0-9]*/environ | cut -d/ -f3 || true; }

# end_leftovers NAME: names and kills the processes with this variable that outlive the grace. Fails if there were any.
end_leftovers() {
  local pids deadline=$((SECONDS + LEFTOVER_GRACE))
  while mapfile -t pids < <(marked_processes "$1"); [ ${#pids[@]} -gt 0 ]; do
    if [ $SECONDS -ge $deadline ]; then
      ps -o pid=,args= -p "${pids[*]}" | sed 's/^ */FAILED: left behind: /'
      kill -KILL "${pids[@]}" 2>/dev/null
      return 1
    fi
    sleep 0.1
  done
}

# test_times FILE: seconds and name of each test in the output of nextest.
test_times() { sed -nE 's/^ +PASS \[ *([0-9.]+)s\] +(\([^)]*\) )?(.*)/\1\t\3/p' "$1"; }

# failure_excerpt FILE: the first lines that name a failure, and the last of all.
failure_excerpt() {
  { grep -a -E -m 8 -A 4 'FAIL(ED:| )|panicked at|^ *[Ee]rror|^not ok' "$1" || true; echo ...; tail -n 10 "$1"; } | cut -c 1-400
}

# save_logs: before 'down' deletes them.
save_logs() {
  local d name
  for d in "$TRAWL_DEV_STATE"/*/{logs,node/log-pods}; do
    [ -d "$d" ] || continue
    name=${d#"$TRAWL_DEV_STATE"/}
    mkdir -p "$RESULTS/logs/$name"
    cp -a "$d/." "$RESULTS/logs/$name/" || true
  done
}

# down_all: everything that was started below our own state root, whatever its kind.
down_all() {
  local d kind
  [ "$FAILED" = 0 ] || save_logs
  for d in "$TRAWL_DEV_STATE"/*/; do
    [ -d "$d" ] || continue
    kind=$(cat "$d/kind" 2>/dev/null) || kind=s3
    "$DEV_DIR/$kind" down --name "$(basename "$d")" || say "could not bring down the $kind $(basename "$d")"
  done
  rmdir "$TRAWL_DEV_STATE" 2>/dev/null || true
}

# down_killed_runs: what earlier runs have left in their state roots, whose names end in their pid. SIGKILL lets no run
# clean up, and the cluster that it leaves would keep its name from every later run.
down_killed_runs() {
  local root
  for root in "${TRAWL_DEV_STATE%.*}".[0-9]*; do
    # Another program can have the pid by now.
    if [ -O "$root" ] && ! grep -qs test "/proc/${root##*.}/cmdline"; then
      say "bringing down what a killed run has left in $root"
      TRAWL_DEV_STATE=$root FAILED=0 down_all
    fi
  done
}

# run_areas AREA...: each by its function area_NAME, in a shell of its own, so that a failed set-up ends that area only.
# With RESUME set, it skips the areas that the file $PASSED_AREAS lists. It adds those that pass, and counts the
# others in FAILED_AREAS. Callers have loaded dev/schedule.
run_areas() {
  local area earlier rc start
  for area; do
    if [ -n "$RESUME" ] && earlier=$(sed -nE "s/^$area (.+, [0-9]{4}-[0-9]{2}-[0-9]{2})$/\1/p" "$PASSED_AREAS" | tail -n 1 | grep .); then
      report_step "$area" earlier "$earlier"
      continue
    fi
    start=$SECONDS
    open_record "$area"
    # A command in a condition would run without 'set -e'.
    set +e
    (run_area "$area") 4>&- 5>&-
    rc=$?
    set -e
    if [ $rc = 0 ]; then record_pass "$area"; else FAILED_AREAS=$((FAILED_AREAS + 1)); fi
    # After SIGKILL the area could neither report nor clean up.
    [ $rc != 137 ] || (AREA=$area FINISHED=''; end_area $rc) || true
    report_time "$area" $((SECONDS - start))
  done
}

# run_area AREA: in a shell that ends with it.
run_area() {
  set -e
  AREA=$1 FAILED=0 SETTING_UP='' FINISHED=''
  trap 'end_area $?' EXIT
  trap 'exit 129' HUP
  trap 'exit 130' INT
  trap 'exit 143' TERM
  load_libraries "$AREA"
  "area_${AREA//-/_}"
  FINISHED=1
  [ "$FAILED" != 0 ] || echo "$AREA $REVISION, $(date +%F)" >>"$PASSED_AREAS"
}

# skip_area REASON: ends an area that cannot run here. It neither fails nor counts as passed.
skip_area() {
  report_step "$AREA" skipped "not run: $1"
  FINISHED=1
  exit 0
}

# end_area EXIT-CODE: ends the shell, with 0 only if the area has reached its end without a failure.
end_area() {
  set +e
  end_interrupted_step
  if [ -z "$FINISHED" ]; then
    FAILED=$((FAILED + 1))
    report_step "${SETTING_UP:-$AREA}" FAILED "exit $1"
  fi
  faults_clear
  down_all
  exit $((FAILED > 0))
}

# print_results: the failures, the slowest tests and the steps.
print_results() {
  [ ! -e "$RESULTS/failures" ] || { say "from the steps that failed:"; cat "$RESULTS/failures"; }
  if [ -s "$RESULTS/tests" ]; then
    sort -rn -o "$RESULTS/tests" "$RESULTS/tests"
    printf '\nThe slowest of %d tests:\n' "$(wc -l <"$RESULTS/tests")"
    awk -F '\t' 'NR <= 15 { printf "%7.1f s  %s\n", $1, $2 }' "$RESULTS/tests"
  fi
  echo
  cat "$RESULTS/steps"
}
