# shellcheck shell=bash
# What the tests of operations do with an installation in $NAMESPACE. Callers have loaded tests/checks.sh.

kube() { "$TRAWL_KUBECTL" --namespace "$NAMESPACE" "$@"; }
trawlctl() { "$TRAWLCTL" --namespace "$NAMESPACE" "$@"; }
cluster_ip() { kube get service "$1" -o 'jsonpath={.spec.clusterIP}'; }

wait_for_rollout() {
  local workload
  for workload in daemonset/trawl-captured deployment/trawl-{operator,gateway,worker}; do kube rollout status "$workload" --timeout=180s || return; done
}

upgrade_as_printed() { grep -m 1 '^helm upgrade' "$DEV_DIR/../docs/install/upgrade.md" | sed "s|\bCHART\b|$TRAWL_CHART|" | bash -e; }

# create_tap: also the analyst.
create_tap() {
  kube create serviceaccount analyst
  kube create rolebinding analyst --role=trawl-analyst --serviceaccount="$NAMESPACE:analyst"
  TAP=mirror render_tap | sed "s/trawl-system/$NAMESPACE/" >"$WORK/tap.yaml"
  eventually 30 kube apply -f "$WORK/tap.yaml"
  kube wait networktap/mirror --for=condition=WorkloadReady --timeout=180s
}

# start_capture NAME DURATION: with 100 numbered packets in it.
start_capture() {
  trawlctl capture create "$1" --tap mirror --node "$NODE_NAME" --duration "$2" --filter 'udp port 9000' &&
    kube wait "capturejob/$1" --for=condition=CaptureStarted --timeout=120s &&
    send_packets 0
}
send_packets() { "${TRAWLCTL%/*}/trawl-traffic" send -i "$MIRROR_PEER" --sender packet --qdisc --stream "$1" --count 100 --rate 400; }

# download NAME FILE: waits for the capture, and checks its signature, its hash and its packets.
download() {
  kube wait "capturejob/$1" --for='jsonpath={.status.phase}=Completed' --timeout=240s &&
    kube create token analyst --audience trawl-artifact-gateway |
    trawlctl capture download "$1" -o "$2" --token-stdin --gateway "https://$(cluster_ip trawl-gateway)" --gateway-ca "$CA_CERT" &&
    "${TRAWLCTL%/*}/trawl-traffic" verify "$2" --stream 0 --expect 100
}

# connections: the ids of those that send_packets has made.
connections() { trawlctl search --port 9000 -o json | jq -r .id | grep .; }
# patiently TRIES COMMAND...: searches are limited, so it pauses between them. Shows the last failure.
patiently() {
  local try
  for ((try = 1; try < $1; try++)); do ! "${@:2}" >/dev/null 2>&1 || return 0; sleep 2; done
  "${@:2}"
}
# Zeek logs a flow when it has been idle, and a sensor delivers only what it sees after it has learnt of the engine.
sends_and_finds() { send_packets 0 && patiently 5 connections; }

# start_admission_load: three clients change the tap without pause, as a dry run. $WORK/load gets the start time and the
# status code of each request.
start_admission_load() {
  local url pki=${CA_CERT%/*}
  url=$(kube config view --minify -o 'jsonpath={.clusters[0].cluster.server}')/apis/trawl.cloud/v1alpha1/namespaces/$NAMESPACE/networktaps/mirror
  : >"$WORK/load"
  touch "$WORK/loading"
  for _ in 1 2 3; do
    while [ -e "$WORK/loading" ]; do
      curl -s --noproxy '*' -o /dev/null -w "$(now_ms) %{http_code}\n" --cacert "$CA_CERT" --cert "$pki/admin.crt" --key "$pki/admin.key" -X PATCH \
        -H 'Content-Type: application/merge-patch+json' -d '{"metadata": {"labels": {"load": "1"}}}' "$url?dryRun=All" >>"$WORK/load" || true
      sleep 0.1
    done &
  done
}

stop_admission_load() { rm "$WORK/loading"; wait; }

# none_refused LAW [SINCE]: ends the load, and checks the requests that began after that time.
none_refused() {
  local sent refused
  stop_admission_load
  read -r sent refused < <(awk -v since="${2:-0}" '$1 > since { sent++; refused += $2 != 200 } END { print sent + 0, refused + 0 }' "$WORK/load")
  if [ "$sent" -ge 20 ] && [ "$refused" = 0 ]; then pass "$1 ($sent changes)"; else fail "$1" "$refused of $sent were refused"; fi
  [ -z "${2:-}" ] || echo "     before that, $(grep -vc ' 200$' "$WORK/load") were"
}

# write_values: for the chart, with S3, a key and a certificate of its own, and narrowed policies. A cluster may have no DNS,
# so two Services get addresses that are known beforehand.
write_values() {
  local services=${SERVICE_CIDR%.0/24} public_key server user
  public_key=$(write_signing_key "$WORK")
  write_certificate "$WORK" "IP:$services.12"
  server=$(kube config view --minify -o 'jsonpath={.clusters[0].cluster.server}')
  cat <<YAML
store:
  s3:
$(write_bucket '    ' "$S3_BUCKET")
  credentials:
$(for user in runner operator gateway ledger; do
    echo "    $user: {access-key-id: $(<"$S3_CREDENTIALS/$user/access-key-id"), secret-access-key: '$(<"$S3_CREDENTIALS/$user/secret-access-key")'}"
  done)
$(write_ledger)
signing: {publicKeys: [$public_key], privateKey: $(jq -Rs . "$WORK/private-key.pem")}
gateway: {url: "https://$services.12", caPem: $(jq -Rs . "$CA_CERT"), certificate: $(jq -Rs . "$WORK/tls.crt"), privateKey: $(jq -Rs . "$WORK/tls.key")}
network:
  apiServer: [{cidr: ${HOST_IP%.*.*}.0.0/16, port: ${server##*:}}, {cidr: $services.1/32, port: 443}]
  store: [{cidr: $HOST_IP/32, port: ${S3_ENDPOINT##*:}}]
diskHistory: {size: 128Mi, keepFree: 1Gi, cutOff: 64Ki}
config:
  sensor: {cpuRequestMillis: 10}
  analyzers:
    suricata: {image: $SURICATA_IMAGE, upstream: {directory: {path: /var/lib/trawl/rules}}}
    zeek: {image: $ZEEK_IMAGE, upstream: {directory: {path: /var/lib/trawl/scripts}}}
patches:
  Service/trawl-audit: {spec: {clusterIP: $services.11}}
  Service/trawl-gateway: {spec: {clusterIP: $services.12}}
  Deployment/trawl-gateway: {spec: {template: {spec: {hostAliases: [{ip: $services.11, hostnames: [trawl-audit.$NAMESPACE.svc]}]}}}}
  Deployment/trawl-operator: {spec: {template: {spec: {tolerations: [{key: trawl.cloud/sensor, operator: Exists}]}}}}
YAML
}
