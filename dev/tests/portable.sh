#!/usr/bin/env bash
# The programs of 'dev/release --trawlctl' work in a root that has no library, and with the nsswitch.conf of another distribution.
#   usage: dev/tests/portable.sh [PROFILE]   (default: dev)
set -euo pipefail
PROGRAM=dev/tests/portable.sh
for lib in ../lib/common checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
need_root
WORK=$(mktemp -d); trap 'rm -rf "$WORK"' EXIT
ROOT=$WORK/root

# in_root COMMAND...: with a network of its own, whose name server knows one name. $WORK/calls gets its system calls.
in_root() {
  # shellcheck disable=SC2016 # for the inner shell
  unshare --net --pid --fork --mount-proc sh -ec 'ip link set lo up
    dnsmasq --conf-file=/dev/null --pid-file= --no-resolv --no-hosts --local=/example/ --host-record=api.example,127.0.0.9; "$@"' - \
    strace --follow-forks -o "$WORK/calls" -e trace=openat,connect env -i KUBECONFIG=/kubeconfig "$(type -P chroot)" "$ROOT" "$@"
}

"$DEV_DIR/release" --trawlctl --profile "${1:-dev}" --out "$WORK/release"
# Fedora keeps its CAs there.
install -D /etc/ssl/certs/ca-certificates.crt "$ROOT/etc/pki/tls/certs/ca-bundle.crt"
tar -xf "$WORK"/release/trawlctl-*-linux.tar.gz -C "$ROOT"
printf '%s\n' 'hosts: myhostname resolve [!UNAVAIL=return] files dns' 'passwd: sss files' 'services: sss files' >"$ROOT/etc/nsswitch.conf"
echo 'nameserver 127.0.0.1' >"$ROOT/etc/resolv.conf"
echo '{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: "http://api.example:6443"}}]}' >"$ROOT/kubeconfig"
cp "$DEV_DIR/../deploy/samples/capturepolicy-suricata.yaml" "$ROOT/policy.yaml"

check "trawlctl starts" "^trawlctl $("$DEV_DIR/release" --version)" in_root /trawlctl --version
succeeds "it compiles the filter of a policy" in_root /trawlctl lint /policy.yaml
refuses "it finds no API server" '[Cc]onnection refused' in_root /trawlctl tap list
check "but has resolved its name" '6443.*127\.0\.0\.9' cat "$WORK/calls"
# shellcheck disable=SC2016 # for sed
lacks "without looking for a library" '[.]so' sed -n '/kubeconfig/,$p' "$WORK/calls"
succeeds "trawl-appliance starts" in_root /trawl-appliance check --help
succeeds "the archive has the licences" test -s "$ROOT/licenses/crates.txt" -a -s "$ROOT/licenses/glibc.txt" -a -s "$ROOT/licenses/libpcap.txt"
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
