#!/usr/bin/env bash
# No overlay, component or value leaves the local audit ledger in a place that ends with the operator's pod. Needs no server.
set -euo pipefail
PROGRAM=chart-ledger
for lib in ../lib/common ../lib/prebuilt checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done

CHART=${1:?usage: dev/tests/chart-ledger.sh CHART} WORK=$(mktemp -d) KUBECTL=$("$DEV_DIR/tool" kubectl)
trap 'rm -rf "$WORK"' EXIT
export KUBECONFIG=/dev/null
need_helm

# ledger <YAML: the kind of volume at audit.directory. With `none`, the read-only root lets the operator use only a bucket.
ledger() {
  # shellcheck disable=SC2016 # variables of jq
  awk -v RS='\n---\n' '/(^|\n)kind: Deployment\n/ { print "---\n" $0 }' | "$KUBECTL" patch --local -f - --type merge -p '{}' -o json |
    jq -r 'select(.metadata.name == "trawl-operator").spec.template.spec | . as $pod | .containers[0]
      | [.volumeMounts[] | . as $mount | select("/var/lib/trawl/audit" | startswith($mount.mountPath))
        | $pod.volumes[] | select(.name == $mount.name) | del(.name) | keys[]]
      + if .securityContext.readOnlyRootFilesystem then [] else ["root"] end | join(" ") | sub("^$"; "none")'
}
of_chart() { helm template trawl "$CHART" "$@" | ledger; }
# of_overlay NAME [COMPONENT...]
of_overlay() {
  jq -n --arg overlay "$1" '{resources: ["../overlays/" + $overlay], components: ($ARGS.positional | map("../components/" + .))}' \
    --args "${@:2}" >"$WORK/deploy/site/kustomization.yaml"
  "$KUBECTL" kustomize "$WORK/deploy/site" | ledger
}

cp -r "$DEV_DIR"/../{crds,deploy} "$WORK/"
cd "$WORK/deploy"
mkdir site
for overlay in overlays/{directory,s3}; do
  mkdir -p "$overlay"/credentials/{runner,operator,gateway,ledger}
  touch "$overlay"/{trawl.yaml,url,ca.crt,private-key.pem,tls.{crt,key},credentials/{runner,operator,gateway,ledger}/{access-key-id,secret-access-key}}
  cp "$overlay"/network{.example,}.yaml
done

# The release's install.yaml is the overlay s3.
declare -A EXPECTED=([directory]=hostPath [embedded]=hostPath [s3]=none)
for overlay in overlays/*; do
  overlay=${overlay#*/} components=()
  for component in components/*; do
    case $overlay:${component#*/} in *:audit-volume | embedded:port-mirror) ;; *) components+=("${component#*/}") ;; esac
  done
  equal "the overlay $overlay keeps its ledger" "$(of_overlay "$overlay")" "${EXPECTED[$overlay]}"
  equal "also with all other components" "$(of_overlay "$overlay" "${components[@]}")" "${EXPECTED[$overlay]}"
  equal "and on a volume with audit-volume" "$(of_overlay "$overlay" audit-volume "${components[@]}")" persistentVolumeClaim
done
sed -i '/audit-volume/s/# - /- /' overlays/directory/kustomization.yaml
equal "the overlay's own line for audit-volume replaces the directory" "$(of_overlay directory)" persistentVolumeClaim
equal "the chart keeps its ledger" "$(of_chart)" hostPath
equal "and on a volume" "$(of_chart --set audit.volume=true)" persistentVolumeClaim
equal "with S3 it has no local one" "$(of_chart --set store.s3.endpoint=https://s3.example,audit.s3.endpoint=https://s3.example,audit.s3.bucket=ledger)" none
check "a bucket that would stay empty is refused" 'audit.s3 needs store.s3' of_chart --set audit.s3.endpoint=https://s3.example,audit.s3.bucket=ledger
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
