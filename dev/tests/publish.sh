#!/usr/bin/env bash
# The commands of the release workflow, with a registry on the loopback interface of a node that has none of Trawl's images.
# 'dev/test publish' starts the cluster. GitHub's releases and signing without a key cannot be tested here.
set -euo pipefail
PROGRAM=dev/tests/publish.sh
for lib in ../lib/{common,packages,prebuilt,process,analyst,operations} checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
need_helm
PATH=$PATH:$(prebuilt cosign=3.0.4)

PROGRAMS=${TRAWL_PROGRAMS:-$(target_directory)/debug}
TRAWLCTL=$PROGRAMS/trawlctl TRAWL_KUBECTL=$("$DEV_DIR/tool" kubectl) VERSION=$("$DEV_DIR/release" --version)
NAMESPACE=trawl-system REGISTRY=127.0.0.1:5000/owner/trawl PUBLIC_REGISTRY=127.0.0.1:5000/public WORK=$(mktemp -d)
S=$WORK
trap 'stop_process registry; rm -rf "$WORK"' EXIT
cd "$WORK"
export COSIGN_PASSWORD=''

on_node() { nsenter --net="/run/netns/$NODE_NETNS" "$@"; }
offline() { unshare --net "$@"; }
push() { on_node "$DEV_DIR/publish" registry release --plain-http; }
verify() { offline cosign verify-blob --key cosign.pub --insecure-ignore-tlog --bundle release/SHA256SUMS-cluster.sigstore.json "$1"; }

start_registry() {
  echo "{version: 0.1, storage: {filesystem: {rootdirectory: $WORK/registry}}, http: {addr: '${REGISTRY%%/*}'}}" >registry.yaml
  spawn registry nsenter --net="/run/netns/$NODE_NETNS" docker-registry serve "$WORK/registry.yaml"
  wait_for 30 "the registry" registry on_node curl -f --noproxy '*' "http://${REGISTRY%%/*}/v2/"
}

# redirect_public_registry: makes skopeo ask the test's registry instead of the public one. skopeo runs on the node to reach it.
redirect_public_registry() {
  install -D /dev/stdin .config/containers/registries.conf <<TOML
[[registry]]
prefix = "docker.io"
location = "$PUBLIC_REGISTRY"
insecure = true
TOML
  install -D /dev/stdin bin/skopeo <<SH
#!/bin/sh
HOME=$WORK exec nsenter --net=/run/netns/$NODE_NETNS $(type -P skopeo) "\$@"
SH
}
release() { PATH=$WORK/bin:$PATH "$DEV_DIR/release" --cluster --images images --registry $REGISTRY --out release; }
public_images() { sed -n 's|.*image: "\?\(docker.io/[^"]*\).*|\1|p'; }

test_public_images() {
  local image
  redirect_public_registry
  start_registry
  refuses "a release fails without the digest of a public image" 'cannot look up the digest of docker.io/' release
  for image in $(public_images <"$DEV_DIR/../deploy/chart/values.yaml"); do
    on_node skopeo copy --quiet --preserve-digests --dest-tls-verify=false oci-archive:images/zeek-stand-in.tar "docker://$PUBLIC_REGISTRY/${image#*/}"
  done
  release
  stop_process registry
  equal "the chart names each public image by version and digest" "$(helm show values release/trawl-*.tgz | public_images)" \
    "$(public_images <"$DEV_DIR/../deploy/chart/values.yaml" | sed "s/\$/@${ZEEK_IMAGE#*@}/")"
  lacks "so it allows no tags" allowTags helm template trawl release/trawl-*.tgz --set 'network.apiServer[0].port=6443'
}

# search_image [IMAGES]: in a shipped overlay with the search engine and with these entries of its own.
search_image() (
  cd "$(mktemp -d -p "$WORK")" && cp -r "$DEV_DIR/../deploy" . && cd deploy/overlays/directory
  touch trawl.yaml url ca.crt private-key.pem tls.{crt,key}
  sed -i -e '/path: network.yaml/d' -e 's|^components:|&\n  - ../../components/search|' -e "\$a images: [${1:-}]" kustomization.yaml
  "$TRAWL_KUBECTL" kustomize . | sed -n 's/.* image: \(.*victoria-logs\):.*/\1/p'
)

test_files() {
  skopeo copy --quiet oci-archive:release/captured.tar oci:layout:captured && umoci raw unpack --image layout:captured captured
  succeeds "an image has the licences of its crates and libraries" ls captured/usr/share/doc/{trawl/licenses.txt,libc6/copyright}
  lacks "install.yaml binds no role to all users" system:authenticated cat release/install.yaml
  equal "an overlay qualifies the search engine's image" "$(search_image)" docker.io/victoriametrics/victoria-logs
  equal "unless it has an entry for the short name" \
    "$(search_image '{name: victoriametrics/victoria-logs, newName: mirror.example/victoria-logs}')" mirror.example/victoria-logs
}

test_signature() {
  offline cosign generate-key-pair
  refuses "unsigned files are not uploaded" 'is not signed' offline "$DEV_DIR/publish" github release
  succeeds "the checksums are signed" offline "$DEV_DIR/publish" sign release cluster --key cosign.key
  succeeds "also a second time" offline "$DEV_DIR/publish" sign release cluster --key cosign.key
  succeeds "cosign accepts the signature" verify release/SHA256SUMS-cluster
  sed 1d release/SHA256SUMS-cluster >changed
  refuses "but not for another list" 'invalid signature' verify changed
  equal "the list covers every file" "$(env -C release sha256sum --check SHA256SUMS-cluster | sed 's/: OK$//' | sort)" \
    "$(find release -type f ! -name 'SHA256SUMS*' -printf '%P\n' | sort)"
}

test_push() {
  refuses "a registry that is down is named" "cannot push .* to $REGISTRY" push
  start_registry
  echo >>release/crds.yaml
  refuses "changed files are not pushed" 'have changed since they were built' push
  truncate --size=-1 release/crds.yaml
  succeeds "images and chart are pushed" push
  succeeds "also a second time" push
}

# The analyzers are not part of a release, so the node gets local images of them.
test_installation() {
  local key
  "$DEV_DIR/cluster" load --name "${NODE_NAME#node-}" images/{suricata,zeek-stand-in}.tar >/dev/null
  succeeds "Helm installs from the registry" on_node helm install trawl "oci://$REGISTRY/charts/trawl" --plain-http --version "$VERSION" \
    -n $NAMESPACE --create-namespace --set "config.analyzers.suricata.image=$SURICATA_IMAGE,config.analyzers.zeek.image=$ZEEK_IMAGE"
  kube label node "$NODE_NAME" --overwrite trawl.cloud/sensor=true
  succeeds "its pods run" wait_for_rollout
  succeeds "a tap runs" create_tap
  succeeds "a capture starts" start_capture first 3s
  succeeds "and completes" kube wait capturejob/first --for='jsonpath={.status.phase}=Completed' --timeout=120s
  succeeds "it is downloaded" trawlctl capture download first -o first.pcapng
  key=$(kube get configmap trawl-config -o 'jsonpath={.data.public-keys}')
  succeeds "with a valid signature" trawlctl capture verify first.pcapng --manifest first.pcapng.manifest.json --manifest-key "$key"
  succeeds "and all packets" "$PROGRAMS/trawl-traffic" verify first.pcapng --stream 0 --expect 100
  equal "the node has pulled each image by its digest" \
    "$(ctr -a "$CONTAINERD_SOCKET" -n k8s.io images list --quiet | sed -n "s|^$REGISTRY/\(.*\)@sha256:.*|\1|p" | sort -u | xargs)" \
    'captured gateway operator reporter runner sensor worker'
}

"$DEV_DIR/../images/pack" --out images --binaries "$PROGRAMS" --licenses --analyzers >/dev/null
# shellcheck source=/dev/null
. images/images.env
test_public_images
test_files
test_signature
test_push
test_installation
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
