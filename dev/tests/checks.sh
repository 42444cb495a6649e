# shellcheck shell=bash
# Small laws for shell tests: each prints its outcome and is counted.

PASSED=0 FAILED=0
pass() { PASSED=$((PASSED + 1)); echo "ok   $1"; }
fail() { FAILED=$((FAILED + 1)); echo "FAIL $1: ${2:0:600}"; }

# run_command COMMAND...: in a subshell, in which a function ends at its first failing step. Sets the caller's 'output' and 'status'.
# Bash ignores errexit in everything that runs below 'if', '!', '&&' or '||', even in a subshell that sets it again. So the
# status is taken without those, and the command is not run at all if a caller has used one.
run_command() {
  local -
  set +e
  output=$(set -e; false; echo ignored)
  if [ -n "$output" ]; then
    output="a law cannot be checked below 'if', '!', '&&' or '||'" status=126
  else
    output=$(set -eo pipefail; "$@")
    status=$?
  fi
}
with_stderr() { "$@" 2>&1; }
# has_run STATUS: a shell gives 126 and 127 for a command that it cannot execute or find.
has_run() { [ "$1" != 126 ] && [ "$1" != 127 ]; }

# check LAW PATTERN COMMAND...: the output of the command, with its errors, must match the extended regular expression.
# The command may fail, so the pattern must be one that no error message matches by chance.
check() {
  local law=$1 pattern=$2 output status=0; shift 2
  output=$("$@" 2>&1) || status=$?
  if has_run $status && grep -qE -- "$pattern" <<<"$output"; then pass "$law"; else fail "$law" "$output"; fi
}
# succeeds LAW COMMAND...: with the time it took; shows the command's output only when it fails.
succeeds() {
  local law=$1 output status start; shift; start=$(now_ms)
  run_command with_stderr "${@:-}"
  if [ "$status" = 0 ]; then pass "$law ($(seconds_since "$start"))"; else fail "$law" "exit $status: $(tail -5 <<<"$output")"; fi
}
# refuses LAW PATTERN COMMAND...: the command must fail, with a message that matches the extended regular expression.
refuses() {
  local law=$1 pattern=$2 output status; shift 2
  run_command with_stderr "${@:-}"
  if [ "$status" != 0 ] && has_run "$status" && grep -qE -- "$pattern" <<<"$output"; then pass "$law"; else fail "$law" "exit $status: $output"; fi
}
# empty LAW COMMAND...: the command must succeed, and print nothing on its standard output.
empty() {
  local law=$1 output status; shift
  run_command "${@:-}"
  if [ "$status" = 0 ] && [ -z "$output" ]; then pass "$law"; else fail "$law" "exit $status: $output"; fi
}
# lacks LAW PATTERN COMMAND...: the command must succeed, and no line of its standard output may match.
lacks() { empty "$1" matching_output "${@:2}"; }
matching_output() { "${2:-}" "${@:3}" | matching -E -- "$1"; }
# matching ARGUMENT...: a grep that fails only for an error, and not when it selects no line.
matching() { grep "$@" || [ $? = 1 ]; }
# equal LAW ACTUAL EXPECTED: two empty values fail, because that is what two failed commands give.
equal() {
  if [ -z "$2$3" ]; then fail "$1" "both values are empty"; elif [ "$2" = "$3" ]; then pass "$1"; else fail "$1" "'$2' is not '$3'"; fi
}
# eventually SECONDS COMMAND...
eventually() {
  local i limit=$1; shift
  for ((i = 0; i < limit * 5; i++)); do
    ! "$@" >/dev/null 2>&1 || return 0
    sleep 0.2
  done
  return 1
}

# readme_command CHECKOUT START: the first line of its README that begins so, without the comment.
readme_command() { grep -m 1 "^$2" "$1/README.md" | sed 's/ *#.*//' | grep . || die "the README has no line that begins with '$2'"; }
