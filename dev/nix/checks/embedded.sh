# shellcheck shell=bash
# The unit trawl-install, with its own PATH: it renders a whole installation, and keeps its keys.

unit=$toplevel/systemd/system/trawl-install.service
mapfile -t environment < <(sed -n 's/^Environment="\(.*\)"$/\1/p' "$unit")
script=$(sed -n 's/^ExecStart=\([^ ]*\).*/\1/p' "$unit")
mkdir state
echo '{"fields": {}, "objects": [], "patches": [], "starter": []}' >site.json

# render NAME OPENSSL-FLAG: the certificate of the gateway must be valid for that name.
render() {
  printf %s "$1" >name
  env -i "${environment[@]}" STATE_DIRECTORY="$PWD/state" TMPDIR="$PWD" "$script" "$PWD/name" "$PWD/manifests/trawl.yaml" "$PWD/site.json"
  sed -n '/^  tls.crt: /,/^  tls.key:/s/^    //p' manifests/trawl.yaml | base64 -d |
    openssl verify -x509_strict -purpose sslserver -CAfile state/keys/ca.crt "$2" "$1"
}

# internet_rules SITE-FIELDS: prints how many rules let analyzers reach public addresses.
internet_rules() {
  echo "{$1, \"objects\": [], \"patches\": [], \"starter\": []}" >site.json
  render sensor-1.example -verify_hostname >&2
  sed -n '/^  name: trawl-content$/,/^---/p' manifests/trawl.yaml | grep -c 'cidr: 0.0.0.0/0' || true
}

render sensor-1.example -verify_hostname
if grep -x '  name: trawl-search' manifests/trawl.yaml; then exit 1; fi
keys=$(cat state/keys/*)
ln -s gone manifests/old.yaml
render 192.0.2.5 -verify_ip
[ ! -L manifests/old.yaml ]
[ ! -s manifests/trawl-starter.yaml ]
echo '{"fields": {"content": {"proxy": "http://proxy.example:3128"}}, "backend": {"s3": {"endpoint": "https://s3.example", "bucket": "captures", "region": "a"}}, "upstream": {"directory": {"path": "/var/lib/trawl/rules"}},
  "objects": [], "patches": [], "search": {"retentionDays": 9, "sizeMiB": 64}, "starter": [{"kind": "CapturePolicy"}]}' >site.json
render sensor-2.example -verify_hostname
[ "$(grep -c 'BEGIN CERTIFICATE' manifests/trawl.yaml)" -gt 50 ] || { echo "a download does not trust a public bucket"; exit 1; }
grep -Fx '{"kind":"CapturePolicy","spec":{"retention":"7d"}}' manifests/trawl-starter.yaml
[ "$(grep -c 'objectset.rio.cattle.io/prune: "false"' manifests/trawl.yaml)" = "$(grep -cxE 'kind: (CustomResourceDefinition|Namespace)' manifests/trawl.yaml)" ]
[ "$(cat state/keys/*)" = "$keys" ]
[ "$(stat -c %a manifests/trawl.yaml)" = 600 ]
for wanted in 'url: https://sensor-2.example:30443' 'nodePort: 30443' 'externalTrafficPolicy: Local' '"ceiling": "7d"' proxy.example \
  'mirror-providers:' 'path: /var/lib/trawl/audit' 'trawl/mirror@sha256:' \
  'trawl/search@sha256:' 'path: /var/lib/trawl/search' 'value: 9d' 'value: 64MiB' TRAWL_SEARCH_URL expire-observations; do
  grep -F "$wanted" manifests/trawl.yaml || { echo "the manifests lack $wanted"; exit 1; }
done
grep -A1 KEEP_FREE manifests/trawl.yaml | grep -E 'value: [0-9]+MiB'
if grep 'suricataUpdate\|system:authenticated\|CONFIGURATION_HASH\|image: [^@]*$' manifests/trawl.yaml; then exit 1; fi
[ "$(internet_rules '"fields": {}')" = 1 ]
[ "$(internet_rules '"fields": {}, "upstream": {"directory": {"path": "/var/lib/trawl/rules"}}')" = 0 ]
[ "$(internet_rules '"fields": {"content": {"proxy": "http://proxy.example:3128"}}')" = 0 ]
