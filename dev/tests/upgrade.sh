#!/usr/bin/env bash
# An upgrade from 0.4.0 as docs/install/upgrade.md describes it, while a capture runs and changes are made. 'dev/test upgrade' starts
# a cluster with DNS and a store, loads the images and makes the chart. The old chart comes from the history of the repository.
# TRAWL_OLD_PROGRAMS may name a directory with the programs of 0.4.0; otherwise they are built once.
set -euo pipefail
PROGRAM=upgrade
for lib in ../lib/common ../lib/prebuilt ../lib/old-release ../lib/overlay ../lib/analyst ../lib/operations checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
need_helm

NAMESPACE=trawl-system RULE=1000099 WORK=$(mktemp -d)
WEBHOOK_HOST=trawl-webhook.$NAMESPACE.svc
trap 'rm -rf "$WORK"' EXIT
# shellcheck source=/dev/null
. "$TRAWL_IMAGES/images.env"

# load_old_release: loads its images, and writes its chart into $WORK/release.
load_old_release() {
  need_old_release "$WORK/old"
  "$WORK/old/images/pack" --out "$WORK/images" --binaries "$OLD_PROGRAMS" --load "$CONTAINERD_SOCKET" >/dev/null
  "$WORK/old/dev/release" --out "$WORK/release" --images "$WORK/images"
}
old_image() { sed -n "s/^$1_IMAGE=//p" "$WORK/images/images.env"; }
as_old() { TRAWLCTL=$OLD_PROGRAMS/trawlctl "$@"; }

# Two operators, a generated key, the search engine, and a capture daemon that is replaced only when its pod is deleted.
site_values() {
  write_values | sed '/^signing:/d'
  cat <<YAML
  DaemonSet/trawl-captured: {spec: {updateStrategy: {type: OnDelete}}}
captured: {cpuRequest: 100m}
archive: {keepFree: 256Mi}
search: {enabled: true, image: $SEARCH_IMAGE, keepFree: 256Mi, node: $NODE_NAME}
YAML
}

# runs NAME IMAGE: whether all pods of this name are ready, and have this image in their first container.
runs() {
  kube get pods -l "app.kubernetes.io/name=trawl-$1" -o json | jq -e --arg image "$2" '.items | length > 0 and
    all(.spec.containers[0].image == $image and any(.status.conditions[]?; .type == "Ready" and .status == "True"))'
}
wait_for_deployments() {
  local name
  for name in operator gateway worker search; do kube rollout status deployment/trawl-$name --timeout=180s; done
}

install_old() {
  helm install trawl "$WORK"/release/trawl-*.tgz -n $NAMESPACE --create-namespace -f "$WORK/values.yaml" --set gateway.allowAllAuthenticated=true
  wait_for_deployments
  patiently 30 runs captured "$OLD_CAPTURED"
}

# The image of a pod can be changed without its DaemonSet, which still belongs to Helm alone.
start_new_daemon_in_old_pod() {
  local pod
  pod=$(kube get pods -l app.kubernetes.io/name=trawl-captured -o name)
  kube set image "$pod" "captured=$CAPTURED_IMAGE"
  kube wait "$pod" --for='jsonpath={.status.containerStatuses[0].restartCount}=1' --timeout=90s
}

# replace_daemon IMAGE: the one that the DaemonSet has.
replace_daemon() {
  kube delete pods -l app.kubernetes.io/name=trawl-captured
  patiently 45 runs captured "$1"
}

create_tap_and_policy() {
  create_tap
  kube patch networktap/mirror --type merge --patch '{"spec": {"maxSilence": "24h"}}'
  sed 's/north-south-mirror/mirror/; s/duration: 5m/duration: 2s/' "$WORK/old/deploy/samples/capturepolicy-suricata.yaml" | kube apply -f -
}

# send_alert: one datagram for RULE, in a flow of its own.
send_alert() {
  "${TRAWLCTL%/*}/trawl-traffic" send -i "$MIRROR_PEER" --sender packet --qdisc --count 1 --match 1/1 --flows 10000 --first $SECONDS >/dev/null
}
report() { kube get networktap/mirror -o json | jq -ec ".status.targets[0] | $1"; }
has_archived() { report "{lastPacketTime, archive} | debug | .archive.events > $1 and .lastPacketTime >= \"$2\""; }
sends_and_archives() { send_alert && patiently 5 has_archived "$@"; }
# archives_new_alert: the report must also have a new packet, so that it is not from before a pod was replaced.
archives_new_alert() { patiently 12 sends_and_archives "$(report '.archive.events // 0')" "$(date -u +%FT%TZ)"; }
feeds_are_shared() { report '[.analyzers[] | {healthy, feed, feedReason}] | debug | map(.healthy and .feed == "SharedMemory") == [true, true]'; }

lacks_key() { report '.archive.problem // "" | debug | test("key")'; }

# check_feeds STATE SENSOR-IMAGE DAEMON-IMAGE [without-key]: a pod of 0.4.0 has no place for an archive key.
check_feeds() {
  succeeds "$1: the sensor runs" patiently 90 runs tap "$2"
  succeeds "  and so does the daemon" patiently 15 runs captured "$3"
  if [ -n "${4:-}" ]; then
    succeeds "  the tap reports that its archive lacks a key" patiently 30 lacks_key
  else
    succeeds "  the tap reports a new alert in its archive" archives_new_alert
  fi
  succeeds "  both analyzers read shared memory" patiently 20 feeds_are_shared
}

alerts() { trawlctl alerts --rule $RULE -o json | jq -r .id; }
# raises_alert SINCE: writes the ID of an alert after this time to $WORK/alert.
raises_alert() {
  send_alert && sleep 3 &&
    trawlctl alerts --rule $RULE --since "$1" -o json | jq -ers '.[0].id' >"$WORK/alert"
}
has_alert() { alerts | grep -xFf "$WORK/alert"; }
exports_alert() {
  rm -f "$1" "$1".* && trawlctl capture create --for "$(<"$WORK/alert")" --download "$1" &&
    jq -e '.archive and .packetCount > 0' "$1.manifest.json"
}
packets() { tcpdump -ttnxr "$1" 2>/dev/null; }
has_connections() { local found; found=$(connections) && ! grep -vxF "$found" "$WORK/connections"; }
capture_and_download() { start_capture "$1" 3s && download "$1" "$WORK/$1.pcapng"; }
ledger() { trawlctl audit "$@" --config "$WORK/trawl.yaml" --credentials-dir "$S3_CREDENTIALS/auditor"; }
lost_records() { ledger list -o json | sort | comm -23 <(sort "$WORK/ledger") -; }
specs() { kube get networktaps,capturepolicies -o json | jq -cS '.items[] | [.metadata.uid, .spec]'; }
keys() {
  kube get secret trawl-generated-key -o 'jsonpath={.data.private-key\.pem}' | grep . | sha256sum &&
    kube get configmap trawl-config -o 'jsonpath={.data.public-keys}'
}
is_archive_encrypted() { kube get networktaps -o json | jq -e '.items[0].status.targets[0].archive.encrypted'; }
is_open_to_all() { kube auth can-i get services/https:trawl-gateway:https --subresource=proxy --as=stranger || true; }

# call_webhook POD ADDRESS LABEL: a call that does not come from the API server. Appends pod, label, status code and body to
# $WORK/calls. The code is 000 if the pod does not serve.
call_webhook() {
  local answer
  answer=$(curl -s --noproxy '*' -m 20 -w ' %{http_code}' --cacert "$WORK/webhook-ca.crt" --connect-to "::$2:9443" -H 'Content-Type: application/json' \
    -d '{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": {"uid": "no-proof", "dryRun": true}}' \
    "https://$WEBHOOK_HOST/validate-trawl-cloud-v1alpha1-networktap") || true
  echo "$1 $3 ${answer##* } ${answer% *}" >>"$WORK/calls"
}

# operators: name, address and label of each pod. The label is its version, followed by '+mixed' while pods of both exist.
operators() {
  kube get pods -l app.kubernetes.io/name=trawl-operator -o json | jq -r --arg new "$OPERATOR_IMAGE" '
    def version: if .spec.containers[0].image == $new then "new" else "old" end;
    (if .items | map(version) | unique | length > 1 then "+mixed" else "" end) as $mixed
    | .items[] | select(.status.podIP) | "\(.metadata.name) \(.status.podIP) \(version)\($mixed)"'
}

# call_operators: each pod every two seconds, for as long as the admission load runs. A refusal takes eight, so the calls overlap.
call_operators() {
  local pod address label
  while [ -e "$WORK/loading" ]; do
    while read -r pod address label; do call_webhook "$pod" "$address" "$label" & done < <(operators)
    sleep 2
  done
  wait
}
REFUSAL='403 no proof that this call came from the API server'
# have_refused COUNT LABEL-PATTERN: whether at least so many pods with such a label have refused a call.
have_refused() { [ "$(grep -E "^[^ ]+ ($2) $REFUSAL" "$WORK/calls" | cut -d ' ' -f 1 | sort -u | wc -l)" -ge "$1" ]; }

old_installation() {
  write_content
  echo "alert udp any any -> any 9999 (msg:\"LOCAL datagram to the needle port\"; dsize:>0; priority:1; sid:$RULE; rev:1;)" >>"$DATA_DIR/rules/local.rules"
  site_values >"$WORK/values.yaml"
  succeeds "0.4.0 is installed" install_old
  succeeds "its daemon is replaced by the new one" start_new_daemon_in_old_pod
  succeeds "a tap and a policy are created" create_tap_and_policy
  [ "$FAILED" = 0 ] || { kube get pods; exit 1; }
  equal "its gateway is open to all users" "$(is_open_to_all)" yes
  check_feeds "old sensor, new daemon" "$OLD_SENSOR" "$CAPTURED_IMAGE" without-key
  succeeds "the daemon of 0.4.0 returns" replace_daemon "$OLD_CAPTURED"
  succeeds "the policy is ready" kube wait capturepolicy/on-severe-alert --for=condition=Ready --timeout=180s
  check_feeds "old sensor, old daemon" "$OLD_SENSOR" "$OLD_CAPTURED"
}

old_data() {
  succeeds "0.4.0 makes a capture" as_old capture_and_download held
  succeeds "it gets a legal hold" as_old trawlctl capture legal-hold held --reason 'case 17' --until "$(date -u -d '+1 year' +%FT%TZ)"
  succeeds "a search finds what the tap has seen" as_old patiently 15 sends_and_finds
  as_old connections >"$WORK/connections"
  succeeds "and a new alert" as_old patiently 15 raises_alert "$(date -u +%FT%TZ)"
  succeeds "which is exported from the archive" as_old patiently 3 exports_alert "$WORK/flow.before"
  kube get configmap trawl-config -o 'jsonpath={.data.trawl\.yaml}' >"$WORK/trawl.yaml"
  ledger list -o json >"$WORK/ledger"
  check "the ledger has the hold" 'case 17' cat "$WORK/ledger"
  SPECS=$(specs) KEYS=$(keys)
}

rollout() {
  lacks "--reuse-values renders the new chart, without the binding to all users" system:authenticated \
    helm upgrade trawl "$TRAWL_CHART" -n $NAMESPACE --reuse-values --dry-run=server
  kube get validatingwebhookconfiguration trawl-cloud -o 'jsonpath={.webhooks[0].clientConfig.caBundle}' | base64 -d >"$WORK/webhook-ca.crt"
  : >"$WORK/calls"
  succeeds "the new trawlctl starts a capture" start_capture during 120s
  start_admission_load
  call_operators &
  succeeds "the manual's command upgrades the release" upgrade_as_printed
  succeeds "its deployments roll out" wait_for_deployments
  equal "the capture still runs" "$(kube get capturejob during -o 'jsonpath={.status.phase}')" Capturing
  send_packets 1 >/dev/null
  succeeds "the old operators end" patiently 30 runs operator "$OPERATOR_IMAGE"
  succeeds "both new operators refuse calls without proof" patiently 15 have_refused 2 new
  none_refused "no change is refused meanwhile"
  succeeds "both old operators have refused such calls" have_refused 2 'old|old[+]mixed'
  succeeds "one of them beside a new operator" have_refused 1 'old[+]mixed'
  empty "no such call got another answer" matching -vE "^[^ ]+ [^ ]+ (000|$REFUSAL)" "$WORK/calls"

  check_feeds "new sensor, old daemon" "$SENSOR_IMAGE" "$OLD_CAPTURED"
  succeeds "the capture has the packets from before the upgrade" download during "$WORK/during.pcapng"
  succeeds "and from after it" "${TRAWLCTL%/*}/trawl-traffic" verify "$WORK/during.pcapng" --stream 1 --expect 100
  succeeds "the daemon is replaced" replace_daemon "$CAPTURED_IMAGE"
  check_feeds "new sensor, new daemon" "$SENSOR_IMAGE" "$CAPTURED_IMAGE"
}

upgraded_installation() {
  equal "the gateway is not open to all users" "$(is_open_to_all)" no
  equal "the signing key is unchanged" "$(keys)" "$KEYS"
  succeeds "the archive has got a key" patiently 15 is_archive_encrypted
  equal "the tap and the policy are unchanged" "$(specs)" "$SPECS"
  succeeds "the old capture is downloaded, with a valid signature" download held "$WORK/held.after"
  succeeds "it is unchanged" cmp "$WORK"/held.{pcapng,after}
  refuses "its hold prevents deletion" 'is held until' kube delete capturejob held --dry-run=server
  succeeds "and can be lifted" trawlctl capture legal-hold held --lift
  succeeds "a search finds the old connections" patiently 15 has_connections
  succeeds "and the old alert" patiently 15 has_alert
  succeeds "which is exported from the archive" exports_alert "$WORK/flow.after"
  equal "with the same packets" "$(packets "$WORK/flow.after")" "$(packets "$WORK/flow.before")"
  succeeds "a new capture works" capture_and_download after
  succeeds "the ledger is whole" ledger verify
  empty "and has all old records" lost_records
}

load_old_release
OLD_SENSOR=$(old_image SENSOR) OLD_CAPTURED=$(old_image CAPTURED)
old_installation
old_data
rollout
upgraded_installation
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
