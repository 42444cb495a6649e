# shellcheck shell=bash
# Makes the Helm chart and the plain manifests of a release with kustomize, so that deploy/ and crds/ are their only source.

# is_unpublished REGISTRY: whether the images stay on this machine.
is_unpublished() { [ "$1" = localhost/trawl ]; }

. "$DEV_DIR/../images/parts.sh"

copy_sources() {
  git ls-files -z --cached --others --exclude-standard deploy crds | xargs -0 cp --parents -t "$work"
  mv "$work/deploy/chart" "$chart"
  mkdir "$chart/manifests"
}

# image PART: its reference, by digest, from the directory $images.
image() { sed -n "s/^${1^^}_IMAGE=//p" "$images/images.env" | grep . || die "$images has no image of $1"; }

pin_images() {
  local part
  for part in "${RELEASED_IMAGES[@]}"; do
    sed -i "s|image: localhost/trawl/$part$|image: $(image "$part")|" "$work"/deploy/{base,components/*}/*.yaml
  done
  for part in runner reporter sensor; do echo "$part: $(image $part)"; done >"$chart/manifests/images.yaml"
}

# pin_public_images: adds to each image in the chart's values the digest that its registry has for the tag.
pin_public_images() {
  local public image digest
  mapfile -t public < <(grep -oP 'image: "?\K[^" ]+' "$chart/values.yaml" | grep -v @)
  for image in "${public[@]}"; do
    skopeo inspect --raw --retry-times 3 "docker://$image" >"$work/manifest" && digest=$(skopeo manifest-digest "$work/manifest") ||
      die "cannot look up the digest of $image; skopeo's message is above. Give skopeo a mirror, or write the digest into deploy/chart/values.yaml"
    sed -i "s|$image|&@$digest|" "$chart/values.yaml"
  done
}

# blank_overlay NAME: with empty files in place of those of a site.
blank_overlay() (
  cd "$work/deploy/overlays/$1" || exit
  mkdir -p credentials/{runner,operator,gateway,ledger}
  touch trawl.yaml url ca.crt private-key.pem tls.{crt,key} credentials/{runner,operator,gateway,ledger}/{access-key-id,secret-access-key}
  sed -i '/^  - path: network.yaml/d' kustomization.yaml
)

# render RESOURCES COMPONENTS [PATCHES [TRANSFORMERS]]: each a list in YAML's flow style, with paths below deploy/.
render() {
  mkdir -p "$work/deploy/variant"
  printf '%s\n' 'namespace: trawl-system' "resources: [$1]" "components: [$2]" "patches: [${3:-}]" "transformers: [${4:-}]" \
    >"$work/deploy/variant/kustomization.yaml"
  "$kubectl" kustomize "$work/deploy/variant"
}

# objects_by_name <YAML: one JSON object, with the keys Kind/name.
objects_by_name() {
  KUBECONFIG=/dev/null "$kubectl" patch --local -f - --type merge -p '{}' -o json | jq -s 'INDEX("\(.kind)/\(.metadata.name)")'
}

# render_overlay OVERLAY COMPONENT...: the chart gets the overlay once, and for each component what kustomize changes in it.
# So the chart grows with the number of components, and not with the number of their combinations.
render_overlay() {
  local base=$chart/manifests/$1 name components overlaps
  render "../overlays/$1" '' >"$base.yaml"
  objects_by_name <"$base.yaml" >"$work/overlay.json"
  for name in "${@:2}"; do
    components=../components/$name
    [ ! -d "deploy/rbac/$name" ] || components+=", ../rbac/$name"
    render "../overlays/$1" "$components" | objects_by_name |
      jq -c -L dev/lib --slurpfile old "$work/overlay.json" 'include "changes"; [changes($old[0]; .; [])]' >"$base+$name.json"
  done
  overlaps=$(jq -rs -L dev/lib 'include "changes"; add | overlaps' "$base"+*.json)
  [ -z "$overlaps" ] || die "the chart cannot combine two components of the overlay $1, because both change $overlaps"
}

make_chart() {
  render_overlay s3 web-identity disk-history hubble port-mirror
  render_overlay directory audit-volume disk-history hubble port-mirror
  render '' ../components/monitoring >"$chart/manifests/monitoring.yaml"
  render '' ../components/openshift >"$chart/manifests/openshift.yaml"
  render '' ../components/pod-names >"$chart/manifests/pod-names.yaml"
  render '' ../components/search '' ../components/search/image-name >"$chart/manifests/search.yaml"
  render ../../crds '' >"$chart/manifests/crds.yaml"
  sed -i -e '/^#/d' -e "s/0\.0\.0/$version/" "$chart/Chart.yaml"
  sed -i "s|registry: localhost/trawl|registry: $registry|" "$chart/values.yaml"
  tar -C "$work" --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner -c trawl | gzip -n >"$out/trawl-$version.tgz"
}

make_manifests() {
  local of_site='trawl-(config|gateway|gateway-tls|manifest-key|store-.*|ledger-operator)' kind patches=''
  for kind in ConfigMap Secret; do
    patches+="{target: {kind: $kind, name: '$of_site'}, patch: '{kind: $kind, metadata: {name: any}, \$patch: delete}'}, "
  done
  render ../overlays/s3 '' "$patches" >"$out/install.yaml"
  sed -i "s|image: localhost/trawl/|image: $registry/|" "$out/install.yaml"
  render '../../crds, ../namespace' '' >"$out/crds.yaml"
}

# make_chart_and_manifests OUT WORK IMAGES VERSION REGISTRY KUBECTL: writes trawl-VERSION.tgz, install.yaml and crds.yaml into OUT.
# IMAGES is what images/pack wrote. The current directory must be the top of the repository.
make_chart_and_manifests() {
  local out=$1 work=$2 images=$3 version=$4 registry=$5 kubectl=$6 chart=$2/trawl
  copy_sources
  pin_images
  is_unpublished "$registry" || pin_public_images
  blank_overlay s3
  blank_overlay directory
  make_manifests
  make_chart
}
