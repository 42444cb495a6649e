# shellcheck shell=bash
# A part of helm.sh: docs/detect/hubble.md#pod-names and docs/detect/notifications.md. The pod is the cluster's CoreDNS, which the test queries through
# the node's uplink. It needs IPv4 and the search engine.

NODE_TAP=cluster-nodes POD_CAPTURE=of-a-pod RECEIVER_PORT=18099 RECEIVER_PATH=/hook/secret-word

# start_receiver: in the node's network namespace. It writes each message to the file 'messages', and ends when that is removed.
start_receiver() {
  : >messages
  nsenter --net="/run/netns/$NODE_NETNS" /usr/bin/python3 -u - "$NODE_IP" $RECEIVER_PORT >>messages 2>receiver.log <<'PYTHON' &
import http.server, json, os, socketserver, sys

class Handler(http.server.BaseHTTPRequestHandler):
    timeout = 5

    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        print(json.dumps({"path": self.path, "message": message}))
        self.send_response(204)
        self.end_headers()

# HTTPServer would look up its own address in DNS.
server = socketserver.TCPServer((sys.argv[1], int(sys.argv[2])), Handler)
server.timeout = 0.5
while os.path.exists("messages"):
    server.handle_request()
PYTHON
}
# has_message CONDITION: in jq's language.
has_message() { jq -es --arg path $RECEIVER_PATH "any(.[] | select(.path == \$path).message; $1)" messages; }

old_pods_are_gone() {
  kube get pods -l 'app.kubernetes.io/name in (trawl-operator, trawl-worker, trawl-gateway)' -o json |
    jq -e 'all(.items[]; .metadata.deletionTimestamp == null)'
}

enable_pods_and_notifications() {
  cat >receiver.yaml <<YAML
podNames: {enabled: true}
notifications:
  receivers: [{name: hook, format: json, urlSecret: hook-url, topics: [manualCaptures]}]
  secrets: {hook-url: "http://$NODE_IP:$RECEIVER_PORT$RECEIVER_PATH"}
YAML
  # A capture sends a message only if it ends after the new leader has made the queue.
  upgrade -f receiver.yaml && patiently 30 old_pods_are_gone && patiently 30 kube get configmap trawl-notification-state
}

# The lower request fits beside the mirror tap on a node with two CPUs.
apply_node_tap() { sed 's/cpu: 250m/cpu: 10m/' "$DEV_DIR/../deploy/samples/networktap-nodes.yaml" | kube apply -f -; }
send_test_message() { grep -m 1 '^kubectl .* test-notifications$' "$DEV_DIR/../docs/detect/notifications.md" >commands && bash -e commands; }
dns_query() { printf '\0\1\1\0\0\1\0\0\0\0\0\0\6marker\4test\0\0\1\0\1'; }

# capture_pod POD ADDRESS: all queries use one socket, so the file has one flow.
capture_pod() {
  local sender status=0
  touch querying
  while [ -e querying ]; do dns_query || true; sleep 0.2; done >"/dev/udp/$2/53" &
  sender=$!
  timeout 90 "$TRAWLCTL" -n "$NAMESPACE" capture create $POD_CAPTURE --pod "$1" --filter 'udp port 53' --duration 3s --download pod.pcapng || status=$?
  rm querying
  wait $sender && return $status
}
# Without the letter N, tshark asks no resolver.
queried_hosts() { tshark -N n -r pod.pcapng -Y 'udp.dstport == 53' -T fields -e ip.dst_host | sort -u; }

# queries_and_finds POD ADDRESS
queries_and_finds() {
  dns_query >"/dev/udp/$2/53" && trawlctl search --pod "$1" --port 53 -o json |
    jq -es --arg pod "$1" 'any(.[].flow.pods.destination; "\(.namespace)/\(.name)" == $pod and .workload == "Deployment/coredns")'
}

diagnose_pods_and_notifications() {
  local name
  tail -n 20 messages receiver.log
  kube get pods -o wide
  kube get events --field-selector type=Warning --sort-by=.lastTimestamp | tail -n 15
  kube get networkpolicy/trawl-notifications configmap/trawl-notification-queue -o json | jq -c '.items[] | .spec // .data'
  trawlctl tap describe $NODE_TAP
  trawlctl capture describe $POD_CAPTURE
  trawlctl capture view pod.pcapng
  trawlctl search --port 53 -o json | tail -n 3
  trawlctl doctor
  for name in operator worker captured capture tap; do
    kube logs -l app.kubernetes.io/name=trawl-$name --all-containers --prefix --tail=15 | cut -c 1-600
  done
}

pods_and_notifications() {
  local pod address receiver failed=$FAILED
  read -r pod address < <("$TRAWL_KUBECTL" -n kube-system get pods -l k8s-app=kube-dns -o json |
    jq -r '.items[0] | "kube-system/\(.metadata.name) \(.status.podIP)"')
  start_receiver
  receiver=$!
  succeeds "an upgrade turns on pod names and a receiver with a secret URL" enable_pods_and_notifications
  succeeds "the sample of a node tap is applied" patiently 5 apply_node_tap
  succeeds "the manual's command sends a test message" patiently 3 send_test_message
  succeeds "which arrives at the secret URL" has_message '.kind == "Test"'

  succeeds "the node tap reports its node" kube wait networktap/$NODE_TAP --for='jsonpath={.status.targets[0].nodeName}' --timeout=90s
  succeeds "a pod is captured by its name" capture_pod "$pod" "$address"
  succeeds "the file is signed" trawlctl capture verify pod.pcapng --manifest pod.pcapng.manifest.json --manifest-key "$(public_keys | sed -n 1p)"
  check "tshark finds the pod's name in it" "^$pod\$" queried_hosts
  check "a transcript through the gateway has the pod's answer" '^<.*marker' trawlctl capture follow $POD_CAPTURE
  succeeds "the sensor's records name the pod and its workload" patiently 20 queries_and_finds "$pod" "$address"
  succeeds "the capture's message arrives" patiently 10 has_message \
    ".kind == \"CaptureFinished\" and .tap == \"$NODE_TAP\" and .capture.name == \"$POD_CAPTURE\" and .capture.packets > 0"
  succeeds "doctor finds the notifications in order" patiently 3 doctor_says '^ok +notifications'

  [ "$FAILED" = "$failed" ] || diagnose_pods_and_notifications 2>&1 || true
  succeeds "the node tap is deleted" kube delete networktap/$NODE_TAP --timeout=60s
  rm messages
  wait $receiver || fail "the receiver runs to the end" "$(tail -n 5 receiver.log)"
}
