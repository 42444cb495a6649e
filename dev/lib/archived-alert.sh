# shellcheck shell=bash
# The demo's way from an alert that starts no capture to its flow in the archive. Callers have sourced office.sh and analyst.sh.

MARKED_RULE=1000003

# render_archiving_policy: the recommended policy, for the tap of the demo and with one short capture an hour.
render_archiving_policy() {
  sed -e 's/on-severe-alert/one-capture-an-hour/' -e "s/north-south-mirror/$TAP/" -e 's/duration: 5m/duration: 1s/' \
    -e "s/^\( *\)severities: .*/\1severities: [2]\n\1ruleIDs: [$MARKED_RULE]/" -e 's/PerHour: 10/PerHour: 1/' -e '/PerRule\|PerSource/d' \
    "$DEV_DIR/../deploy/samples/capturepolicy-suricata.yaml"
}

# raise_rate_limited_alert POLICY: the first of two marked conversations uses up its hourly limit.
raise_rate_limited_alert() {
  kube wait "capturepolicy/$1" --for=condition=FlowsArchived --timeout=60s >/dev/null
  echo 'FIELD-MARK first' >"$S/marked"
  office_transfer "$S/marked" 7000
  kube wait "capturepolicy/$1" --for='jsonpath={.status.phase}=RateLimited' --timeout=60s >/dev/null
  # An alert within the window of that capture would join it.
  sleep 2
  echo 'FIELD-MARK second' >"$S/marked"
  office_transfer "$S/marked" 7000
  echo "  The desk has raised the same alert twice. The second one is RateLimited, and starts no capture."
}

# rate_limited_alert: prints the id of the newest marked conversation's alert; fails unless its decision is RateLimited.
rate_limited_alert() {
  local id
  id=$(as_analyst alerts --severity 2 --port 7000 -o json 2>"$S/search.err" | jq -ers 'last.id') || return
  [[ $(as_analyst search --id "$id" 2>"$S/search.err") == *RateLimited* ]] && echo "$id"
}

# overwrite_history SECONDS: sends bulk traffic; fails while the history still reaches back to that time.
overwrite_history() {
  office_transfer "$S/bulk" 9001
  "$BIN/trawl-captured" status --socket "$SOCKET_DIR/captured.sock" | jq -e ".attachments[0].history.completeFromNs / 1e9 > $1"
}

lose_history() {
  head -c 16M /dev/zero >"$S/bulk"
  wait_for 120 "bulk traffic to overwrite the history" '' overwrite_history "$(date +%s)"
  kube delete pod -l app.kubernetes.io/name=trawl-captured >/dev/null
  wait_for 60 "the new capture daemon" '' "$BIN/trawl-captured" status --socket "$SOCKET_DIR/captured.sock"
  echo "  Bulk traffic has overwritten the history, and the capture daemon has restarted."
}

# is_listed_as_archived ID: fails until the sensor has reported the archive of the new daemon.
is_listed_as_archived() { as_analyst alerts --port 7000 | grep "$1 .* archived "; }

# fires_again CAPTURE: fails unless it has only the second conversation, and Suricata raises the alert on it.
fires_again() {
  [ "$(grep -aoE 'FIELD-MARK (first|second)' "$1" | sort -u)" = 'FIELD-MARK second' ] || die "the file is not the second conversation"
  mkdir "$S/replay"
  suricata -r "$1" -k none --runmode single -l "$S/replay" -c "$DEV_DIR/analyzers/suricata.yaml" -S "$DEV_DIR/analyzers/local.rules" >"$S/logs/replay.log" 2>&1
  jq -ers --argjson rule $MARKED_RULE 'first(.[].alert | select(.signature_id == $rule))
    | "  Suricata reads the downloaded file, and rule \($rule) fires again: \(.signature)"' "$S/replay/eve.json" ||
    die "rule $MARKED_RULE does not fire on the downloaded file"
}
