# shellcheck shell=bash
# Creates the CAs of a new k3s server in its directory $1. k3s would date them by the clock, which may be wrong by years, and
# never makes them again. Every certificate that k3s issues begins when its CA begins.
set -euo pipefail
umask 077
server=$1
# Deletes the loopback certificate of the API server, which is dated by the clock and is created again at the start.
rm -rf "$server/tls/temporary-certs"
if [ -e "$server/tls" ] || [ -e "$server/db" ]; then exit 0; fi

rm -rf "$server/tls.new"
mkdir -p "$server/tls.new/etcd"
cd "$server/tls.new"
for ca in client-ca server-ca request-header-ca etcd/peer-ca etcd/server-ca; do
  openssl ecparam -name prime256v1 -genkey -noout -out $ca.key
  # The random part tells the CAs of two sensors apart.
  openssl req -x509 -key $ca.key -subj "/CN=k3s-${ca/\//-}@$(openssl rand -hex 8)" -out $ca.crt \
    -not_before 19800101000000Z -not_after 99991231235959Z -addext keyUsage=critical,digitalSignature,keyCertSign
done
sync ./* etcd/* .
mv -T "$server/tls.new" "$server/tls"
sync "$server"
