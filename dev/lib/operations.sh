# shellcheck shell=bash
# What the tests of operations do with an installation in $NAMESPACE. Callers have loaded tests/checks.sh.

kube() { "$TRAWL_KUBECTL" --namespace "$NAMESPACE" "$@"; }
trawlctl() { "$TRAWLCTL" --namespace "$NAMESPACE" "$@"; }
cluster_ip() { kube get service "$1" -o 'jsonpath={.spec.clusterIP}'; }

wait_for_rollout() {
  local workload
  for workload in daemonset/trawl-captured deployment/trawl-{operator,gateway,worker}; do kube rollout status "$workload" --timeout=180s || return; done
}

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
    trawlctl capture download "$1" -o "$2" --token-stdin --gateway "https://$(cluster_ip trawl-gateway)" --ca "$CA_CERT" &&
    "${TRAWLCTL%/*}/trawl-traffic" verify "$2" --stream 0 --expect 100
}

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
