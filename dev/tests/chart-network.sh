#!/usr/bin/env bash
# The network policies that the chart and the overlays render. cluster-network.sh sends packets through them.
#   usage: dev/tests/chart-network.sh CHART   (the archive that dev/release makes, or its directory; needs no cluster)
set -euo pipefail
PROGRAM=dev/tests/chart-network.sh
for lib in ../lib/common ../lib/prebuilt ../lib/chart-policies checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
case ${1:-} in -h | --help) sed -n '2,3s/^# \{0,1\}//p' "$0"; exit 0 ;; esac
[ $# = 1 ] && [ -e "$1" ] || usage_error "name one chart"
CHART=$1 PACKED=$1 KUBECTL=$("$DEV_DIR/tool" kubectl) WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
export KUBECONFIG=/dev/null
need_helm

as_json() { "$KUBECTL" patch --local --type=merge --patch '{}' --filename - --output json; }

# as_lines: one line for each peer of each rule, 'POLICY PEER PORTS'. A selector is NAMESPACE/PODS, by the values of its labels.
as_lines() {
  as_json | jq -r '
    def labels: [(.matchLabels // {})[], (.matchExpressions // [])[].values[]] | join("|") | if . == "" then "*" else . end;
    def peer: if .ipBlock then [.ipBlock.cidr] + (.ipBlock.except // []) | join("-")
      else (.namespaceSelector | if . then labels else "own" end) + "/" + (.podSelector // {} | labels) end;
    select(.kind == "NetworkPolicy") | (.metadata.name | ltrimstr("trawl-")) as $name | (.spec.egress // [])[], (.spec.ingress // [])[]
    | (.ports // [{protocol: "ANY"}] | map("\(.protocol):\(.port // "all")") | sort | join(",")) as $ports
    | "\($name) \((.to // .from // []) | if . == [] then "anywhere" else .[] | peer end) \($ports)"' | LC_ALL=C sort -u
}

# given VALUES [OPTION...]: renders them for the checks that follow.
given() {
  POLICIES=$(render_policies "$@") || die "the chart does not render with: $1"
  RULES=$(as_lines <<<"$POLICIES")
}
# allows LAW POLICY [RULE...]: the policy has these rules and no other.
allows() {
  if [ $# = 2 ]; then
    lacks "$1" "^$2 " echo "$RULES"
  else
    equal "$1" "$(sed -n "s/^$2 //p" <<<"$RULES")" "$(printf '%s\n' "${@:3}" | LC_ALL=C sort)"
  fi
}
# refused LAW MESSAGE NETWORK
refused() { check "$1" "^Error: .*$2" render_policies "network: $3"; }

DNS=TCP:53,UDP:53
CLUSTER_DNS=("169.254.20.10/32 $DNS" "kube-system/kube-dns|coredns|node-local-dns $DNS" 'openshift-dns/* TCP:5353,UDP:5353')
TAP_DNS=("${CLUSTER_DNS[@]}" "169.254.25.10/32 $DNS")
INTERNET=(
  0.0.0.0/0-10.0.0.0/8-100.64.0.0/10-168.63.129.16/32-169.254.0.0/16-172.16.0.0/12-192.168.0.0/16 2000::/3
  64:ff9b::/96-64:ff9b::a00:0/104-64:ff9b::6440:0/106-64:ff9b::a83f:8110/128-64:ff9b::a9fe:0/112-64:ff9b::ac10:0/108-64:ff9b::c0a8:0/112
)
DEFAULT_CONTENT=("${TAP_DNS[@]}" "${INTERNET[@]/%/ TCP:443}")
NO_METADATA=('0.0.0.0/0-100.100.100.200/32-168.63.129.16/32-169.254.0.0/16' '::/0-fd00:c1::a9fe:a9fe/128-fd00:ec2::254/128-fd20:ce::254/128-fe80::/10' '*/*')
# What every release allows between Trawl's own pods.
INSIDE='audit-client own/trawl-operator TCP:9444
audit-sink own/trawl-gateway|trawl-mirror TCP:9444
gateway-clients anywhere TCP:8443
worker own/trawl-tap|trawl-gateway TCP:8443
worker-client own/trawl-worker TCP:8443'

defaults() {
  given '{}'
  allows "without a cluster no port is opened for the API server" api-server
  check "and the policy names the value" 'network.apiServer' render_policies '{}'
  lacks "unless that is set" 'network.apiServer' render_policies 'network: {apiServer: [{port: 6443}]}'
  allows "the webhooks accept any address" webhooks 'anywhere TCP:9443'
  allows "so does the gateway" gateway-clients 'anywhere TCP:8443'
  allows "a directory needs no store" store
  allows "programs reach any resolver" dns "${CLUSTER_DNS[@]}" "anywhere $DNS"
  allows "taps reach the internet and known resolvers only" content "${DEFAULT_CONTENT[@]}"
}

# given_cluster PORT [VALUES]: as on a cluster whose API server has this port. Only `lookup` is replaced.
given_cluster() {
  local CHART=$WORK/with-cluster/trawl
  rm -rf "$CHART" && mkdir -p "${CHART%/*}"
  if [ -d "$PACKED" ]; then cp -r "$PACKED" "$CHART"; else tar -xf "$PACKED" -C "${CHART%/*}"; fi
  sed -i -e 's|lookup "discovery.k8s.io/v1" "EndpointSlice" "default" ""|.Values.slices|' \
    -e 's|lookup "v1" "Service" "default" "kubernetes"|.Values.service|' "$CHART/templates/_network.tpl"
  given "{service: {spec: {clusterIPs: [10.96.0.1]}}, slices: {items: [{metadata: {labels: {kubernetes.io/service-name: kubernetes}},
    ports: [{port: $1}], endpoints: [{addresses: [192.0.2.10]}, {addresses: ['2001:db8::10']}]}]}, ${2:-}}"
}

api_server() {
  given_cluster 6443
  allows "the API server's own port is open" api-server 'anywhere TCP:6443' '10.96.0.1/32 TCP:443'
  allows "and no other" api-server-port
  given_cluster 443
  allows "taps get port 443 only on its addresses" api-server {10.96.0.1/32,192.0.2.10/32,2001:db8::10/128}' TCP:443'
  allows "the other programs outlast a change of them" api-server-port 'anywhere TCP:443'
  lacks "but not taps" trawl-tap sed -n '/name: trawl-api-server-port/,/^---/p' <<<"$POLICIES"
  for network in 'apiServer: [{cidr: 192.0.2.0/24, port: 443}]' 'cilium: true'; do
    given_cluster 443 "network: {$network}"
    allows "'$network' replaces that" api-server-port
  done
}

notifications() {
  local values='notifications: {secrets: {u: "https://a:b@192.0.2.7:8443/x"},
    receivers: [{name: a, format: slack, urlSecret: u}, {name: b, format: alertmanager, url: "http://am.monitoring.svc:9093"}]}'
  given "{$values}"
  allows "the operator reaches its receivers" notifications '192.0.2.7/32 TCP:8443' 'anywhere TCP:9093' 'monitoring/* TCP:all'
  given "{$values, network: {notifications: [{cidr: 192.0.2.0/24, port: 443}]}}"
  allows "entries replace their ports" notifications '192.0.2.0/24 TCP:443'
  values='notifications: {receivers: [{name: a, format: slack, urlSecret: own}]}'
  check "a URL in the user's Secret opens nothing unasked" '^Error: .*set network.notifications' render_policies "$values"
  given "{$values, network: {notifications: [default]}}"
  allows "with default it gets HTTPS" notifications 'anywhere TCP:443'
  given '{}'
  allows "without receivers nothing is opened" notifications
}

search() {
  given 'search: {enabled: true}'
  allows "only gateway and worker reach the search engine" search 'own/trawl-gateway|trawl-worker TCP:9428'
  allows "and they reach no other" search-client 'own/trawl-search TCP:9428'
  given 'search: {enabled: true, url: "https://logs.example:9471", insertUrl: "http://192.0.2.7:9481"}'
  allows "an engine of the user's gets the ports of its URLs" search-client 'anywhere TCP:9471' '192.0.2.7/32 TCP:9481'
  allows "and there is no policy for the bundled one" search
  given '{search: {enabled: true, url: "https://logs.example"}, network: {search: [{cidr: 192.0.2.0/24, port: 443}]}}'
  allows "entries replace them" search-client '192.0.2.0/24 TCP:443'
  given '{search: {enabled: true, url: "https://logs.example"}, network: {search: [none]}}'
  allows "also with nothing" search-client
}

stores() {
  given "$(with_store https://s3.example 'https://[2001:db8::1]:9000/')"
  allows "each bucket opens its port" store 'anywhere TCP:443' 'anywhere TCP:9000'
  given "$(with_store https://minio.tenant.svc.cluster.local)"
  allows "a Service opens its namespace" store 'anywhere TCP:443' 'tenant/* TCP:all'
  given "$(with_store http://rgw.example)"
  allows "port 80 leaves out the metadata services" store "${NO_METADATA[@]/%/ TCP:80}"
  given "$(with_store https://s3.example:9000 '' 'webIdentity: true, credentials: {runner: {role-arn: a, sts-endpoint: "https://sts.example:4223"}}')"
  allows "web identity opens STS" store 'anywhere TCP:443' 'anywhere TCP:4223' 'anywhere TCP:9000'
  given "$(with_store https://s3.example '' 'credentials: {runner: {metadata-endpoint: "http://192.0.2.7"}}')"
  allows "an instance role opens its address alone" store 'anywhere TCP:443' '192.0.2.7/32 TCP:80'
  given "$(with_store https://s3.example https://s3.example:9000)" --set store.s3.proxy=http://proxy.example:3128
  allows "a proxy takes the place of its bucket" store 'anywhere TCP:3128' 'anywhere TCP:9000'
  given "$(with_store https://s3.example)" --set config.audit.s3.endpoint=https://ledger.example:8333
  allows "an endpoint in config counts" store 'anywhere TCP:443' 'anywhere TCP:8333'
}

content() {
  given 'config: {analyzers: {suricata: {upstream: {directory: {path: /var/lib/trawl/rules}}}}}'
  allows "without a download taps reach no server" content "${TAP_DNS[@]}"
  given 'config: {content: {proxy: "http://proxy.example:3128"}}'
  allows "a proxy takes the place of the internet" content "${TAP_DNS[@]}" 'anywhere TCP:3128'
  given 'config: {content: {proxy: "http://[fd00::7]:3128"}}'
  allows "a proxy with an address opens that alone" content "${TAP_DNS[@]}" 'fd00::7/128 TCP:3128'
  given 'config: {content: {proxy: "http://proxy.example:3128", noProxy: [rules.example]}}'
  allows "exceptions of a proxy keep the internet" content "${DEFAULT_CONTENT[@]}" 'anywhere TCP:3128'
  given 'config: {analyzers: {allowTags: true, suricata: {upstream: {suricataUpdate: {arguments: ["--url=https://10.1.2.3:8443/r.tgz"]}}},
    zeek: {upstream: {archive: {url: "https://scripts.example:444/s.tgz"}}}}}'
  allows "servers in config are opened, names on the internet only" content "${DEFAULT_CONTENT[@]}" '10.1.2.3/32 TCP:8443' "${INTERNET[@]/%/ TCP:444}"
}

narrowing() {
  given 'portMirror: {secrets: [switch]}
network:
  apiServer: [{port: 16443}]
  webhooks: [{namespaceSelector: {matchLabels: {name: kube-system}}, podSelector: {matchLabels: {app: agent}}}, {cidr: "fd00::/64", port: 1}]
  store: [{namespaceSelector: {}, port: api}]
  dns: [{cidr: 10.96.0.10/32}]
  content: [dns, {cidr: 10.0.0.0/8, except: [10.1.0.0/16], port: "5000"}]
  switches: [default, {cidr: 192.0.2.2/32, port: 22}]'
  allows "a port alone means any address" api-server 'anywhere TCP:16443'
  allows "callers of webhooks get port 9443 only" webhooks 'kube-system/agent TCP:9443' 'fd00::/64 TCP:9443'
  allows "entries replace the default" store '*/* TCP:api'
  allows "a resolver gets UDP and TCP" dns "10.96.0.10/32 $DNS"
  allows "the entry dns is that resolver" content "10.96.0.10/32 $DNS" '10.0.0.0/8-10.1.0.0/16 TCP:5000'
  allows "the entry default keeps the default" mirror-devices 'anywhere TCP:443' '192.0.2.2/32 TCP:22'
  given '{portMirror: {secrets: [switch]}, network: {apiServer: [{port: 16443}], dns: [none], switches: [none], content: [none]}}'
  allows "a port of the API server leaves the other defaults" webhooks 'anywhere TCP:9443'
  for policy in dns mirror-devices content; do allows "none closes $policy" $policy; done
}

bad_values() {
  check "switches open no port unasked" '^Error: .*needs network.switches' render_policies 'portMirror: {secrets: [switch]}'
  refused "a misspelt cidr opens nothing" 'network.store: .* key cdir' '{store: [{cdir: 192.0.2.1/32, port: 443}]}'
  refused "nor does an empty one" 'network.store: cidr "" must be a network' '{store: [{cidr: "", port: 443}]}'
  refused "nor an empty entry" 'network.content: an entry needs' '{content: [{}]}'
  refused "nor labels in the wrong place" 'network.store: podSelector has the key app' '{store: [{podSelector: {app: minio}}]}'
  refused "a selector is no text" 'network.webhooks: namespaceSelector must be a label selector' '{webhooks: [{namespaceSelector: kube-system}]}'
  refused "cidr and selector are two entries" 'network.store: an entry has both' '{store: [{cidr: 192.0.2.1/32, podSelector: {}}]}'
  refused "an unknown word is refused" 'network.apiServer: "192.0.2.1" is no entry' '{apiServer: [192.0.2.1]}'
  refused "and so is what is no list" 'network.store must be a list' '{store: all}'
}

# Values that name the API server's addresses get no defaults.
whole_network() {
  local api='[{cidr: 192.0.2.10/32, port: 6443}, {cidr: 10.96.0.1/32, port: "443", note: Service}]' expected
  expected="$INSIDE
api-server 10.96.0.1/32 TCP:443
api-server 192.0.2.10/32 TCP:6443
webhooks 10.96.0.1/32 TCP:9443
webhooks 192.0.2.10/32 TCP:9443
hubble kube-system/hubble-relay TCP:4245
mirror-devices anywhere TCP:443
$(printf 'dns %s\n' "${CLUSTER_DNS[@]}")"
  site_values() {
    with_store https://s3.example '' 'webIdentity: true'
    printf '%s\n' 'signing: {publicKeys: [GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo=]}' 'gateway: {url: "https://trawl.example"}' \
      'hubble: {enabled: true}' 'portMirror: {secrets: [switch]}' 'config: {content: {proxy: "http://proxy.example:3128"}}' "network: $1"
  }
  given "$(site_values "{apiServer: $api, switches: [default]}")"
  equal "with addresses of the API server, empty lists allow nothing" "$RULES" "$(LC_ALL=C sort <<<"$expected")"
  given "$(site_values "{apiServer: $api, switches: [default], store: [{cidr: 192.0.2.20/32}], content: [{cidr: 10.96.0.10/32, port: 53}]}")"
  equal "and other lists allow only their entries" "$RULES" \
    "$(printf '%s\n' "$expected" 'store 192.0.2.20/32 TCP:all' "content 10.96.0.10/32 $DNS" | LC_ALL=C sort)"
}

# kustomized LINE...: the policies of deploy/base with these lines of a kustomization.
kustomized() {
  printf '%s\n' 'namespace: trawl-system' 'resources: [base]' "$@" >"$WORK/deploy/kustomization.yaml"
  "$KUBECTL" kustomize "$WORK/deploy" | only_policies
}

overlays() {
  local overlay chart port=(--set 'network.apiServer[0].port=6443')
  cp -r "$DEV_DIR/../deploy" "$WORK/"
  equal "a patch that an overlay omits allows nothing" "$(kustomized | as_lines)" \
    "$({ echo "$INSIDE"; printf 'dns %s\n' "${CLUSTER_DNS[@]}"; } | LC_ALL=C sort)"
  for overlay in directory s3; do
    if [ $overlay = s3 ]; then given "$(with_store https://s3.example https://s3.example:9000)" "${port[@]}"; else given '{}' "${port[@]}"; fi
    chart=$(grep -v '^dns ' <<<"$RULES")
    RULES=$(kustomized "patches: [{path: overlays/$overlay/network.example.yaml}]" | as_lines)
    equal "the example of $overlay is the chart's default for port 6443" "$(grep -v '^dns ' <<<"$RULES")" "$chart"
    allows "with any resolver" dns "anywhere $DNS" 'openshift-dns/* TCP:5353,UDP:5353'
  done
}

cilium() {
  local filter='select(.kind == "CiliumNetworkPolicy")' policy
  lacks "only Cilium's users get its policy" CiliumNetworkPolicy render_policies '{}'
  given 'network: {cilium: true}'
  allows "Cilium's entity replaces the open ports" api-server
  allows "and leaves the other defaults" webhooks 'anywhere TCP:9443'
  policy=$(render_policies 'network: {cilium: true}' | as_json | jq -cS "$filter")
  check "its policy names the entity" '"toEntities":\["kube-apiserver"\]' echo "$policy"
  equal "the component has the same policy" "$(kustomized 'components: [components/cilium]' | as_json | jq -cS "$filter")" "$policy"
}

defaults
api_server
notifications
search
stores
content
narrowing
bad_values
whole_network
overlays
cilium
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
