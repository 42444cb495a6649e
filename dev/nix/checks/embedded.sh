# shellcheck shell=bash
# The unit trawl-install, with its own PATH: it renders a whole installation, and keeps its keys.

unit=$toplevel/systemd/system/trawl-install.service
mapfile -t environment < <(sed -n 's/^Environment="\(.*\)"$/\1/p' "$unit")
script=$(sed -n 's/^ExecStart=\([^ ]*\).*/\1/p' "$unit")
mkdir state

# render NAME OPENSSL-FLAG: the certificate of the gateway must be valid for that name.
render() {
  printf %s "$1" >name
  env -i "${environment[@]}" STATE_DIRECTORY="$PWD/state" TMPDIR="$PWD" "$script" "$PWD/name" "$PWD/manifests/trawl.yaml"
  sed -n '/^  tls.crt: /,/^  tls.key:/s/^    //p' manifests/trawl.yaml | base64 -d |
    openssl verify -x509_strict -purpose sslserver -CAfile state/keys/ca.crt "$2" "$1"
}

render sensor-1.example -verify_hostname
keys=$(cat state/keys/*)
ln -s gone manifests/old.yaml
render 192.0.2.5 -verify_ip
[ ! -L manifests/old.yaml ]
render 2001:db8::5 -verify_ip
[ "$(cat state/keys/*)" = "$keys" ]
[ "$(stat -c %a manifests/trawl.yaml)" = 600 ]
for wanted in 'url: https://[2001:db8::5]:30443' 'nodePort: 30443' '"ceiling": "7d"' 'mirror-providers:' 'path: /var/lib/trawl/audit' 'trawl/mirror@sha256:'; do
  grep -F "$wanted" manifests/trawl.yaml || { echo "the manifests lack $wanted"; exit 1; }
done
if grep 'CONFIGURATION_HASH\|image: [^@]*$' manifests/trawl.yaml; then exit 1; fi
