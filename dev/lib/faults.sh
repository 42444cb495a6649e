# shellcheck shell=bash
# What the fault table needs beside an installation: a certificate for the peers that stand between programs and the
# servers that they talk to, and a way to take their redirections back.

# faults_prepare DIR: callers have loaded overlay.sh and started the installation.
faults_prepare() {
  mkdir -p "$1"
  write_certificate "$1" "DNS:kubernetes,DNS:kubernetes.default,DNS:kubernetes.default.svc,IP:${SERVICE_CIDR%.0/24}.1,IP:$HOST_IP"
  export TRAWL_FAULTS_TLS=$1
}

# faults_clear: the table of a run that was killed. A run that ended has removed it itself.
faults_clear() {
  [ -z "${TRAWL_FAULTS_TLS:-}" ] || nft delete table ip "trawl-faults-$MIRROR_PEER" 2>/dev/null || true
}
