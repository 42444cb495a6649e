# shellcheck shell=bash disable=SC2154 # Nix sets $deployment, $fields and $out
# Writes trawl.yaml of an embedded installation, and validates it. install.sh adds the key of the machine.
set -a
# shellcheck source=/dev/null
. "$deployment/images.env"
set +a
jq '{
  apiVersion: "config.trawl.cloud/v1",
  images: {runner: env.RUNNER_IMAGE, reporter: env.REPORTER_IMAGE, sensor: env.SENSOR_IMAGE},
  analyzers: {suricata: {image: env.SURICATA_IMAGE}, zeek: {image: env.ZEEK_IMAGE}},
  store: {profile: "node-directory", backend: {directory: {path: "/var/lib/trawl/captures"}}},
  secrets: {runner: "trawl-store-runner"},
  sensor: {stateDirectory: "/var/lib/trawl/sensor"}
} * . | .analyzers.suricata.upstream //= {suricataUpdate: {}}' <<<"$fields" >"$out"

# The check needs a key. This one is not installed.
jq '.signing.publicKeys += ["GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo="]' "$out" >trawl.yaml
trawl-operator config check trawl.yaml
