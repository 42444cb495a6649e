# shellcheck shell=bash
# What the demo asks the cluster for, and as whom.

# render_tap: the sample, for this node and its NIC. Analyzers request less, so that a node with two CPUs is enough.
render_tap() {
  sed -e "s/^\( *interface:\).*/\1 $MIRROR_IFACE/" -e "s/^\( *kubernetes.io\/hostname:\).*/\1 $NODE_NAME/" \
    -e "s/^  name: .*/  name: $TAP/" -e 's/\(requests: {cpu:\) 250m/\1 100m/' "$DEV_DIR/../deploy/samples/networktap-mirror.yaml"
}

# render_office_tap: the same with the network of the office, which is in no private range. It has no Zeek, because
# these clusters have only a stand-in, so Suricata logs the protocols.
render_office_tap() { render_tap | sed -e 's|# homeNetworks:.*|homeNetworks: [192.0.2.0/24]|' -e '/^    zeek:/,$d'; }

# render_denial_policy: the sample, for the tap of the demo and with a short capture.
render_denial_policy() {
  sed -e "s/name: cluster-nodes/name: $TAP/" -e 's/duration: 2m/duration: 3s/' -e 's/ and host {{destination.ip}}//' \
    "$DEV_DIR/../deploy/samples/capturepolicy-hubble.yaml"
}

# arm NAME <MANIFEST
arm() {
  tee "$S/$1.yaml" | sed -n '/^spec/,$s/^/  | /p'
  kube apply -f "$S/$1.yaml"
  kube wait "capturepolicy/$1" --for=condition=Ready --timeout=60s >/dev/null
  show_conditions "capturepolicy/$1"
}

# denied_probe: one datagram of the desk, and its report to dev/hubble.
denied_probe() {
  in_office desk socat -u - "UDP-SENDTO:$FILES:161,bind=$DESK:40000" <<<probe
  curl -fsS "$HUBBLE_DATAPATH" -d @- <<JSON
{"count": 1, "source": {"address": "$DESK:40000", "namespace": "default"},
 "destination": {"address": "$FILES:161", "namespace": "files", "id": 1}}
JSON
}

# user_kubeconfig NAME ROLE: a person who has this role, and no other.
user_kubeconfig() (
  umask 077
  kube create serviceaccount "$1" >&2
  kube create rolebinding "$1" --role="$2" --serviceaccount="$NAMESPACE:$1" >&2
  kube create token "$1" >"$S/user.token"
  kube config view --raw --minify -o json | jq --arg name "$1" --rawfile token "$S/user.token" '
    .users = [{name: $name, user: {token: ($token | rtrimstr("\n"))}}]
    | .contexts[0].context.user = $name'
  rm -f "$S/user.token"
)

# show_conditions KIND/NAME: what the status claims, and why.
show_conditions() {
  kube get "$1" -o json |
    jq -r '.status.conditions[]? | "  \(.type)=\(.status) \(.reason): \(.message)"' | fold -s -w 160
}

# check_tap: fails unless the tap is Active, has rejected no record, and runs Suricata 8 with its several hundred event rules.
check_tap() {
  kube get "networktap/$TAP" -o json | jq -er '.status | select(.phase == "Active") | .targets[0] | select(.rejectedRecords == 0)
    | .analyzers[0] | select(.healthy and (.version | startswith("8.")) and .rulesLoaded > 300)
    | "  The tap is Active. Suricata \(.version) is healthy, with \(.rulesLoaded) rules."' && return 0
  "$TRAWLCTL" -n "$NAMESPACE" tap describe "$TAP" >&2
  die "the tap is not Active with Suricata 8 and its event rules, or has rejected records"
}

# first_alert: of severity 1, unlike those of the noise; fails while there is none.
first_alert() {
  kube logs -l app.kubernetes.io/name=trawl-tap --tail=-1 | jq -es 'map(select(.details.signature.severity == 1))[0]'
}

as_analyst() { "$TRAWLCTL" --kubeconfig "$S/analyst.kubeconfig" -n "$NAMESPACE" "$@"; }

# show_capture POLICY: follows its capture to the end, downloads it as POLICY.pcapng, and shows it.
show_capture() {
  local job newest='jsonpath={.status.lastCaptureRef.name}'
  job=$(kube wait "capturepolicy/$1" --for="$newest" --timeout=30s -o "$newest")
  as_analyst capture watch "$job"
  as_analyst capture download "$job" -o "$S/$1.pcapng"
  as_analyst capture view "$S/$1.pcapng" --flows 4
}
