# shellcheck shell=bash
# Tells a connection that a NetworkPolicy blocks from a test that could not try to connect.

# is_blocked COMMAND...: the command connects with the nc of busybox in a pod, or through the proxy of the API server. kubectl fails
# alike if the pod or the API server is missing, so only the message shows that the connection itself was rejected or dropped.
is_blocked() {
  local output by_nc="^nc: (timed out|can't connect to remote host.*: Connection refused)"
  local by_proxy='error trying to reach service: dial tcp .*: (connection refused|i/o timeout)'
  if output=$("$@" 2>&1); then say "the connection succeeded"; return 1; fi
  grep -qE "$by_nc|$by_proxy" <<<"$output" || { say "the connection was not tried: $output"; return 1; }
}
