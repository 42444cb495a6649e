#!/usr/bin/env bash
# The chart's network policies in an IPv4 and an IPv6-only cluster, whose API server calls pods as through a tunnel.
# Pods of busybox with Trawl's labels stand for the programs, so nothing is compiled.
#   usage: dev/tests/cluster-network.sh CHART   (as root; about 3 minutes)
set -euo pipefail
PROGRAM=dev/tests/cluster-network.sh
for lib in ../lib/common ../lib/prebuilt ../lib/images ../lib/chart-policies ../lib/blocked checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
case ${1:-} in -h | --help) sed -n '2,4s/^# \{0,1\}//p' "$0"; exit 0 ;; esac
[ $# = 1 ] && [ -e "$1" ] || usage_error "name one chart"
need_root
need_helm
CHART=$1 KUBECTL=$("$DEV_DIR/tool" kubectl) WORK=$(mktemp -d) CLUSTER=network-$$
trap '"$DEV_DIR/cluster" down --name "$CLUSTER"; rm -rf "$WORK"' EXIT

kube() { "$KUBECTL" --namespace trawl-system "$@"; }

# pod NAMESPACE NAME PORTS [MORE-OF-SPEC]: it answers with its name on each port.
pod() {
  cat <<YAML
---
apiVersion: v1
kind: Pod
metadata: {namespace: $1, name: $2, labels: {app.kubernetes.io/name: $2}}
spec:
  ${4:-}
  terminationGracePeriodSeconds: 0
  containers:
    - name: server
      image: $PAUSE_IMAGE
      command: [busybox, sh, -c, "cd /tmp; echo $2 >index.html; for port in $3; do busybox httpd -p \$port; done; busybox sleep 3600"]
YAML
}

# start_cluster INTERNET-ADDRESS [OPTION...]: the node itself gets that address, and stands for a server of rules.
start_cluster() {
  local namespace settings
  INTERNET=$1
  "$DEV_DIR/cluster" up --name "$CLUSTER" --dns --tunnel "${@:2}"
  settings=$("$DEV_DIR/cluster" env --name "$CLUSTER")
  eval "$settings"
  export KUBECONFIG
  ip -n "$NODE_NETNS" address add "$INTERNET" dev lo
  for namespace in trawl-system store; do
    kube create namespace $namespace >/dev/null
    eventually 30 kube get serviceaccount default --namespace $namespace
  done
  {
    pod trawl-system trawl-operator '9443 9444'
    pod trawl-system trawl-gateway 8443
    pod trawl-system trawl-tap 8081
    pod store minio 9000
    pod default on-node '443 444' 'hostNetwork: true'
  } | "$KUBECTL" create --filename - >/dev/null
  kube expose pod minio --namespace store --port 8080 --target-port 9000 >/dev/null
  "$KUBECTL" wait pods --all --all-namespaces --for=condition=Ready --timeout=120s >/dev/null
  API_SERVICE=$(kube get service kubernetes --namespace default --output 'jsonpath={.spec.clusterIP}')
}

# apply_policies VALUES: as 'helm install' would render them, which looks into the cluster.
apply_policies() { render_policies "$1" --dry-run=server --take-ownership | kube apply --validate=strict --filename - >/dev/null; }

# connects PROGRAM HOST PORT
connects() { kube exec "trawl-$1" -- busybox nc -w 3 "$2" "$3" -e busybox true; }
# is_called PROGRAM PORT: by the API server itself.
is_called() { [ "$(kube get --request-timeout=5s --raw "/api/v1/namespaces/trawl-system/pods/trawl-$1:$2/proxy/")" = "trawl-$1" ]; }
# Policies take effect a moment after they are applied. Each connection that is denied is also shown to work without them.
allowed() { if eventually 10 "${@:2}"; then pass "$FAMILY: $1"; else fail "$FAMILY: $1" "$("${@:2}" 2>&1)"; fi; }
denied() { allowed "$1" is_blocked "${@:2}"; }

without_policies() {
  allowed "without policies a tap reaches a private address" connects tap "$NODE_IP" 443
  allowed "and another port on the internet" connects tap "$INTERNET" 444
  allowed "and the store" connects tap minio.store.svc 8080
  allowed "and the API server reaches the audit sink" is_called operator 9444
}

by_default() {
  apply_policies "$(with_store https://minio.store.svc:8080)"
  denied "by default a tap reaches no private address" connects tap "$NODE_IP" 443
  denied "nor another port on the internet" connects tap "$INTERNET" 444
  denied "nor the store" connects tap minio.store.svc 8080
  allowed "it reaches the internet" connects tap "$INTERNET" 443
  allowed "and the API server, by name" connects tap kubernetes.default.svc 443
  allowed "the operator reaches the API server" connects operator "$API_SERVICE" 443
  allowed "and a store whose pod has another port than its Service" connects operator minio.store.svc 8080
  allowed "the API server calls the webhooks" is_called operator 9443
  allowed "and the gateway" is_called gateway 8443
  denied "but not the audit sink" is_called operator 9444
}

# narrowed PREFIX-LENGTH
narrowed() {
  local port api
  port=$(kube config view --minify --output 'jsonpath={.clusters[0].cluster.server}')
  api="apiServer: [{cidr: '$HOST_IP/$1', port: ${port##*:}}, {cidr: '$API_SERVICE/$1', port: 443}]"
  apply_policies "$(with_store https://minio.store.svc:8080; echo "network: {$api}")"
  denied "the API server's own addresses do not let it through a tunnel" is_called operator 9443
  denied "with them, an empty store allows nothing" connects operator minio.store.svc 8080
  denied "nor does an empty content" connects tap "$INTERNET" 443
  allowed "the operator still reaches the API server, by name" connects operator kubernetes.default.svc 443
  apply_policies "network: {$api, webhooks: [{cidr: '$TUNNEL_IP/$1'}],
    store: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: store}}, port: 9000}]}"
  allowed "the tunnel's address lets the API server call the webhooks" is_called operator 9443
  allowed "a selector lets the operator reach the store" connects operator minio.store.svc 8080
}

# Against the definition in Cilium's own source. Nothing enforces the policy here.
cilium_policy() {
  local source
  source=$(cd "$DEV_DIR/toolchain/hubble" && go mod download -json github.com/cilium/cilium | jq -er .Dir)
  kube create --filename "$source/pkg/k8s/apis/cilium.io/client/crds/v2/ciliumnetworkpolicies.yaml" >/dev/null
  eventually 30 kube get ciliumnetworkpolicies
  succeeds "Cilium's definition accepts the chart's policy" apply_policies 'network: {cilium: true}'
  equal "it has the port of this API server" \
    "$(kube get ciliumnetworkpolicy trawl-api-server --output 'jsonpath={.spec.egress[*].toPorts[*].ports[*].port}')" \
    "$(kube get endpointslice kubernetes --namespace default --output 'jsonpath={.ports[0].port}')"
}

FAMILY=IPv4
start_cluster 203.0.113.1
without_policies
by_default
narrowed 32
cilium_policy
refuses "the options of a running cluster cannot change" 'is up with other options' "$DEV_DIR/cluster" up --name "$CLUSTER" --ipv6
"$DEV_DIR/cluster" down --name "$CLUSTER"

FAMILY=IPv6
start_cluster 2001:db8::1 --ipv6
lacks "node and pods have no IPv4 address" '[.]' "$KUBECTL" get pods --all-namespaces --output 'jsonpath={..podIPs[*].ip} {..hostIPs[*].ip}'
without_policies
by_default
narrowed 128
"$DEV_DIR/cluster" down --name "$CLUSTER"
for object in address route; do lacks "no $object of it stays" "${HOST_IP%1}|$POD_CIDR|$SERVICE_CIDR" ip -6 $object; done
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
