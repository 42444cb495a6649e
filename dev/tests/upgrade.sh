#!/usr/bin/env bash
# An upgrade from 0.1.0 as docs/install/upgrade.md describes it, while a capture runs and changes are made. 'dev/test upgrade' starts
# cluster and store, and loads the images. The old version comes from the history of the repository.
set -euo pipefail
PROGRAM=upgrade
for lib in ../lib/common ../lib/tools ../lib/analyst ../lib/operations ../lib/released checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done

OLD_COMMIT=7d22c13
NAMESPACE=trawl-system WORK=$(mktemp -d) CLUSTER=${NODE_NAME#node-}
trap 'rm -rf "$WORK"' EXIT

install_old() {
  local old=$WORK/old programs script
  programs=$(released_programs $OLD_COMMIT)
  released_tree $OLD_COMMIT "$old"
  for script in cluster s3 tool; do printf '#!/bin/sh\nexec %q "$@"\n' "$DEV_DIR/$script" >"$old/dev/$script"; done
  "$old/dev/images" --out "$WORK/images" --binaries "$programs" --load "$CONTAINERD_SOCKET" >/dev/null
  "$old/dev/manifests" --cluster "$CLUSTER" --images "$WORK/images" --replicas 2 --work "$WORK/before"
}

# With the same signing key. captured is replaced when no capture runs.
upgrade() {
  local before=$WORK/before/deploy/overlays/s3 overlay
  overlay=$("$DEV_DIR/manifests" --cluster "$CLUSTER" --images "$TRAWL_IMAGES" --replicas 2 --render) || return
  cp "$before/private-key.pem" "$overlay/"
  sed -i "s|^  publicKeys:.*|$(grep publicKeys: "$before/trawl.yaml")|" "$overlay/trawl.yaml"
  sed -i -e 's/type: RollingUpdate/type: OnDelete/' -e '/rollingUpdate:/d' "$overlay/../../base/captured.yaml"
  kube apply --server-side --force-conflicts --field-manager=trawl-install -k "$overlay" &&
    kube rollout status deployment --timeout=180s
}

OLD_OPERATORS='app.kubernetes.io/name=trawl-operator,!trawl.cloud/webhook-proofs'
# note_stops: writes the time to $WORK/stops when an old operator is told to stop, until all are.
note_stops() {
  local pod deadline stopped=()
  while [ ${#stopped[@]} -lt 2 ] && read -r pod deadline; do
    [[ $deadline = 2* && " ${stopped[*]} " != *" $pod "* ]] || continue
    stopped+=("$pod")
    now_ms >>"$WORK/stops"
  done < <(kube get pods -l "$OLD_OPERATORS" --watch --request-timeout 240s -o 'jsonpath={.metadata.name} {.metadata.deletionTimestamp}{"\n"}')
}
refused_apart_from_stops() {
  awk 'FILENAME == ARGV[1] { stops[$1]; next }
    $2 != 200 { for (stop in stops) if ($1 > stop - 1000 && $1 < stop + 1000) next; print }' "$WORK/stops" "$WORK/load"
}
has_no_old_operator() { [ -z "$(kube get pods -l "$OLD_OPERATORS" -o name || echo unanswered)" ]; }

install_old
succeeds "a tap works in 0.1.0" create_tap
start_capture before 3s >/dev/null
succeeds "and a capture" download before "$WORK/before.pcapng"

start_capture during 100s >/dev/null
start_admission_load
: >"$WORK/stops"
note_stops &
succeeds "the new version is applied" upgrade
eventually 60 has_no_old_operator || fail "the old operators end" "they still run"
upgraded_at=$(now_ms)
sleep 10
none_refused "no change is refused after it" "$upgraded_at"
# This old operator closes its port at once, while calls are still sent to it.
empty "during it, only in the two seconds around the stop of an old operator" "$(refused_apart_from_stops)"
equal "the capture still runs" "$(kube get capturejob during -o 'jsonpath={.status.phase}')" Capturing
send_packets 1 >/dev/null
succeeds "it has the packets from before the upgrade" download during "$WORK/during.pcapng"
succeeds "and from after it" "${TRAWLCTL%/*}/trawl-traffic" verify "$WORK/during.pcapng" --stream 1 --expect 100

kube delete pods -l app.kubernetes.io/name=trawl-captured
succeeds "the tap runs its analyzers" kube wait networktap/mirror --for='jsonpath={.status.phase}=Active' --timeout=240s
start_capture after 3s >/dev/null
succeeds "a new capture works" download after "$WORK/after.pcapng"
succeeds "the old one is still there" download before "$WORK/again.pcapng"
succeeds "the ledger is whole" trawlctl audit verify --config "$STATE_DIR/overlay/deploy/overlays/s3/trawl.yaml" --credentials-dir "$S3_CREDENTIALS/auditor"
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
