# shellcheck shell=bash
# Gives the demo's Suricata its rules as most installations get them. Callers have installed Trawl, and defined kube.

# use_suricata_update: serves the rules of the node on the host's end of its link, and has suricata-update download them.
# It adds Suricata's own event rules.
use_suricata_update() {
  local overlay=$STATE_DIR/overlay/deploy/overlays/$TRAWL_STORE port url
  port=$(free_port 18080)
  url=http://$HOST_IP:$port/local.rules
  spawn rule-server busybox httpd -f -p "$HOST_IP:$port" -h "$DATA_DIR/rules"
  wait_for 10 "the rules on $url" rule-server curl -fsS "$url"
  sed -i -e "s|{directory: {path: /var/lib/trawl/rules}}|{suricataUpdate: {arguments: [\"--url=$url\"]}}|" \
    -e 's/refreshSeconds: 5/refreshSeconds: 30/' "$overlay/trawl.yaml"
  grep suricataUpdate "$overlay/trawl.yaml" | sed 's/^ */  | /'
  cat >>"$overlay/network.yaml" <<YAML
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: trawl-content}
spec:
  egress: [{to: [{ipBlock: {cidr: $HOST_IP/32}}], ports: [{protocol: TCP, port: $port}]}]
YAML
  kube apply --server-side --field-manager trawl-install --force-conflicts -k "$overlay" >/dev/null
  # The operator reads the configuration when it starts.
  local old
  old=$(kube get pods -l app.kubernetes.io/name=trawl-operator -o name)
  kube rollout restart deployment/trawl-operator >/dev/null
  kube rollout status deployment/trawl-operator --timeout=90s >/dev/null
  kube wait "$old" --for=delete --timeout=90s >/dev/null
}
