#!/usr/bin/env bash
# A release in another namespace than trawl-system: Helm installs it, operators fail, and it comes back from disasters as
# docs/operate/backup.md says. 'dev/test operations' starts cluster and store, and loads the images.
set -euo pipefail
PROGRAM=operations
for lib in ../lib/common ../lib/prebuilt ../lib/overlay ../lib/analyst ../lib/operations checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
need_helm

NAMESPACE=sensors WORK=$(mktemp -d) SECOND=${NODE_NAME#node-}-2
trap 'rm -rf "$WORK"' EXIT
# shellcheck source=/dev/null
. "$TRAWL_IMAGES/images.env"

install_chart() { helm upgrade --install trawl "$WORK"/release/trawl-*.tgz -n $NAMESPACE --create-namespace -f "$WORK/values.yaml" && wait_for_rollout; }
stored() { find "$TRAWL_STORE_ROOT/captures/$NAMESPACE" -name capture.pcapng | wc -l; }
ready_operators() { kube get endpointslices -l kubernetes.io/service-name=trawl-webhook -o json | jq '[.items[].endpoints[] | select(.conditions.ready)] | length'; }
has_operators() { [ "$(ready_operators)" = "$1" ]; }
has_no_pods() { local pods; pods=$(kube get pods -o name) && [ -z "$pods" ]; }
restart_operators() { kube rollout restart deployment/trawl-operator && wait_for_rollout && sleep 8; }
ledger() { trawlctl audit "$@" --config "$WORK/trawl.yaml" --credentials-dir "$S3_CREDENTIALS/auditor"; }
adopt() { trawlctl capture adopt --config "$WORK/trawl.yaml" --credentials-dir "$S3_CREDENTIALS/gateway"; }
restore() { trawlctl restore "$@" --credentials-dir "$S3_CREDENTIALS/gateway" --ledger-credentials-dir "$S3_CREDENTIALS/auditor"; }
hold() { trawlctl capture legal-hold "$1" --reason 'case 17' --until "$(date -u -d '+1 year' +%FT%TZ)"; }
held() { kube get capturejobs -o json | jq -r '[.items[].metadata | select(.annotations["trawl.cloud/legal-hold"]).name] | join(" ")'; }
requester() { kube get capturejob "$1" -o 'jsonpath={.metadata.annotations.trawl\.cloud/requester}'; }

installation() {
  "$DEV_DIR/release" --out "$WORK/release" --images "$TRAWL_IMAGES"
  succeeds "the release has its checksums" env -C "$WORK/release" sha256sum --check SHA256SUMS
  lacks "install.yaml names every image by digest" 'image: [^@]*$' cat "$WORK/release/install.yaml"
  write_content
  write_values >"$WORK/values.yaml"
  echo 'archive: {keepFree: 256Mi}' >>"$WORK/values.yaml"
  check "the chart has the optional components" 'resourceNames:.*- lab-switch.*TRAWL_DISK_HISTORY_KEY.*kind: PrometheusRule' sh -c "helm template '$WORK'/release/trawl-*.tgz -f '$WORK/values.yaml' \
    --set monitoring.enabled=true,diskHistory.encrypted=true,hubble.enabled=true,store.webIdentity=true,network.switches={default},portMirror.secrets={lab-switch} | tr -d '\n'"
  check "the chart sizes the history" '=65532 *- --history=auto *- --history-time=30s.*memory: 2Gi.*memory: 576Mi' sh -c "helm template '$WORK'/release/trawl-*.tgz -f '$WORK/values.yaml' \
    --set history.time=30s,history.memoryLimit=2Gi | tr -d '\n'"
  refuses "the chart refuses a history beyond the memory limit" 'set history.memoryLimit to 2176Mi' \
    helm template "$WORK"/release/trawl-*.tgz -f "$WORK/values.yaml" --set history.size=1Gi
  succeeds "one command installs it" install_chart
  kube get configmap trawl-config -o 'jsonpath={.data.trawl\.yaml}' >"$WORK/trawl.yaml"
  refuses "the pod policy holds there" "ValidatingAdmissionPolicy 'trawl-pods'" kube run root --image=localhost/x --privileged --dry-run=server \
    --overrides='{"spec": {"serviceAccountName": "trawl-gateway"}}'
  succeeds "a tap works" create_tap
  # The link of this test is silent for minutes.
  kube patch networktap/mirror --type merge --patch '{"spec": {"maxSilence": "24h"}}'
  succeeds "with a history on disk" kube wait networktap/mirror --for='jsonpath={.status.targets[0].diskHistory.limitBytes}=134217728' --timeout=90s
  sed -e "s/trawl-system/$NAMESPACE/" -e s/north-south-mirror/mirror/ "$DEV_DIR/../deploy/samples/capturepolicy-suricata.yaml" | kube apply -f -
}

change_by_trawlctl() {
  for _ in 1 2 3 4 5; do trawlctl policy disarm on-severe-alert && trawlctl policy arm on-severe-alert || return; done
}

# lose_operator LAW SECONDS COMMAND...: after so many seconds at most, no change is refused any more.
lose_operator() {
  local start
  eventually 60 has_operators 2
  start_admission_load
  start=$(now_ms)
  "${@:3}"
  change_by_trawlctl >"$WORK/changes" 2>&1 &
  local changes=$!
  until has_operators 1 || [ $(($(now_ms) - start)) -gt $(($2 * 1000)) ]; do sleep 0.5; done
  local removed; removed=$(($(now_ms) + 500))
  echo "     it left the Service after $(seconds_since "$start")"
  sleep 15
  if wait $changes; then pass "trawlctl is not refused meanwhile ($(grep -c retrying "$WORK/changes") of 10 changes retried)"; else fail "trawlctl is not refused meanwhile" "$(<"$WORK/changes")"; fi
  none_refused "$1" $removed
}

publish_not_ready() { kube patch service trawl-webhook -p "{\"spec\": {\"publishNotReadyAddresses\": $1}}"; }

availability() {
  local pod frozen node=("$DEV_DIR/cluster" --name "$SECOND")
  publish_not_ready true
  start_admission_load
  restart_operators >/dev/null
  stop_admission_load
  succeeds "a Service with replicas that are not ready makes a restart refuse changes" grep -qv ' 200$' "$WORK/load"
  publish_not_ready false
  start_admission_load
  succeeds "both operators are replaced" restart_operators
  none_refused "a rolling restart refuses no change"

  pod=$(kube get pods -l app.kubernetes.io/name=trawl-operator -o 'jsonpath={.items[0].metadata.name}')
  frozen=$(pgrep -x trawl-operator | while read -r pid; do ! grep -qzx "HOSTNAME=$pod" "/proc/$pid/environ" || echo "$pid"; done)
  lose_operator "a frozen operator gets no change once its probe has failed" 12 kill -STOP "$frozen"
  kill -CONT "$frozen"

  "${node[@]}" join "${NODE_NAME#node-}"
  "${node[@]}" load "$TRAWL_IMAGES"/{captured,operator}.tar >/dev/null
  kube delete "$(kube get pods -l app.kubernetes.io/name=trawl-operator -o name | head -n 1)"
  wait_for_rollout >/dev/null
  check "one operator runs on the second node" trawl-operator kube get pods --field-selector "spec.nodeName=node-$SECOND"
  lose_operator "the operator of a lost node gets no change once the node is not Ready" 70 "${node[@]}" down
  kube delete node "node-$SECOND"
  kube delete pods --force --field-selector "spec.nodeName=node-$SECOND" 2>/dev/null
}

capture_and_download() { start_capture "$1" 3s && download "$1" "$WORK/$1"; }

# expire_soon SECRET PREFIX NAME [DNS_NAME...]: replaces a certificate that the operator has issued.
expire_soon() {
  local dir=$WORK/expiring usage=clientAuth names=''
  [ $# = 3 ] || { usage=serverAuth; names=$(printf 'DNS:%s,' "${@:4}"); }
  mkdir -p "$dir"
  openssl_expiring req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$3 authority" -keyout "$dir/ca.key" -out "$dir/ca.crt"
  write_expiring "$dir" "$dir/ca.crt" "$dir/ca.key" "$3" $usage "${names%,}"
  patch_secret "$1" "$2" "$dir"/{ca.crt,tls.crt,tls.key}
}

# openssl_expiring ARGUMENT...: makes a certificate that expires at $EXPIRY.
openssl_expiring() { FAKETIME=-$((86400 - EXPIRY + $(date +%s))) LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketime.so.1) openssl "$@" -days 1 2>/dev/null; }

# write_expiring DIR CA_CERT CA_KEY NAME USAGE NAMES
write_expiring() {
  openssl_expiring req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$4" -CA "$2" -CAkey "$3" -keyout "$1/tls.key" -out "$1/tls.crt" \
    -addext basicConstraints=critical,CA:FALSE -addext "extendedKeyUsage=$5" ${6:+-addext "subjectAltName=$6"}
}

# patch_secret SECRET PREFIX FILE...
patch_secret() {
  local file data=''
  for file in "${@:3}"; do data+="\"$2${file##*/}\": \"$(base64 -w0 "$file")\","; done
  kube patch secret "$1" -p "{\"data\": {${data%,}}}"
}

restart() { kube rollout restart "$@" && wait_for_rollout; }
# From inside the pods: the network policy admits only sensors.
worker_is_trusted() {
  local pid
  kube get configmap trawl-worker -o 'jsonpath={.data.ca\.crt}' >"$WORK/worker-ca.crt"
  for pid in $(pgrep -x trawl-worker); do
    ! nsenter -n -t "$pid" openssl s_client -connect 127.0.0.1:8443 -verify_return_error -verify_hostname trawl-worker -CAfile "$WORK/worker-ca.crt" </dev/null || return 0
  done
  return 1
}
pod_restarts() {
  kube get pods -l 'app.kubernetes.io/name in (trawl-operator,trawl-gateway,trawl-worker)' -o json |
    jq -c '[.items[] | select(.metadata.deletionTimestamp | not) | [.metadata.name, .status.containerStatuses[].restartCount]]'
}

certificates_expire() {
  local service=trawl-audit.$NAMESPACE.svc pods downloads=0 failed=0
  # Three minutes for a new authority to spread, one until the operator looks, and 90 s for the kubelet.
  EXPIRY=$(($(date +%s) + 360))
  expire_soon trawl-webhook-tls '' trawl-webhook "trawl-webhook.$NAMESPACE.svc"{,.cluster.local}
  expire_soon trawl-audit-tls '' trawl-audit "$service"{,.cluster.local}
  expire_soon trawl-audit-tls gateway- trawl-gateway
  expire_soon trawl-worker-tls '' trawl-worker trawl-worker
  write_expiring "$WORK/expiring" "$CA_CERT" "$CA_KEY" trawl-gateway serverAuth "IP:$(cluster_ip trawl-gateway)"
  patch_secret trawl-gateway-tls '' "$WORK"/expiring/tls.{crt,key}
  sleep 5
  succeeds "every program gets a certificate that expires in six minutes" restart deployment/trawl-{gateway,worker}
  succeeds "a capture is downloaded with them" capture_and_download expiry
  # The gateway's is renewed by its owner.
  patch_secret trawl-gateway-tls '' "$WORK"/tls.{crt,key}
  pods=$(pod_restarts)
  start_admission_load
  while [ "$(date +%s)" -lt $((EXPIRY + 20)) ]; do
    rm -f "$WORK"/expiry{,.manifest.json}
    download expiry "$WORK/expiry" >"$WORK/download.log" 2>&1 || { failed=$((failed + 1)); tail -n 2 "$WORK/download.log"; }
    downloads=$((downloads + 1))
    sleep 2
  done
  none_refused "certificates that expire refuse no change"
  equal "and none of $downloads downloads" $failed 0
  succeeds "the worker serves a valid one" worker_is_trusted
  equal "no program was restarted for it" "$(pod_restarts)" "$pods"
  restart deployment/trawl-worker >/dev/null
  succeeds "sensors trust the worker's new one" is_connected_since_restart
  trawlctl capture delete expiry --yes --wait
}

# The status may be that of the former worker for a moment.
is_connected_since_restart() { sleep 20 && kube wait capturepolicy/on-severe-alert --for=condition=SourceConnected --timeout=60s; }

# same_as_before SUFFIX NAME...
same_as_before() {
  local name
  for name in "${@:2}"; do download "$name" "$WORK/$name.$1" && cmp "$WORK/$name" "$WORK/$name.$1" || return; done
}

namespace_deleted() {
  local name records
  for name in saved held; do succeeds "the capture '$name' is downloaded" capture_and_download $name; done
  succeeds "one is held" hold saved
  kube create configmap site-rules --from-literal='site.rules=alert udp any any -> any 9 (msg:"site"; sid:1000900;)'
  kube patch networktap mirror --type=merge -p '{"spec": {"analyzers": {"suricata": {"configMap": {"name": "site-rules"}}}}}'
  succeeds "one command makes a backup" trawlctl backup "$WORK/backup.json"
  # The change of the tap replaces its pod.
  sleep 5
  kube rollout status "$(kube get deployments,daemonsets -l trawl.cloud/tap-uid -o name)" --timeout=180s
  kube wait networktap/mirror --for=condition=WorkloadReady --timeout=180s
  succeeds "one more capture is made after the backup" capture_and_download unsaved
  for name in held unsaved; do hold $name; done
  trawlctl capture legal-hold saved --lift
  records=$(ledger list -o json | wc -l)

  kube delete namespace $NAMESPACE --wait=false
  eventually 120 has_no_pods
  equal "a deleted namespace deletes no stored capture" "$(stored)" 3
  succeeds "the remaining objects are saved" trawlctl backup "$WORK/left.json"
  kube delete mutatingwebhookconfiguration,validatingwebhookconfiguration trawl-cloud
  kube get capturejobs,portmirrors -o name | xargs -r -n1 "$TRAWL_KUBECTL" -n $NAMESPACE patch --type=merge -p '{"metadata":{"finalizers":null}}'
  succeeds "the namespace ends" kube wait namespace/$NAMESPACE --for=delete --timeout=180s

  succeeds "Trawl is installed again" install_chart
  check "a backup alone does not know the holds" 'HOLDS ARE UNKNOWN for 2' trawlctl restore "$WORK/backup.json" --dry-run
  check "the remaining objects do" '/unsaved created, held until' trawlctl restore "$WORK"/{backup,left}.json --dry-run
  # Without left.json, as after the loss of the whole cluster.
  succeeds "one command restores the backup" restore "$WORK/backup.json"
  equal "with the holds that the ledger knows" "$(held)" "held unsaved"
  check "and the site's rules" sid:1000900 kube get configmap site-rules -o yaml
  succeeds "the tap works again" kube wait networktap/mirror --for=condition=WorkloadReady --timeout=180s
  check "a second restore changes nothing" '^0 objects were' restore "$WORK"/{backup,left}.json
  succeeds "the restored analyst downloads every capture as it was" same_as_before restored saved held unsaved
  equal "they keep their requester" "$(requester saved) $(requester unsaved)" "admin admin"
  refuses "the legal hold holds" 'held until' kube delete capturejob held
  empty "none runs again" kube get jobs -o name
  succeeds "the ledger is whole" ledger verify
  succeeds "and continues" test "$(ledger list -o json | wc -l)" -gt "$records"
}

definition_deleted() {
  succeeds "the operator lets the definition of CaptureJobs go" kube delete crd capturejobs.trawl.cloud --timeout=120s
  equal "and deletes no stored capture" "$(stored)" 3
  succeeds "the chart brings it back" install_chart
  eventually 30 adopt
  succeeds "the captures are adopted" same_as_before adopted saved unsaved
  succeeds "a restore without a backup completes them" restore
  equal "with their holds" "$(held)" "held unsaved"
  trawlctl capture legal-hold unsaved --lift
  succeeds "an adopted capture is deleted with its job" trawlctl capture delete unsaved --yes --wait
  equal "and no other" "$(stored)" 2
  helm uninstall trawl -n $NAMESPACE
  equal "removing the release keeps the records" "$(kube get capturejobs -o name | wc -l)" 2
}

installation
certificates_expire
availability
namespace_deleted
definition_deleted
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
