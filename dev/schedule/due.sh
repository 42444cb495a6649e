# shellcheck shell=bash
# Decides which areas are due and which fit into a run, and compares their times with their budgets.
# Callers have loaded plan.sh, inputs.sh and ../lib/testing.sh.
#
# All checkouts of a user share one record. AREA.passed has the commit and the date of the last pass, and then the checksums
# of its inputs. AREA.due has the time at which a run first found the area due.

RECORD=${XDG_CACHE_HOME:-$HOME/.cache}/trawl/areas
# The areas that this run has started.
STARTED=()

# why_due AREA: prints nothing only if the area has passed with these very inputs.
why_due() {
  local checksums changed
  [ -s "$RECORD/$1.passed" ] || { echo 'no pass is on record'; return; }
  checksums=$(input_checksums "$1") || { echo 'its inputs cannot be read'; return; }
  mapfile -t changed < <({ tail -n +2 "$RECORD/$1.passed"; echo "$checksums"; } | LC_ALL=C sort | uniq -u | sed 's/^.*  //' | LC_ALL=C sort -u)
  case ${#changed[@]} in
    0) ;;
    1) echo "${changed[0]} has changed" ;;
    *) echo "${#changed[@]} inputs have changed, such as ${changed[0]}" ;;
  esac
}

# due_areas: lines of area and reason, the longest overdue first. Among equals, the area with the oldest pass is first.
due_areas() {
  local area reason since passed now CRATE_GRAPH LIBRARY_GRAPH
  cache_graphs
  now=$(date +%s)
  for area in "${SCHEDULED[@]}"; do
    reason=$(why_due "$area")
    [ -n "$reason" ] || continue
    since=$(grep -sxE '[0-9]+' "$RECORD/$area.due") || since=$now
    passed=$(stat -c %Y "$RECORD/$area.passed" 2>/dev/null) || passed=0
    echo "$since $passed $area $reason"
  done | sort -s -k 1,1n -k 2,2n | cut -d ' ' -f 3-
}

# find_due_areas: sets DUE, and records since when each of them is due.
find_due_areas() {
  local area now
  mapfile -t DUE < <(due_areas | cut -d ' ' -f 1)
  now=$(date +%s)
  mkdir -p "$RECORD"
  for area in "${SCHEDULED[@]}"; do
    if [[ " ${DUE[*]} " != *" $area "* ]]; then
      rm -f "$RECORD/$area.due"
    elif [ ! -s "$RECORD/$area.due" ]; then
      echo "$now" >"$RECORD/$area.due"
    fi
  done
}

# run_areas_that_fit AREA...: skips an area whose budget is more than what is left of RUN_LIMIT.
run_areas_that_fit() {
  local area
  for area; do [ $((SECONDS + ${BUDGET[$area]})) -gt "$RUN_LIMIT" ] || run_areas "$area"; done
}

# open_record AREA: deletes its last pass, so that the area is due if it fails or is killed.
open_record() {
  STARTED+=("$1") CHECKSUMS_AT_START=''
  # A run with programs from elsewhere says nothing about this checkout.
  [ -n "${INPUTS[$1]:-}" ] && [ -z "${TRAWL_PROGRAMS:-}" ] || return 0
  rm -f "$RECORD/$1.passed"
  CHECKSUMS_AT_START=$(input_checksums "$1") || CHECKSUMS_AT_START=''
}

# record_pass AREA: after open_record.
record_pass() {
  [ -n "$CHECKSUMS_AT_START" ] || return 0
  if [ "$CHECKSUMS_AT_START" != "$(input_checksums "$1")" ]; then
    say "$1 stays due, because its inputs changed while it ran"
    return
  fi
  mkdir -p "$RECORD"
  printf '%s\n' "$REVISION, $(date +%F)" "$CHECKSUMS_AT_START" | write_if_changed "$RECORD/$1.passed"
  rm -f "$RECORD/$1.due"
}

# report_areas_not_run DUE-LINES: adds the scheduled areas that this run has not started to its steps.
report_areas_not_run() {
  local area reason
  for area in "${SCHEDULED[@]}"; do
    [[ " ${STARTED[*]} " != *" $area "* ]] || continue
    if reason=$(sed -n "s/^$area //p" <<<"$1" | grep .); then
      report_step "$area" due "not run: $reason"
    else
      report_step "$area" skipped "not run: same inputs as on $(head -n 1 "$RECORD/$area.passed")"
    fi
  done
}

# print_due DUE-LINES
print_due() {
  local area areas seconds=0
  areas=$(cut -d ' ' -f 1 <<<"$1" | xargs)
  for area in $areas; do seconds=$((seconds + ${BUDGET[$area]})); done
  if [ -n "$areas" ]; then
    echo "still due: $areas. 'dev/test due' runs them in about $(((seconds + 59) / 60)) minutes."
  else
    echo "no area is due"
  fi
}

# report_time NAME SECONDS [BUDGET]: the default is the budget of the area with this name.
report_time() {
  local budget=${3:-${BUDGET[$1]:-0}}
  [ -n "${3:-}$SHORT" ] || budget=${WHOLE_BUDGET[$1]:-$budget}
  printf '%s\t%d\t%d\n' "$1" "$2" "$budget" >>"$RESULTS/times"
}

# print_budgets: the time of each area beside its budget. An overrun fails nothing, because machines differ.
print_budgets() {
  [ -s "$RESULTS/times" ] || return 0
  awk -F '\t' 'BEGIN { printf "\n%-20s %8s %8s\n", "area", "time", "budget" }
    { printf "%-20s %6d s %6d s%s\n", $1, $2, $3, ($2 > $3 ? "  OVER BUDGET by " $2 - $3 " s" : "") }
    END { print "" }' "$RESULTS/times"
}
