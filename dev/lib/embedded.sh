# shellcheck shell=bash
# An embedded appliance in a container, on the mirror port of the office, and what its owner does on a laptop.
# Callers have loaded installation.sh, and set S and PROGRAMS.

for lib in process packages prebuilt vm stand-in images ../../images/{oci,suricata} host links node container office steps blocked; do
  # shellcheck disable=SC1090 # our own libraries
  . "$DEV_DIR/lib/$lib.sh"
done

SENSOR=sensor-1 SENSOR_ADDRESS=198.51.100.5 MIRROR=enp5s0 CABLE=trawl-cable NAMESPACE=trawl-system
# For wait_for. Most conditions here start kubectl, and would otherwise keep a CPU busy.
POLL_SECONDS=1

# prepare_stand_in: what build_system needs.
prepare_stand_in() {
  start_stand_in "$PROGRAMS"
  add_suricata
  add_k3s
  cp "$("$DEV_DIR/tool" victoria-logs)" "$S/programs/"
}

# site_up: the management network, and the office. The mirror interface waits in the former for its container.
site_up() {
  lan_up
  ip link add $CABLE type veth peer name $MIRROR netns "$LAN"
  quiet_link '' $CABLE
  no_offloads '' $CABLE; no_offloads on_laptop $MIRROR
  office_up $CABLE
  office_mirror $CABLE
}

# site_down CONTAINER...
site_down() {
  local name
  for name; do (power_off "$name"); done
  stop_process sender-tcpdump
  [ -z "${S3_ENDPOINT:-}" ] || "$DEV_DIR/s3" down --name embedded
  office_down $CABLE
  ip link delete $CABLE 2>/dev/null || true
  lan_down
}

refuse_second_site() {
  [ ! -e /run/netns/"$LAN" ] && [ ! -e "/run/netns/$(office_ns switch)" ] || die "the office or the network $LAN of another demo or test is open"
}

# sensor_configuration [JQ-FILTER]: prints trawl.json.
sensor_configuration() {
  jq --rawfile key "$S/laptop/key.pub" ".sshKeys = [\$key | rtrimstr(\"\\n\")] | ${1:-.}" <<JSON
{
  "name": "$SENSOR",
  "management": {"interface": "enp1s0", "address": "$SENSOR_ADDRESS/24", "gateway": "$LAPTOP"},
  "tap": {"interface": "$MIRROR", "homeNetworks": ["192.0.2.0/24"], "maxSilence": "24h"},
  "policy": {"duration": "3s", "maxCapturesPerHour": 100},
  "archive": {"keepFree": "1Gi"},
  "rules": {"source": "file"},
  "retention": "7d"
}
JSON
}

# kube ARGUMENT...: on the sensor itself, so that it needs no management link.
kube() { in_container $SENSOR k3s kubectl --namespace $NAMESPACE --request-timeout 20s "$@"; }
trawlctl() { on_laptop "$PROGRAMS/trawlctl" "$@"; }
laptop_kubectl() { on_laptop "$S/programs/kubectl" "$@"; }

# add_rules CONTAINER <RULES
add_rules() { in_container "$1" trawl-appliance rules -; }

# add_tap NODE: the tap `mirror` with Suricata alone, and the policy `alerts`. Fails until the webhooks answer.
add_tap() {
  sed -e "s/talos-sensor-01/$1/; s/name: north-south-mirror/name: mirror/; s/cpu: 250m/cpu: 100m/; /^    zeek:/,\$d" \
    -e '/^spec:/a\  maxSilence: 24h' "$DEV_DIR/../deploy/samples/networktap-mirror.yaml" | kube apply -f - &&
    sed 's/around-severe-alerts/alerts/; s/office-mirror/mirror/' "$DEV_DIR/analyzers/policy.yaml" | kube apply -f -
}

# is_detecting SINCE: whether the tap has had a packet since this time, and policy and gateway are ready. The status
# from before a power cut says the same, so the pods must have started since then.
is_detecting() {
  kube get pods,networktaps,capturepolicies -o json | jq -e --argjson since "$1" '
    def is_new: . != null and (sub("[.][0-9]+"; "") | fromdate) >= $since;
    def has($type): any(.status.conditions[]?; .type == $type and .status == "True");
    .items | (map(select(.kind == "Pod" and .metadata.ownerReferences[0].kind != "Job")) | length >= 4
        and all(has("Ready") and all(.status.containerStatuses[]; .state.running.startedAt | is_new)))
      and any(.kind == "NetworkTap" and .status.observedGeneration == .metadata.generation
        and .status.phase == "Active" and (.status.lastPacketTime | is_new))
      and (map(select(.kind == "CapturePolicy")) | length > 0 and all(has("Ready") or .status.phase == "RateLimited"))'
}

# connect_laptop: types the command that the status shows.
connect_laptop() {
  local command
  command=$({ in_container $SENSOR trawl-appliance status || true; } | grep -o 'trawlctl connect .*') || die "the status has no command to connect"
  echo "  \$ $command"
  # shellcheck disable=SC2086 # its words
  $command
}

# download JOB FILE: through port 30443. trawlctl verifies hash and signature.
download() { trawlctl capture download "$1" -o "$2"; }

# start_bucket: an S3 server on the laptop. Sets STORE to the field of trawl.json.
start_bucket() {
  nsenter --net=/run/netns/"$LAN" "$DEV_DIR/s3" up --name embedded --listen "$LAPTOP"
  export_settings "$DEV_DIR/s3" env --name embedded
  STORE=$(jq -n --rawfile caPem "$S3_CA" --arg id "$(<"$S3_CREDENTIALS/admin/access-key-id")" --arg key "$(<"$S3_CREDENTIALS/admin/secret-access-key")" \
    '{s3: {endpoint: env.S3_ENDPOINT, bucket: env.S3_BUCKET, region: env.S3_REGION, $caPem}, accessKeyId: $id, secretAccessKey: $key}')
}

last_capture() { kube get capturepolicy/alerts -o 'jsonpath={.status.lastCaptureRef.name}'; }
has_capture_after() { local job; job=$(last_capture) && [ -n "$job" ] && [ "$job" != "$1" ]; }
is_completed() { [ "$(kube get "capturejob/$1" -o 'jsonpath={.status.phase}')" = Completed ]; }

# wait_for_capture PREVIOUS: sets JOB to the next capture of the policy, once it has completed.
wait_for_capture() {
  wait_for 60 "a CaptureJob of the policy" $SENSOR has_capture_after "$1"
  JOB=$(last_capture)
  wait_for 120 "$JOB is Completed" $SENSOR is_completed "$JOB"
}

# start_probe NAMESPACE: a pod with busybox, which has none of the labels that the NetworkPolicies of Trawl name.
start_probe() {
  kube apply --namespace "$1" -f - >/dev/null <<YAML
{apiVersion: v1, kind: Pod, metadata: {name: probe}, spec: {
  terminationGracePeriodSeconds: 0,
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}},
  containers: [{name: probe, image: "$PAUSE_IMAGE",
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}}]}}
YAML
  wait_for 120 "a pod in the namespace $1" $SENSOR in_probe "$1" true
}
# in_probe NAMESPACE COMMAND...
in_probe() { kube exec --namespace "$1" probe -- busybox "${@:2}"; }
stop_probe() { kube delete --namespace "$1" pod probe >/dev/null; }

# check_pod_network: the cluster DNS has the name of the audit sink, and a NetworkPolicy keeps other pods from it.
check_pod_network() {
  local address aliases
  aliases=$(kube get pods -o 'jsonpath={..hostAliases}')
  [ -z "$aliases" ] || die "a pod of Trawl has a host alias"
  address=$(kube get service trawl-audit -o 'jsonpath={.spec.clusterIP}')
  start_probe default
  in_probe default nslookup -type=a trawl-audit.$NAMESPACE.svc.cluster.local | grep -qx "Address: $address" ||
    die "the cluster DNS does not give $address for trawl-audit"
  echo "  CoreDNS gives $address for trawl-audit.$NAMESPACE.svc"
  can_connect trawl-gateway || die "a pod cannot connect to the gateway, which admits every client"
  echo "  a pod of the namespace default connects to the gateway"
  is_blocked can_connect trawl-audit || die "no NetworkPolicy keeps a pod from the audit sink"
  echo "  and is refused by the audit sink, which admits only the gateway and trawl-mirror"
  is_blocked can_connect trawl-search || die "no NetworkPolicy keeps a pod from the search engine"
  echo "  and by the search engine, which admits only the gateway and the worker"
  stop_probe default
}
can_connect() { in_probe default nc -w 5 "$1.$NAMESPACE.svc" "$(kube get service "$1" -o 'jsonpath={.spec.ports[0].port}')" -e /usr/bin/busybox true; }

# explain_container NAME: what its status, its units and its pods say.
explain_container() (
  set +e
  alive "$1" || return 0
  in_container "$1" trawl-appliance status
  in_container "$1" systemctl --failed --no-legend
  in_container "$1" journalctl --boot --no-pager --lines 12 --unit 'trawl-*' --unit k3s | cut -c1-300
  [ "$1" != $SENSOR ] || kube get pods,networktaps,capturepolicies,capturejobs --all-namespaces -o wide
  return 0
) >&2
