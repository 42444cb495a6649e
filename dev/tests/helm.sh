#!/usr/bin/env bash
# The commands of docs/install/install.md as they are printed, from the Helm command to a verified download, and a search. The arguments
# name the functions of further checks, one of which runs the commands of docs/operate/troubleshooting.md. 'dev/test helm' starts a
# cluster with DNS, loads the images and makes the chart.
set -euo pipefail
PROGRAM=helm
for lib in ../lib/common ../lib/prebuilt ../lib/overlay ../lib/analyst ../lib/operations checks helm-pods; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
need_helm

NAMESPACE=trawl-system TAP=north-south-mirror REGISTRY=registry.invalid/sensors WORK=$(mktemp -d)
POLICY=on-severe-alert HOME_RULE=1000099
trap 'rm -rf "$WORK"' EXIT
# shellcheck source=/dev/null
. "$TRAWL_IMAGES/images.env"
mkdir "$WORK/bin"
ln -s "$TRAWL_KUBECTL" "$WORK/bin/kubectl"
ln -s "$TRAWLCTL" "$WORK/bin/trawlctl"
PATH=$WORK/bin:$PATH
cd "$WORK"

# as_printed HEADING [NUMBER]: runs the first, or another, block of commands below this heading of the manual.
as_printed() {
  awk -v heading="## $1" -v wanted="${2:-1}" '/^## / { here = $0 == heading } here && /^```/ { inside = $0 == "```sh" && ++block == wanted; next } inside' \
    "$DEV_DIR/../docs/install/install.md" | sed -e "s|\bNODE\b|$NODE_NAME|" -e "s|\bCHART\b|$TRAWL_CHART --set images.registry=$REGISTRY|" >"$WORK/commands"
  [ -s "$WORK/commands" ] && bash -e "$WORK/commands"
}

# step_as_printed HEADING WORDS: runs the first command with these words among the numbered steps below this heading.
step_as_printed() {
  awk -F '`' -v heading="## $1" -v words="$2" '/^## / { here = $0 == heading }
    here && /^[0-9]+\. / { for (i = 2; i < NF; i += 2) if (index($i, words)) { print $i; exit } }' "$DEV_DIR/../docs/install/install.md" >"$WORK/commands"
  [ -s "$WORK/commands" ] && bash -e "$WORK/commands"
}

# The node has no registry, so it gets the images under the names that it would pull.
name_images() {
  local image tag=(ctr -a "$CONTAINERD_SOCKET" -n k8s.io images tag --force)
  for image in "$CAPTURED_IMAGE" "$OPERATOR_IMAGE" "$GATEWAY_IMAGE" "$WORKER_IMAGE" "$RUNNER_IMAGE" "$REPORTER_IMAGE" "$SENSOR_IMAGE"; do
    "${tag[@]}" "$image" "$REGISTRY/${image##*/}"
  done
  "${tag[@]}" "$SURICATA_IMAGE" "$(default_image suricata)"
  "${tag[@]}" "$ZEEK_IMAGE" "$(default_image zeek)"
  "${tag[@]}" "$SEARCH_IMAGE" "$(default_image search)"
}
default_image() { helm show values "$TRAWL_CHART" | sed -n -e "s|^ *$1: {image: \"\(.*\)\"}.*|\1|p" -e "/^$1:/,/^$/s|^  image: ||p"; }

upgrade() { helm upgrade trawl "$TRAWL_CHART" -n $NAMESPACE --reset-then-reuse-values "$@" && wait_for_rollout; }
public_keys() { as_printed 'The signing key'; }
archive_key_hash() { kube get secret trawl-archive-key -o 'jsonpath={.data.key}' | grep . | sha256sum; }
daemon_has_key() {
  local uid
  uid=$(kube get pods -l app.kubernetes.io/name=trawl-captured -o 'jsonpath={.items[0].metadata.uid}')
  nsenter --mount --target "$(cut -d ' ' -f 1 "$STATE_DIR/pids/node-init")" \
    test -s "/var/lib/kubelet/pods/$uid/volumes/kubernetes.io~secret/archive-key/key"
}
gateway_authority() { kube get configmap trawl-gateway -o 'jsonpath={.data.issued-ca\.crt}'; }
first_job() { jq -r .job.name first.pcapng.manifest.json; }
downloads_again() { rm -f again.pcapng*; trawlctl capture download "$(first_job)" -o again.pcapng && cmp first.pcapng again.pcapng; }
# The Service takes a moment to follow a pod that was replaced.
still_downloads() { eventually 10 downloads_again || downloads_again; }
ledger_has() { "${TRAWLCTL%/*}/trawl-operator" audit verify --print "$DATA_DIR/audit/ledger.jsonl" | grep -F "$1" | grep -cF artifact.download; }

first_capture() {
  local sender status=0
  render_tap | sed '/^spec:/a\  maxSilence: 24h' >tap.yaml
  (until kube wait capturejob --all --for=condition=CaptureStarted --timeout=5s 2>/dev/null; do [ ! -e ended ] || exit 1; sleep 0.5; done; send_packets 0) &
  sender=$!
  as_printed 'The first capture' || status=$?
  touch ended
  wait $sender && return $status
}

installation() {
  name_images >/dev/null
  succeeds "the Helm command installs Trawl" as_printed Install
  succeeds "the operator generates the archive key" eventually 90 archive_key_hash
  kube rollout status daemonset/trawl-captured --timeout=90s >/dev/null || true
  # By itself, a kubelet refreshes a volume after a minute or more.
  succeeds "and the capture daemon has it within seconds" patiently 5 daemon_has_key
  succeeds "the next commands download a capture" first_capture
  [ "$FAILED" = 0 ] || { kube get pods; trawlctl doctor; exit 1; }
  succeeds "it has the packets" "${TRAWLCTL%/*}/trawl-traffic" verify first.pcapng --stream 0 --expect 100
  succeeds "the published key has signed it" trawlctl capture verify first.pcapng --manifest first.pcapng.manifest.json --manifest-key "$(public_keys)"
  check "both analyzers run from the default images" "$(default_image suricata) $(default_image zeek)" \
    kube get pods -l app.kubernetes.io/name=trawl-tap -o 'jsonpath={.items[0].spec.containers[*].image}'
  check "without its rules the tap is not called healthy" Degraded kube get networktap $TAP

  succeeds "a role is bound" as_printed Users
  succeeds "its user downloads with a client certificate" download_as alice
  succeeds "and the ledger names her" ledger_has '"alice"'
  refuses "a user without the role gets nothing" 'for the role trawl-analyst' download_as mallory
}

# download_as USER
download_as() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj "/CN=$1" -CA "$CA_CERT" -CAkey "$CA_KEY" \
    -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth -keyout "$1.key" -out "$1.crt" 2>/dev/null
  kube config view --raw --minify --flatten -o json |
    jq --arg file "$WORK/$1" '.users[0].user = {"client-certificate": ($file + ".crt"), "client-key": ($file + ".key")}' >"$1.kubeconfig"
  KUBECONFIG=$WORK/$1.kubeconfig downloads_again
}

search_password() { kube get secret trawl-search -o 'jsonpath={.data.password}'; }
has_connection() { connections | grep -x "$1"; }

search() {
  local capacity
  check "without the engine a search says so" 'no search engine' trawlctl search
  # The default leaves more free than the disk of a test may have.
  succeeds "the search engine is turned on" upgrade --set search.enabled=true,search.keepFree=256Mi
  succeeds "and starts" kube rollout status deployment/trawl-search --timeout=180s
  succeeds "a search finds what the tap has seen" patiently 15 sends_and_finds
  capacity=$(kube get node "$NODE_NAME" -o 'jsonpath={.status.capacity.ephemeral-storage}' | numfmt --from=auto)
  check "by default the engine leaves a sixth of the node's disk" "less than $((capacity / 6 / 1048576)) MiB" \
    helm upgrade trawl "$TRAWL_CHART" -n $NAMESPACE --dry-run=server --set search.enabled=true
}

upgrades() {
  local keys authority password connection
  keys=$(public_keys) authority=$(gateway_authority) password=$(search_password) connection=$(connections | sed -n 1p) || true
  succeeds "the upgrade command runs" upgrade_as_printed
  write_content
  head -c 32 /dev/urandom | kube create secret generic archive-key --from-file=key=/dev/stdin >/dev/null
  echo "alert udp \$HOME_NET any -> any 9999 (msg:\"LOCAL datagram from home\"; dsize:>0; priority:2; sid:$HOME_RULE; rev:1;)" >>"$DATA_DIR/rules/local.rules"
  succeeds "an upgrade with local rules replaces operator, gateway and search engine" upgrade --set search.retention=7d \
    --set archive.keySecret=archive-key,archive.keepFree=256Mi \
    --set config.sensor.stateDirectory=/var/lib/trawl/sensor,config.analyzers.suricata.upstream.directory.path=/var/lib/trawl/rules
  equal "the signing key stays" "$(public_keys)" "$keys"
  equal "so does the gateway's authority" "$(gateway_authority)" "$authority"
  succeeds "and the ledger" ledger_has '"alice"'
  succeeds "and the capture" still_downloads
  succeeds "the new engine starts" kube rollout status deployment/trawl-search --timeout=180s
  equal "with the same password" "$(search_password)" "$password"
  succeeds "and the observations from before" patiently 15 has_connection "$connection"
  succeeds "the tap becomes Active" kube wait networktap/$TAP --for='jsonpath={.status.phase}=Active' --timeout=180s
  succeeds "doctor finds nothing wrong" trawlctl doctor

  check "an upgrade that would drop the generated key is refused" "add the generated key ${keys//+/.}" \
    upgrade --set "signing.publicKeys={$(write_signing_key "$WORK")}"
  check "so is one that would leave the captures behind" 'would be left behind' upgrade --set dataDirectory=/var/lib/trawl-2
}

# alerts: the ids of those of HOME_RULE. The sender, 198.18.0.1, is in none of the default home networks.
alerts() { trawlctl alerts --rule $HOME_RULE -o json | jq -r .id | grep .; }
sends_and_alerts() {
  "${TRAWLCTL%/*}/trawl-traffic" send -i "$MIRROR_PEER" --sender packet --qdisc --count 4 --match 1/2 --rate 400 && alerts
}
# with_traffic COMMAND...
with_traffic() {
  local sender status=0
  touch sending
  while [ -e sending ]; do send_packets 1 >/dev/null; done &
  sender=$!
  "$@" || status=$?
  rm sending
  wait $sender && return $status
}

# After 'upgrades', which gives the tap its rules.
policy_and_troubleshooting() {
  sed -i 's|# \(homeNetworks: \[\)|\1198.18.0.0/15, |' tap.yaml
  succeeds "the home networks are set" step_as_printed 'Set the home networks' 'kubectl apply'
  succeeds "a rule about them fires" patiently 30 sends_and_alerts
  succeeds "the tap is described" step_as_printed 'Set the home networks' 'tap describe'

  empty "installation and upgrades have archived nothing" ls -A "$DATA_DIR/archive"
  cp "$DEV_DIR/../deploy/samples/capturepolicy-suricata.yaml" policy.yaml
  cp "$DEV_DIR/../deploy/samples/capturepolicy-low-severity.yaml" .
  succeeds "the policy for low severities is applied" step_as_printed 'Apply a policy' 'apply -f capturepolicy-low'
  succeeds "the sample policy is applied" step_as_printed 'Apply a policy' 'kubectl apply'
  succeeds "and becomes ready" kube wait capturepolicy/$POLICY --for=condition=Ready --timeout=90s
  succeeds "its drill passes" with_traffic step_as_printed 'Apply a policy' 'policy drill'
  succeeds "an alert of low severity is archived, and encrypted" patiently 30 sends_and_archives

  troubleshooting
  archive_outlives_the_engine
  succeeds "the policy and its captures are deleted" delete_policy
}

# An alert from the archive names no version of Suricata.
archived_alerts() { trawlctl alerts --rule $HOME_RULE -o json | jq -r 'select(.source.version == null) | .id' | grep .; }
describes() { trawlctl tap describe $TAP | grep "$1"; }
# Without the engine, captures would leave just the archive's guaranteed room, because its keepFree and its file 'reserved' are equal.
engine_has_room() {
  kube exec daemonset/trawl-captured -c captured -- /usr/bin/trawl-captured status |
    jq -e '.attachments[0].archive | debug | .captureReserve.keepFreeBytes > ([.budgetBytes / 2, 10 * pow(2; 30)] | min) + pow(2; 24)'
}
archive_outlives_the_engine() {
  succeeds "the tap says how far the engine reaches" patiently 60 describes 'the engine reaches .* back, and holds'
  succeeds "captures leave the engine room to grow" patiently 30 engine_has_room
  succeeds "doctor says the same of the captures" doctor_says 'the store reaches .* back, and holds'
  kube scale deployment trawl-search --replicas=0 >/dev/null
  kube wait pods -l app.kubernetes.io/name=trawl-search --for=delete --timeout=60s >/dev/null || true
  succeeds "doctor names an engine that does not run" doctor_says 'no pod of trawl-search is ready'
  find "$DATA_DIR/search" -mindepth 1 -delete
  kube scale deployment trawl-search --replicas=1 >/dev/null
  succeeds "an engine without the alerts starts" kube rollout status deployment/trawl-search --timeout=180s
  succeeds "the archive still lists them" patiently 15 archived_alerts
  succeeds "and one is exported by its ID" trawlctl capture create --for "$(archived_alerts | sed -n 1p)" --download archived.pcapng
  succeeds "with packets from the archive" jq -e '.archive and .packetCount > 0' archived.pcapng.manifest.json
}

# On a node with two CPUs, the most captures that the sample policy starts must leave the engine its place.
ten_captures() {
  local engine=(kube get pods -l app.kubernetes.io/name=trawl-search -o name) before number
  before=$("${engine[@]}")
  for number in {1..10}; do trawlctl capture create "many-$number" --tap $TAP --duration 10m --filter 'port 1' >/dev/null; done
  succeeds "ten captures run at once" kube wait capturejob/many-{1..10} --for=condition=CaptureStarted --timeout=120s
  equal "and have not preempted the search engine" "$("${engine[@]}")" "$before"
  kube delete capturejob/many-{1..10} --timeout=120s >/dev/null
}

sends_and_archives() { sends_and_alerts && kube get networktap $TAP -o json | jq -e '.status.targets[0].archive | debug | .events > 0 and .encrypted'; }
delete_policy() { kube delete capturepolicies --all && kube delete capturejobs -l trawl.cloud/policy-uid --timeout=60s; }

# Runs each block of docs/operate/troubleshooting.md, without the commands that start a capture or need a machine without a cluster.
troubleshooting() {
  local alert pod request block
  alert=$(alerts | sed -n 1p) || true
  pod=$(kube get pods -l app.kubernetes.io/name=trawl-tap -o 'jsonpath={.items[0].metadata.name}')
  request=$(kube logs -l app.kubernetes.io/name=trawl-gateway --tail=-1 | jq -Rr 'fromjson? | .request_id // empty' | sed -n 1p)
  mkdir blocks
  sed -E -e '/^(trawlctl (capture create|policy drill)|journalctl) /d' -e '\|^trawlctl .*/var/log/|d' \
    -e 's/\bview FILE\b/view first.pcapng/; s/\ball\.pcapng\b/first.pcapng/; s/\bFILE\b/policy.yaml/' \
    -e "s/\bTAP\b/$TAP/; s/\bPOLICY\b/$POLICY/; s/\bNAME\b/$(first_job)/; s/\bPOD\b/$pod/" \
    -e "s/\bSID\b/$HOME_RULE/; s/\bID\b/$alert/; s/\bREQUEST_ID\b/${request:-no-request}/" "$DEV_DIR/../docs/operate/troubleshooting.md" |
    awk '/^```/ { inside = $0 == "```sh"; file = sprintf("blocks/%02d", block += inside); next } inside { print >file }'
  for block in blocks/*; do succeeds "troubleshooting: $(head -n 1 "$block")" bash -e -o pipefail "$block"; done
  succeeds "that page has at least 10 such blocks" test "$(find blocks -type f | wc -l)" -ge 10
}

key_and_address() {
  local address old
  old=$(public_keys)
  succeeds "the signing key is replaced" as_printed 'The signing key' 2
  equal "the old public key follows the new one" "$(public_keys | sed 1d)" "$old"
  succeeds "the gateway restarts for it" kube wait pods -l app.kubernetes.io/name=trawl-gateway \
    --for='jsonpath={.status.containerStatuses[0].restartCount}=1' --timeout=120s
  succeeds "the old capture is still downloaded" still_downloads
  succeeds "and a new one" trawlctl capture create --tap $TAP --duration 1s --download second.pcapng
  refuses "which the old key has not signed" 'signed with a key that is not trusted' \
    trawlctl capture verify second.pcapng --manifest second.pcapng.manifest.json --manifest-key "$old"

  address=$(cluster_ip trawl-gateway)
  [[ $address != *:* ]] || address=[$address]
  succeeds "the gateway gets an address" upgrade --set-string "gateway.url=https://$address"
  succeeds "and a certificate for it" eventually 150 is_served_at "https://$address"
  succeeds "which trawlctl trusts" downloads_again
}
is_served_at() { curl -gs --noproxy '*' -m 2 --cacert <(gateway_authority) "$1"; }

reinstallation() {
  local keys archive_key
  keys=$(public_keys) archive_key=$(archive_key_hash)
  helm uninstall trawl -n $NAMESPACE --wait >/dev/null
  succeeds "the Helm command installs Trawl again" as_printed Install
  wait_for_rollout >/dev/null
  equal "with the same keys" "$(public_keys)" "$keys"
  equal "the same archive key" "$(archive_key_hash)" "$archive_key"
  succeeds "and the same ledger" ledger_has '"alice"'
}

doctor_says() { { trawlctl doctor || true; } | grep -E "$1"; }
# until_doctor_says PATTERN: on failure, shows what it says instead.
until_doctor_says() {
  local deadline=$((SECONDS + 120))
  until doctor_says "$1"; do [ $SECONDS -lt $deadline ] || { doctor_says '^(fail|warn|skip)'; return 1; }; sleep 2; done
}

# For a cluster with --tunnel, whose API server calls from another address than its own.
blocked_paths() {
  local host=32 narrow=(helm upgrade trawl "$TRAWL_CHART" -n "$NAMESPACE" --set "images.registry=$REGISTRY")
  [[ $HOST_IP != *:* ]] || host=128
  "${narrow[@]}" --set "network.webhooks[0].cidr=$HOST_IP/$host" >/dev/null
  succeeds "doctor names a policy that blocks the webhooks" until_doctor_says 'cannot reach its webhooks: the NetworkPolicies allow port 9443 only from'
  "${narrow[@]}" --set 'network.apiServer[0].port=1' >/dev/null
  # Connections that exist outlive a new policy.
  kube delete pods -l app.kubernetes.io/name=trawl-operator >/dev/null
  succeeds "and one that blocks the API server" until_doctor_says 'does not reach the API server.*no NetworkPolicy allows its endpoint'
}

installation
search
for part; do "$part"; done
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
