# shellcheck shell=bash
# Runs the steps of the test areas, keeps the logs of those that failed, and reports on all of them in the file $REPORT.

FAILED=0 BACKGROUND=''

# run_step LABEL COMMAND...: shows the output as it comes; a failed step does not end the run. An excerpt of a failed step
# goes to $REPORT.failures, for the end of the run.
run_step() {
  local label=$1 start result=passed output; shift; start=$(now_ms) output=$(mktemp -p "$WORK")
  say "$label: $*"
  # Not a pipeline, which would wait for a process that a failed step has left behind.
  (cd "$TRAWL_REPO" && "$@") > >(tee "$output") 2>&1 || result=FAILED FAILED=$((FAILED + 1))
  # The pause lets tee write the last lines.
  [ $result = passed ] || { sleep 1; printf '== %s\n%s\n' "$label" "$(failure_excerpt "$output")" >>"$REPORT.failures"; }
  printf '%-34s %-7s %9s\n' "$label" $result "$(seconds_since "$start")" >>"$REPORT"
}

# failure_excerpt FILE: the first lines that name a failure, and the last of all.
failure_excerpt() {
  { grep -a -E -m 5 -A 4 'FAIL(ED:| )|^---- .* stdout|^error|^not ok' "$1" || true; echo ...; tail -n 10 "$1"; } | cut -c 1-400
}

# start_background [--idle] AREA...: in a dev/test of their own. With --idle they get only the time that nothing else wants.
start_background() {
  local priority=()
  # A session is a group for the scheduler, with a priority of its own.
  [ "$1" != --idle ] || { shift; priority=(chrt --idle 0 sh -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec "$@"' -); }
  say "meanwhile, with their output at the end: $*"
  TRAWL_TEST_REPORT=$REPORT setsid "${priority[@]}" "$DEV_DIR/test" "$@" >"$WORK/background" 2>&1 &
  BACKGROUND=$!
}

# wait_for_background: ends this run too if that one has stopped early.
wait_for_background() {
  local rc=0
  wait "$BACKGROUND" || rc=$?
  BACKGROUND=''
  cat "$WORK/background"
  return $rc
}

stop_background() { [ -z "$BACKGROUND" ] || { kill -- "-$BACKGROUND"; wait_for_background; } || true; }

# save_logs: before 'down' deletes them.
save_logs() {
  local d
  for d in "$TRAWL_DEV_STATE"/*/logs; do
    [ -d "$d" ] || continue
    mkdir -p "$LOG_DIR/$(basename "${d%/logs}")"
    cp -a "$d/." "$LOG_DIR/$(basename "${d%/logs}")/"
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
