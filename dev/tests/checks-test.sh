#!/usr/bin/env bash
# The helpers of the shell tests pass for a good command, and fail for a broken one.
# shellcheck disable=SC2030,SC2031 # the helper under test has counters of its own
set -euo pipefail
PROGRAM=dev/tests/checks-test.sh
for lib in ../lib/common ../lib/blocked checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done

# expect ok|FAIL LAW HELPER ARGUMENT...: the helper must report this outcome once, and must not end the script.
expect() {
  local output
  set +e
  output=$(set -e; PASSED=0 FAILED=0; "$3" law "${@:4}" 2>/dev/null; [[ $- == *e* ]]; echo "counted $PASSED $FAILED")
  set -e
  case $1:$output in
    ok:ok*'counted 1 0' | FAIL:FAIL*'counted 0 1') pass "$3: $2" ;;
    *) fail "$3: $2" "$output" ;;
  esac
}

# prints TEXT STATUS
prints() { echo "$1"; return "$2"; }
complains() { prints "$@" >&2; }
first_step_fails() { false; true; }
pipeline_fails() { false | cat; }
calls_missing_command() { no-such-command; true; }
in_condition() { if succeeds "$@"; then :; fi; }

expect ok "passes for a command that succeeds" succeeds prints text 0
expect FAIL "fails for a silent failure" succeeds false
expect FAIL "fails for a missing command" succeeds no-such-command
expect FAIL "fails at the first step of a function" succeeds first_step_fails
expect FAIL "fails at the first part of a pipeline" succeeds pipeline_fails
expect FAIL "fails without a command" succeeds
expect FAIL "fails where bash ignores errexit" in_condition first_step_fails

expect ok "passes for a silent success" empty true
expect ok "ignores standard error" empty complains text 0
expect FAIL "fails for output" empty prints text 0
expect FAIL "fails for a silent failure" empty false
expect FAIL "fails for a missing command" empty no-such-command
expect FAIL "fails at the first step of a function" empty first_step_fails
expect FAIL "fails for an empty string in place of a command" empty ''

expect ok "passes if no line matches" lacks 'a|b' prints text 0
expect FAIL "fails if a line matches" lacks 'a|x' prints text 0
expect FAIL "fails for a silent failure" lacks a false
expect FAIL "fails for an invalid pattern" lacks '(' prints text 0

expect ok "passes for a failure with the message" refuses 'denied|refused' complains refused 1
expect FAIL "fails for a success with the message" refuses refused complains refused 0
expect FAIL "fails for another message" refuses refused complains 'timed out' 1
expect FAIL "fails for a silent failure" refuses refused false
expect FAIL "fails for a missing command" refuses no-such-command no-such-command
expect FAIL "fails for a missing command in a function" refuses . calls_missing_command
expect FAIL "fails for a file that is not executable" refuses . /dev/null

expect ok "passes for matching output with any status" check text prints text 1
expect FAIL "fails for other output" check other prints text 0
expect FAIL "fails for a missing command" check no-such-command no-such-command

expect ok "passes for equal values" equal a a
expect FAIL "fails for different values" equal a b
expect FAIL "fails for the empty outputs of failed commands" equal "$(false)" "$(false)"

blocked() { succeeds "$1" is_blocked "${@:2}"; }
expect ok "passes for a rejected connection" blocked complains "nc: can't connect to remote host (192.0.2.1): Connection refused" 1
expect ok "passes for one with IPv6" blocked complains "nc: can't connect to remote host: Connection refused" 1
expect ok "passes for a dropped connection" blocked complains 'nc: timed out' 1
expect ok "passes for a rejected call of the API server" blocked \
  complains 'Error from server (ServiceUnavailable): error trying to reach service: dial tcp 192.0.2.1:9444: connect: connection refused' 1
expect FAIL "fails for a connection" blocked true
expect FAIL "fails for a silent failure" blocked false
expect FAIL "fails for a missing command" blocked no-such-command
expect FAIL "fails for a missing pod" blocked complains 'Error from server (NotFound): pods "trawl-tap" not found' 1
expect FAIL "fails for an unknown name" blocked complains "nc: bad address 'minio.store.svc'" 1
expect FAIL "fails for an exec that does not reach the kubelet" blocked \
  complains 'Error from server: error dialing backend: dial tcp 192.0.2.1:10250: connect: connection refused' 1

echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
