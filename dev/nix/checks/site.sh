# shellcheck shell=bash
# The analyzers of patched-site.nix are in every output that has or names an analyzer.

configuration=$(sed -n 's/^Environment="CONFIGURATION=\(.*\)"$/\1/p' "$toplevel/systemd/system/trawl-install.service")
for name in suricata zeek; do
  directory=${!name}
  reference=$(cut -d = -f 2 "$directory/images.env")
  mkdir "$name" && tar -xf "$directory/$name.tar" -C "$name"
  umoci raw unpack --rootless --image "$name:$(umoci ls --layout "$name")" "$name-root"
  [[ $(readlink "$name-root/usr/bin/$name") == *-$name-99.1/* ]] || { echo "oci-$name ignores site.nix"; exit 1; }
  grep -F "$reference" "$manifests/images.env"
  grep -F "$reference" "$configuration"
  cmp "$directory/$name.tar" "$(grep -o "[^ ]*-trawl-$name.tar" <<<"$preloaded")"
  jq -e --arg purl "pkg:nix/$name@99.1" 'any(.components[]; .purl == $purl)' "$sbom"/*.cdx.json
done
jq -e 'any(.components[]; .name == "k3s")' "$sbom"/*.cdx.json
jq -e --argjson checked "$software" '. == $checked and .lastModified > 0 and [.analyzers[].version] == ["99.1", "99.1"]' \
  "$toplevel/trawl/software.json"
