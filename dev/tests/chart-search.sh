#!/usr/bin/env bash
# What the values of the search engine render, and that the components of kustomize give the same. Needs no server.
set -euo pipefail
PROGRAM=chart-search
for lib in ../lib/common ../lib/prebuilt checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done

CHART=${1:?usage: dev/tests/chart-search.sh CHART} WORK=$(mktemp -d) KUBECTL=$("$DEV_DIR/tool" kubectl)
trap 'rm -rf "$WORK"' EXIT
export KUBECONFIG=/dev/null
need_helm
S3=(--set 'store.s3.endpoint=https://s3.example,store.s3.bucket=captures,audit.s3.endpoint=https://s3.example,audit.s3.bucket=ledger')
OWN=(--set search.url=https://logs.example)

template() { helm template trawl "$CHART" -n sensors --set search.enabled=true "$@"; }
to_objects() { "$KUBECTL" patch --local -f - --type merge -p '{}' -o json | jq -s 'INDEX("\(.kind)/\(.metadata.name)")' >"$WORK/objects"; }
render() { template "$@" | to_objects; }
# kustomize COMPONENT...
kustomize() {
  jq -n '{namespace: "sensors", resources: ["../base"], transformers: ["../components/search/image-name"],
    components: ($ARGS.positional | map("../components/" + .))}' --args "$@" \
    >"$WORK/deploy/site/kustomization.yaml"
  "$KUBECTL" kustomize "$WORK/deploy/site" | to_objects
}
query() { jq -rcS "$@" "$WORK/objects"; }
pod() { query ".\"Deployment/trawl-$1\".spec.template.spec | $2"; }
kinds() { query '[.[] | select(.metadata.name | test("search")).kind] | sort | join(" ")'; }
directories() { query '."DaemonSet/trawl-captured".spec.template.spec.initContainers[0].args'; }
# summary: all that concerns search, without digests, with sizes in MiB, variables expanded and lists in one order.
summary() {
  # shellcheck disable=SC2016 # a reference to a variable, as the kubelet expands it
  query 'def mine: map(select(.name | test("search"; "i")));
    [(.[] | select(.metadata.name | test("search")) | del(.metadata.annotations)),
      (."Deployment/trawl-gateway", ."Deployment/trawl-worker" | .spec.template.spec | .volumes, .containers[0].env, .containers[0].volumeMounts | mine)]
    | walk(if type == "array" then sort elif type != "string" then .
      elif test("^[0-9]+GiB$") then "\(rtrimstr("GiB") | tonumber * 1024)MiB" else sub("[$][(]POD_NAMESPACE[)]"; "sensors") | sub("@sha256:.*"; "") end)'
}
refused() { check "$1" "$2" template "${@:3}"; }

cp -r "$DEV_DIR/../deploy" "$WORK/"
mkdir "$WORK/deploy/site"

helm template trawl "$CHART" -n sensors | to_objects
equal "search is off by default" "$(summary)" '[[],[],[],[],[],[]]'
captured=$(query '."DaemonSet/trawl-captured"')
render
equal "turning it on does not replace captured" "$(query '."DaemonSet/trawl-captured"')" "$captured"
check "which creates its directory" '"/var/lib/trawl/search"' directories
equal "the engine learns the node of its data" "$(pod search '[.initContainers[0].env[].valueFrom[] | .fieldPath // .key]')" '["spec.nodeName","search"]'
equal "the chart holds no password" "$(query '."Secret/trawl-search".data')" null

render --set openshift.enabled=true
of_chart=$(summary)
kustomize search search/node-directory selinux selinux/search-directory
equal "the components give the same for a directory with SELinux" "$(summary)" "$of_chart"
render "${S3[@]}" --set openshift.enabled=true
equal "with S3 the volume outlives the release" "$(query '."PersistentVolumeClaim/trawl-search".metadata.annotations[]')" keep
of_chart=$(summary)
kustomize search
equal "and the component gives the same" "$(summary)" "$of_chart"
render --set search.url=https://logs.example:9428,search.tenant=0:0
of_chart=$(summary)
kustomize search/external
equal "also for an engine of the user's" "$(summary)" "$of_chart"

render --set search.retention=7d,search.size=1Ti,search.keepFree=5Gi,search.storageClass=fast,search.volumeSize=2Ti \
  --set 'search.image=own/logs:1,search.resources.limits.memory=4Gi,images.pullSecrets={pull}'
equal "the values reach the engine" "$(pod search '[.imagePullSecrets[].name, (.containers[0] | .image, .env[].value, .resources[].memory)]')" \
  '["pull","own/logs:1","7d","1048576MiB","5120MiB","4Gi","128Mi"]'
equal "and its claim" "$(query '."PersistentVolumeClaim/trawl-search".spec | [.storageClassName, .resources.requests.storage]')" '["fast","2Ti"]'
render "${S3[@]}" --set search.node=sensor-2,dataDirectory=/var/mnt/trawl
equal "with S3 a directory is on the named node" "$(pod search '[.nodeSelector[], .volumes[0].hostPath.path]')" '["sensor-2","true","/var/mnt/trawl/search"]'
equal "and is created" "$(directories)" '["directories","/var/mnt/trawl/search"]'
render --set-json 'patches={"Deployment/trawl-worker": {"spec": {"template": {"spec": {"volumes": [{"name": "own"}]}}}}}'
equal "patches that replace lists keep the connection" "$(pod worker '[.volumes[].name]')" '["own","search","search-spool"]'
render --set-json 'patches={"Deployment/trawl-search": {"spec": {"template": {"spec": {"containers": [{"name": "own"}]}}}}}'
equal "and the expiry" "$(pod search '[.initContainers[].name]')" '["expiry"]'

render "${OWN[@]}"
equal "an engine of the user's needs only a policy" "$(kinds)" NetworkPolicy
render "${OWN[@]}" --set search.insertUrl=https://insert.example/logs,search.tenant=12:3,search.credentials.token=secret \
  --set 'search.caPem=-----BEGIN CERTIFICATE-----'
equal "its settings reach the worker" "$(pod worker '[.containers[0].env[].value // empty]')" '["https://insert.example/logs","12:3","https://logs.example"]'
equal "its Secret asks for no password" "$(query '."Secret/trawl-search" | [(.metadata.labels, .data | keys[]), (.data.token | @base64d)]')" \
  '["app.kubernetes.io/part-of","ca.crt","token","secret"]'
check "another CA restarts the gateway" search-ca query '."Deployment/trawl-gateway".spec.template.metadata.annotations'

refused "a misspelt value is refused" 'search.retension is no value' --set search.retension=7d
refused "so is a word for true" 'must be true or false' --set-string search.enabled=false
refused "a retention that would mean months" 'search.retention: "7" must be whole days' --set search.retention=7
refused "a size without a unit" 'search.size: "10" must be' --set search.size=10
refused "a size of nothing, which would mean no limit" 'search.size: "0" must be' --set search.size=0
refused "a share as free space" 'search.keepFree: "20%" must be' --set search.keepFree=20%
refused "a volume that is too small" 'search.volumeSize must be larger' --set search.volume=true,search.size=20Gi
refused "a node for a volume" 'search.node names the node of a directory' --set search.node=a,search.storageClass=b
refused "credentials for the bundled engine" 'search.credentials is for an engine of your own' --set search.credentials.password=a
refused "network entries for it" 'network.search is for an engine of your own' --set 'network.search={none}'
refused "a password in a URL" 'search.url must be' --set search.url=https://user:password@logs.example
refused "a URL without a scheme" 'search.insertUrl must be' "${OWN[@]}" --set search.insertUrl=logs.example:9481
refused "a tenant of one number" 'search.tenant: "12" must be two numbers' "${OWN[@]}" --set search.tenant=12
refused "or of too large a number" 'search.tenant' "${OWN[@]}" --set search.tenant=4294967296:0
refused "a user without a password" 'search.credentials must be' "${OWN[@]}" --set search.credentials.username=a
refused "the name of a file as a CA" 'search.caPem must be certificates' "${OWN[@]}" --set search.caPem=ca.crt
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
