# shellcheck shell=bash
# The parts of an overlay that differ per cluster. Callers have loaded the environment of dev/cluster, dev/s3
# and images.env.

# write_certificate DIR SANS: the gateway's certificate, signed by the cluster's own authority.
write_certificate() {
  (
    umask 077
    openssl ecparam -name prime256v1 -genkey -noout -out "$1/tls.key"
  )
  openssl req -new -key "$1/tls.key" -subj /CN=trawl-gateway |
    openssl x509 -req -CA "$CA_CERT" -CAkey "$CA_KEY" -set_serial "0x$(openssl rand -hex 16)" -days 30 -extfile <(
      printf '%s\n' 'basicConstraints=critical,CA:FALSE' 'keyUsage=critical,digitalSignature' \
        'extendedKeyUsage=serverAuth' "subjectAltName=$2"
    ) -out "$1/tls.crt" 2>/dev/null || die "could not sign the gateway's certificate with $CA_CERT"
}

# write_store DIR s3|directory: credentials, or the directory on the node.
write_store() {
  local who
  if [ "$2" = s3 ]; then
    for who in runner operator gateway ledger; do
      mkdir -p "$1/credentials/$who"
      # Without a final newline, whatever the source has: the program reads the file as it stands.
      for file in access-key-id secret-access-key; do
        printf '%s' "$(cat "$S3_CREDENTIALS/$who/$file")" >"$1/credentials/$who/$file"
      done
    done
  else
    # On the node these are below /var/lib/trawl, where the overlay mounts them.
    install -d -o 65532 -g 65532 -m 0750 "$DATA_DIR"/{audit,captures}
  fi
}

# write_content: the upstream directories on the node.
write_content() {
  install -D -m 0644 -t "$DATA_DIR/rules" "$DEV_DIR/analyzers/local.rules"
  install -D -m 0644 -t "$DATA_DIR/scripts" "$DEV_DIR/analyzers/local.zeek"
}

# write_signing_key DIR: the key of manifests; prints its public half.
write_signing_key() {
  (
    umask 077
    openssl genpkey -algorithm ed25519 -out "$1/private-key.pem"
  )
  openssl pkey -in "$1/private-key.pem" -pubout -outform DER | tail -c 32 | base64
}

# write_ledger: the bucket of audit records.
write_ledger() {
  printf 'audit:\n  lockDays: 30\n  s3:\n'
  write_bucket '    ' "$S3_LEDGER_BUCKET"
}

# write_bucket INDENT BUCKET
write_bucket() {
  printf '%s\n' "$1endpoint: $S3_ENDPOINT" "$1bucket: $2" "$1region: $S3_REGION" "$1pathStyle: true"
  if [ -n "${S3_CA:-}" ]; then
    printf '%scaPem: |\n' "$1"
    sed "s/^/$1  /" "$S3_CA"
  else
    printf '%sallowHttp: true\n' "$1"
  fi
}

# write_configuration DIR s3|directory
write_configuration() {
  local public_key
  public_key=$(write_signing_key "$1")
  {
    cat <<YAML
apiVersion: config.trawl.cloud/v1
images:
  runner: $RUNNER_IMAGE
  reporter: $REPORTER_IMAGE
  sensor: $SENSOR_IMAGE
analyzers:
  suricata:
    image: ${SURICATA_IMAGE:?is not packed: run images/pack with --analyzers}
    upstream: {directory: {path: /var/lib/trawl/rules}}
  zeek:
    image: $ZEEK_IMAGE
    upstream: {directory: {path: /var/lib/trawl/scripts}}
content: {refreshSeconds: 5, layout: /var/lib/trawl/overlays}
sensor: {cpuRequestMillis: 10}
captured:
  socketDir: /run/trawl
secrets:
  runner: trawl-store-runner
signing:
  publicKeys: [$public_key]
store:
  profile: local-$2
  backend:
YAML
    if [ "$2" = s3 ]; then
      printf '    s3:\n'
      write_bucket '      ' "$S3_BUCKET"
    else
      printf '    directory:\n      path: /var/lib/trawl/captures\n'
    fi
    [ "$2" != s3 ] || write_ledger
  } >"$1/trawl.yaml"
}

# allow_egress CIDR PORT...: one rule of a NetworkPolicy.
allow_egress() {
  local port
  printf '    - to: [{ipBlock: {cidr: %s}}]\n      ports:\n' "$1"
  shift
  for port; do printf '        - {protocol: TCP, port: %s}\n' "$port"; done
}

# write_network DIR s3|directory: the peers that network.example.yaml explains. TRAWL_DEV_PROXY_PORTS names further ports of
# the host, for tests that put something of their own in front of the API server or the store.
write_network() {
  local server=${API_SERVER##*//} proxies
  read -ra proxies <<<"${TRAWL_DEV_PROXY_PORTS:-}"
  {
    printf 'apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: trawl-api-server}\nspec:\n  egress:\n'
    allow_egress "${server%:*}/32" "${server##*:}" "${proxies[@]}"
    allow_egress "$(kube get service kubernetes -n default -o 'jsonpath={.spec.clusterIP}')/32" 443
    printf -- '---\napiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: trawl-webhooks}\nspec:\n  ingress:\n'
    printf '    - from: [{ipBlock: {cidr: %s/32}}]\n      ports: [{protocol: TCP, port: 9443}]\n' "${server%:*}"
    if [ "$2" = s3 ]; then
      server=${S3_ENDPOINT##*//}
      printf -- '---\napiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: trawl-store}\nspec:\n  egress:\n'
      allow_egress "${server%:*}/32" "${server##*:}" "${proxies[@]}"
    fi
  } >"$1/network.yaml"
}

# write_hubble DIR: adds the component, with the address and the certificates of dev/hubble.
write_hubble() {
  local component=$1/../../components/hubble
  sed -i "s|https://hubble-relay[^\"]*|$HUBBLE_RELAY|" "$component/worker.yaml"
  allow_egress "$HUBBLE_ADDRESS/32" 4245 >>"$component/network.yaml"
  install -D -m 0600 -t "$1/hubble" "$HUBBLE_TLS"/{ca.crt,tls.crt,tls.key}
  sed -i -e 's|^components:|&\n  - ../../components/hubble|' \
    -e 's|^secretGenerator:|&\n  - {name: trawl-hubble-tls, files: [hubble/ca.crt, hubble/tls.crt, hubble/tls.key]}|' "$1/kustomization.yaml"
}

# write_archive_reserve DIR: lets the archive store flows on a disk that is nearly full.
write_archive_reserve() { sed -i '/TRAWL_ARCHIVE_KEEP_FREE/s/value: [^}]*/value: 1Gi/' "$1/../../base/captured.yaml"; }

# write_disk_history DIR: adds the component, with a small ring that also fits a disk that is nearly full.
write_disk_history() {
  sed -i -e 's/value: 10Gi/value: 256Mi/' -e 's/value: 20%/value: 1Gi/' "$1/../../components/disk-history/captured.yaml"
  sed -i 's|^components:|&\n  - ../../components/disk-history|' "$1/kustomization.yaml"
}

# write_search DIR ADDRESS: adds the component with a directory of the node, also on a disk that is nearly full. The address
# of its Service takes the place of its name, since the cluster may have no DNS.
write_search() {
  local component=$1/../../components/search
  install -d -o 65532 -g 65532 -m 0750 "$DATA_DIR/search"
  sed -i "s|image: victoriametrics/.*|image: ${SEARCH_IMAGE:?is not packed: run images/pack with --search}|" "$component/engine.yaml"
  sed -i 's/value: 20GiB/value: 256MiB/' "$component/node-directory/engine.yaml"
  sed -i "s|//trawl-search[^:]*|//$2|" "$component"/clients/{gateway,worker}.yaml
  sed -i 's|^components:|&\n  - ../../components/search\n  - ../../components/search/node-directory|' "$1/kustomization.yaml"
}

# write_port_mirror DIR: adds the component and its roles.
write_port_mirror() {
  sed -i 's|^components:|&\n  - ../../components/port-mirror\n  - ../../rbac/port-mirror|' "$1/kustomization.yaml"
}

image_line() { printf -- '- {name: %s, digest: "%s"}\n' "${1%@*}" "${1#*@}"; }

# append_site DIR AUDIT-ADDRESS [REPLICAS]: the digests, a mark that restarts pods on a new configuration, how many of each
# run, and the name of the audit sink, which cannot be looked up in a cluster without DNS.
append_site() {
  local mark
  mark=$(cd "$1" && find . -type f ! -name kustomization.yaml -print0 | sort -z | xargs -0 sha256sum | sha256sum | cut -c1-16)
  grep -q '^patches:' "$1/kustomization.yaml" || echo 'patches:' >>"$1/kustomization.yaml"
  cat >>"$1/kustomization.yaml" <<YAML
  - target: {kind: Deployment, name: "trawl-(operator|gateway|worker|mirror)"}
    patch: '[{"op": "add", "path": "/spec/template/metadata/annotations", "value": {"trawl.cloud/configuration": "$mark"}},
      {"op": "replace", "path": "/spec/replicas", "value": ${3:-1}}]'
  - target: {kind: Deployment, name: "trawl-(gateway|mirror)"}
    patch: '[{"op": "add", "path": "/spec/template/spec/hostAliases", "value": [{"ip": "$2", "hostnames": ["trawl-audit.$NAMESPACE.svc"]}]}]'
images:
$(for image in "$CAPTURED_IMAGE" "$OPERATOR_IMAGE" "$GATEWAY_IMAGE" "$WORKER_IMAGE" "$MIRROR_IMAGE"; do image_line "$image"; done)
YAML
}

# print_pod_errors WORKLOAD: what the pods of a workload wait for or last said.
print_pod_errors() {
  local pods
  pods=$(kube get pods -l "app.kubernetes.io/name=$1" -o json)
  jq -r '.items[] | .metadata.name as $pod
      | ([.status.conditions[]? | select(.status == "False" and .message != null) | .message]
         + [.status.containerStatuses[]? | (.state.waiting // .lastState.terminated // empty) | "\(.reason): \(.message // "exit code \(.exitCode)")"])
      | unique[] | "\($pod): \(.)"' <<<"$pods" | while read -r line; do say "$line"; done
  [ "$(jq '.items | length' <<<"$pods")" != 0 ] || say "$1 has no pod; $(kube get events --sort-by=.lastTimestamp -o 'jsonpath={.items[-1:].message}')"
  # A crashed container's last words are in its previous log.
  { kube logs -l "app.kubernetes.io/name=$1" --tail=3 --previous 2>/dev/null || kube logs -l "app.kubernetes.io/name=$1" --tail=3 2>/dev/null; } |
    while read -r line; do say "$1 says: ${line:0:600}"; done || true
}

# wait_for_webhooks SAMPLE: until the API server gets an answer about a sample, which is not kept.
wait_for_webhooks() {
  local start answer=''
  start=$(now_ms)
  until answer=$(kube apply --dry-run=server -f "$1" 2>&1); do
    if [ $(($(now_ms) - start)) -gt 30000 ]; then
      print_pod_errors trawl-operator
      die "the webhooks do not answer after 30 s: ${answer:0:400}"
    fi
    sleep 0.2
  done
  say "the webhooks answer ($(seconds_since "$start"))"
}
