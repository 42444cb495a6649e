#!/usr/bin/env bash
# Runs a command on a node with a real Cilium agent, Hubble Relay and trawl-captured, without Kubernetes. The node has
# namespaces of its own, and all its processes end with the command.
#
#   outside 192.0.2.2 ── uplink ─ node ─┬─ pod "locked" 10.244.1.2, ingress and egress denied
#                                       └─ pod "open"   10.244.1.3
set -euo pipefail
PROGRAM=cilium
for lib in common process packages tools; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/../lib/$lib.sh"
done

need_tools etcd hubble-relay cilium-agent
if [ $$ != 1 ]; then
  CILIUM_SOURCE=$(cd "$DEV_DIR/toolchain/hubble" && go mod download -json github.com/cilium/cilium | jq -r .Dir)
  export CILIUM_SOURCE
  exec unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$@"
fi

mount -t tmpfs tmpfs /run
mount -t sysfs sysfs /sys
mount -t bpf bpf /sys/fs/bpf
# The agent would change these for the whole machine.
mount --bind --read-only /proc/sys/kernel /proc/sys/kernel
S=/run/node
mkdir -p $S/policy $S/lib
cp -r --no-preserve=mode "$CILIUM_SOURCE/bpf" $S/lib/

# connect NAMESPACE LINK ADDRESS GATEWAY
connect() {
  ip netns add "$1"
  ip link add "$2" up type veth peer name eth0 netns "$1"
  ip -n "$1" -batch - <<<"link set eth0 up
    address add $3 dev eth0
    route add default via $4 dev eth0 onlink"
}
agent() { curl -fsS --unix-socket /run/cilium/cilium.sock -H 'Content-Type: application/json' "http://agent/v1/$1" "${@:2}"; }
agent_is_ready() { agent healthz | jq -e '.kvstore.state == "Ok"'; }

# add_pod NAME ADDRESS: what Cilium's CNI plugin does.
add_pod() {
  connect "$1" "lxc$1" "$2" 169.254.23.0
  ip -n "$1" neighbour add 169.254.23.0 dev eth0 lladdr "$(<"/sys/class/net/lxc$1/address")"
  agent endpoint/0 -X PUT -o /dev/null -d @- <<JSON
{"container-id": "$1", "container-interface-name": "eth0", "k8s-namespace": "default", "k8s-pod-name": "$1",
 "interface-name": "lxc$1", "interface-index": $(<"/sys/class/net/lxc$1/ifindex"), "addressing": {"ipv4": "$2"},
 "host-mac": "$(<"/sys/class/net/lxc$1/address")", "mac": $(ip -n "$1" -json link show eth0 | jq '.[0].address'),
 "labels": ["k8s:app=$1", "k8s:io.kubernetes.pod.namespace=default", "k8s:io.cilium.k8s.policy.cluster=default"],
 "state": "waiting-for-identity", "sync-build-endpoint": true}
JSON
}

ip link set lo up
connect outside uplink 192.0.2.2/24 192.0.2.1
ip address add 192.0.2.1/24 dev uplink
ip route add default via 192.0.2.2
cat >$S/policy/locked.yaml <<YAML
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: locked, namespace: default}
spec: {endpointSelector: {matchLabels: {app: locked}}, ingress: [{}], egress: [{}]}
YAML

spawn etcd "${TOOL[etcd]}" --data-dir $S/etcd
# The datapath is compiled at run time, by clang 18 or newer.
spawn agent env "PATH=/usr/lib/llvm-19/bin:$PATH" K8S_NODE_NAME=node-1 "${TOOL[cilium-agent]}" \
  --{enable-{k8s,ipv6,ipv4-masquerade,l7-proxy,health-checking},install-iptables-rules,bpf-lb-sock}=false \
  --kvstore=etcd --kvstore-opt=etcd.address=http://127.0.0.1:2379 --identity-allocation-mode=kvstore \
  --lib-dir=$S/lib --static-cnp-path=$S/policy --devices=uplink --routing-mode=native --ipam=kubernetes \
  --ipv4-range=10.244.1.0/24 --ipv4-native-routing-cidr=10.244.0.0/16 --local-router-ipv4=169.254.23.0 --enable-endpoint-routes \
  --enable-hubble --hubble-disable-tls --hubble-listen-address=:4244
wait_for 120 "the agent of Cilium" agent agent_is_ready
add_pod locked 10.244.1.2
add_pod open 10.244.1.3
spawn relay "${TOOL[hubble-relay]}" serve --gops=false --retry-timeout=1s --disable-{client,server}-tls \
  --peer-service=unix:///run/cilium/hubble.sock
# Hubble shows an event only when a later one exists.
spawn traffic nsenter --net=/run/netns/open bash -c 'while sleep 0.2; do echo >/dev/udp/192.0.2.2/9; done'

export TRAWL_SOCKET=$S/captured.sock
spawn captured "$(target_directory)/debug/trawl-captured" serve --socket $TRAWL_SOCKET
wait_for 10 trawl-captured captured test -S $TRAWL_SOCKET
"$@"
