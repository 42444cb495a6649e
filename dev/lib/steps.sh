# shellcheck shell=bash
# Numbered, timed steps, and what to say when one fails.

STEP=0 STEP_TITLE='' STEP_START=0 STEP_TIMES=()

end_step() {
  [ $STEP = 0 ] || STEP_TIMES+=("$(printf '%3d  %-70s %8s' "$STEP" "$STEP_TITLE" "$(seconds_since "$STEP_START")")")
}
step() {
  end_step
  [ $STEP != 0 ] || DEMO_START=$(now_ms)
  STEP=$((STEP + 1)); STEP_TITLE=$1; STEP_START=$(now_ms)
  printf '\n== %d. %s\n' "$STEP" "$STEP_TITLE"
}
print_times() {
  printf '\n'
  printf '%s\n' "${STEP_TIMES[@]}"
  printf '     %-70s %8s\n' total "$(seconds_since "$DEMO_START")"
}

# quietly NAME NOTICE COMMAND...: runs it in a subshell, with its standard error in the log NAME. Only the lines of our own
# scripts are shown, unless it fails.
quietly() {
  local - log=${XDG_CACHE_HOME:-$HOME/.cache}/trawl/logs/$1.log rc
  mkdir -p "${log%/*}"
  echo "  $2 The log is $log." >&2
  # Not in a condition, where a failing command would not end a function.
  set +e
  {
    (set -e; "${@:3}") 2>&1 >&3 3>&- | tee "$log" | grep --line-buffered -E '^(dev|images)(/[a-z -]+)?: ' >&2
    rc=${PIPESTATUS[0]}
  } 3>&1
  [ "$rc" = 0 ] || { say "that failed; all that it said follows"; cat "$log" >&2; }
  return "$rc"
}

# demo_packages AREA...
demo_packages() { quietly packages "Installing missing packages can take a few minutes." install_packages "$@"; }
# demo_programs: prints their directory.
demo_programs() { quietly cargo "Compiling Trawl takes about 10 minutes the first time." build_programs; }
# demo_tools NAME...: of dev/tool.
demo_tools() { quietly tools "Building the servers takes many minutes the first time." "$DEV_DIR/tool" "$@" >/dev/null; }

# free_port FIRST: the first port from there on without a listener.
free_port() {
  local port=$1
  while [ -n "$(ss -Hltn "sport = :$port")" ]; do port=$((port + 1)); done
  echo "$port"
}

# explain_failure: the lines that say why, from whatever runs by now.
explain_failure() {
  local pod log
  echo
  for log in "$S"/logs/*.log; do
    [ ! -s "$log" ] || say "$(basename "$log" .log) last said: $(tail -n 1 "$log" | cut -c1-400)"
  done
  [ -n "${KUBECTL:-}" ] && kube get namespace "$NAMESPACE" >/dev/null 2>&1 || return 0
  kube get pods,networktaps,capturepolicies,capturejobs -o wide >&2
  # A taint such as disk-pressure keeps every pod off the node, and the scheduler does not say which one it is.
  kube get nodes -o 'custom-columns=NODE:.metadata.name,TAINTS:.spec.taints[*].key' >&2
  for pod in $(kube get pods -o name); do
    kube logs "$pod" --all-containers --prefix --tail=4 2>&1 | cut -c1-600 >&2
  done
  kube get events --sort-by=.lastTimestamp -o 'custom-columns=TIME:.lastTimestamp,ABOUT:.involvedObject.name,REASON:.reason,MESSAGE:.message' 2>/dev/null |
    tail -n 8 | cut -c1-300 >&2
  say "to look around in the broken state, run the steps by hand: dev/cluster up, images/pack, dev/manifests (see their --help)"
}

print_usage() {
  cat <<TXT

Everything keeps running. In another shell:
  export KUBECONFIG=$KUBECONFIG
  $KUBECTL -n $NAMESPACE get networktaps,capturepolicies,capturejobs
  $TRAWLCTL tap describe $TAP
  $TRAWLCTL alerts
  $TRAWLCTL search --type connection --follow
  $TRAWLCTL policy describe around-severe-alerts
  $TRAWLCTL capture create --tap $TAP --filter 'udp port 53' --duration 10s --download dns.pcapng
  $TRAWLCTL ui
Suricata's rules, reloaded when they change: $DATA_DIR/rules/local.rules
The captures of this run: $S/*.pcapng
Stop it all with: ${TRAWL_DEV_STATE:+TRAWL_DEV_STATE=$TRAWL_DEV_STATE }dev/demo cluster --down

TXT
}
