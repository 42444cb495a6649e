# shellcheck shell=bash
# Fills deploy/overlays/embedded for this machine, and renders it into the file $2. The file $1 has the name by which users
# reach the machine, and the file $3 what trawl.json adds. Keys are made once, and kept in $STATE_DIRECTORY.
set -euo pipefail
umask 077
name=$(<"$1") manifest=$2 site=$3 keys=$STATE_DIRECTORY/keys
# Fixed dates, because the clock may not be set yet.
new_key=(-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -not_before 20250101000000Z -not_after 20991231000000Z)

if [ ! -d "$keys" ]; then
  mkdir -p "$keys.new"
  openssl genpkey -algorithm ed25519 -out "$keys.new/private-key.pem"
  openssl req -x509 "${new_key[@]}" -subj /CN=trawl-gateway-ca -addext keyUsage=critical,keyCertSign \
    -keyout "$keys.new/ca.key" -out "$keys.new/ca.crt"
  sync "$keys.new"/*
  mv "$keys.new" "$keys"
  sync "$STATE_DIRECTORY"
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -r --no-preserve=mode "$DEPLOYMENT/deploy" "$DEPLOYMENT/crds" "$work/"
cd "$work/deploy/overlays/directory"
cp "$keys/ca.crt" "$keys/private-key.pem" ../embedded/network.yaml .

case $name in
  *:*) subject=IP:$name host="[$name]" ;;
  *[!0-9.]*) subject=DNS:$name host=$name ;;
  *) subject=IP:$name host=$name ;;
esac
printf 'https://%s:30443' "$host" >url
openssl req -x509 "${new_key[@]}" -CA ca.crt -CAkey "$keys/ca.key" -subj /CN=trawl-gateway -keyout tls.key -out tls.crt \
  -addext basicConstraints=critical,CA:FALSE -addext extendedKeyUsage=serverAuth -addext "subjectAltName=$subject"

public_key=$(openssl pkey -in private-key.pem -pubout -outform DER | tail -c 32 | base64)
jq --arg key "$public_key" --slurpfile site "$site" '$site[0] as $site | . * $site.fields
  | .store.backend |= ($site.backend // .) | .analyzers.suricata.upstream |= ($site.upstream // .)
  | .signing.publicKeys += [$key]' "$CONFIGURATION" >trawl.yaml
trawl-operator config check trawl.yaml
# A download trusts no other authorities, also when the gateway sends it on to a bucket.
jq -r --rawfile public "$PUBLIC_AUTHORITIES" '.store.backend.s3 // empty | .caPem // $public' trawl.yaml |
  sed -n '/^-----BEGIN CERTIFICATE-----/,/^-----END/p' >>ca.crt
sed -i "s/CONFIGURATION_HASH/sha256-$(sha256sum trawl.yaml | cut -c1-16)/" ../embedded/kustomization.yaml

mkdir -p "${manifest%/*}"
# Removes dangling links to manifests of other versions. With one of them k3s applies no manifest.
for link in "${manifest%/*}"/*; do [ -e "$link" ] || rm -f "$link"; done
mkdir ../site
jq '{apiVersion: "v1", kind: "List", items: .objects}' "$site" >../site/objects.yaml
# Analyzers reach port 443 of public addresses only for a download that does not go through the proxy of trawl.json.
jq --slurpfile config trawl.yaml '$config[0] as $config
  | any($config.analyzers | .suricata, .zeek | .upstream; .suricataUpdate or .archive) as $downloads
  | (.fields.content.proxy and ($config.content.noProxy | length) == 0) as $proxied
  | {cidr: "0.0.0.0/0", except: ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "169.254.0.0/16"]} as $public
  | {op: "add", path: "/spec/egress/-", value: {to: [{ipBlock: $public}], ports: [{protocol: "TCP", port: 443}]}} as $open
  | if $downloads and ($proxied | not) then .patches += [{target: {kind: "NetworkPolicy", name: "trawl-content"}, patch: ([$open] | tojson)}] else . end
  | {resources: (["../embedded"] + if .objects == [] then [] else ["objects.yaml"] end), patches}' "$site" >../site/kustomization.yaml
if jq -e .search "$site" >/dev/null; then
  disk=$(($(stat --file-system --format '%b * %S' "$STATE_DIRECTORY") >> 20))
  # It stops storing while the status still calls the space enough, and later than the disk history stops growing.
  min_free=$((disk / 6 < 10240 ? disk / 6 : 10240))
  # The engine's pod takes back the days that 0.4.0 has set aside after a clock jump.
  if [ -d /var/lib/trawl/search-set-aside ]; then
    chown 65532:65532 /var/lib/trawl/search-set-aside
    mv --no-target-directory /var/lib/trawl/search{-,/}set-aside || true
  fi
  jq --argjson disk $disk --argjson minFree $min_free '.search | {
      RETENTION: "\(.retentionDays)d",
      SIZE: "\([.sizeMiB // $disk / 10, $disk / 2] | min | floor)MiB",
      KEEP_FREE: "\($minFree)MiB"
    } | {apiVersion: "apps/v1", kind: "Deployment", metadata: {name: "trawl-search"},
      spec: {template: {spec: {containers: [{name: "search", env: [to_entries[] | {name: .key, value}]}]}}}}' "$site" >../site/search.yaml
  jq '.namespace = "trawl-system" | .components = ["../../components/search", "../../components/search/node-directory"]
    | .patches += [{path: "search.yaml"}]' ../site/kustomization.yaml >../site/with-search.yaml
  mv ../site/{with-search,kustomization}.yaml
fi
kubectl kustomize ../site >"$manifest.new"
mv "$manifest.new" "$manifest"

# A file of their own, which k3s applies again until the webhooks answer. When it is empty, k3s deletes what it had.
jq -r --slurpfile config trawl.yaml '.starter[]
  | if .kind == "CapturePolicy" then .spec.retention = ($config[0].retention.ceiling // "30d") end | "---", tojson' "$site" >"$manifest.new"
mv "$manifest.new" "${manifest%/*}/trawl-starter.yaml"
