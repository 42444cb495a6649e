#!/usr/bin/env bash
# What the values for platforms and for Hubble render, and that the components of kustomize give the same. Needs no server.
set -euo pipefail
PROGRAM=chart-platform
for lib in ../lib/common ../lib/prebuilt checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done

CHART=${1:?usage: dev/tests/chart-platform.sh CHART} WORK=$(mktemp -d) KUBECTL=$("$DEV_DIR/tool" kubectl)
trap 'rm -rf "$WORK"' EXIT
need_helm
S3=(--set-json 'store.s3={"endpoint": "https://s3.example", "bucket": "captures", "region": "r"}'
  --set-json 'audit.s3={"endpoint": "https://s3.example", "bucket": "ledger", "region": "r"}')

template() { helm template trawl "$CHART" -n sensors "$@"; }
# to_objects: from YAML to $WORK/objects, by Kind/name.
to_objects() {
  KUBECONFIG=/dev/null "$KUBECTL" patch --local -f - --type merge -p '{}' -o json | jq -s 'INDEX("\(.kind)/\(.metadata.name)")' >"$WORK/objects"
}
render() { template "$@" | to_objects; }
query() { jq -cS "$@" "$WORK/objects"; }
selinux_types() { query -r '[.[] | .metadata.name + "=" + (.spec.template.spec.securityContext.seLinuxOptions.type // empty)] | sort | join(" ")'; }
configured_type() { query -r '."ConfigMap/trawl-config".data."trawl.yaml"' | sed -n 's/^ *seLinuxType: //p'; }
constraints() { query '[.[] | select(.kind == "SecurityContextConstraints") | del(.metadata)]'; }
worker_environment() { query -r '[."Deployment/trawl-worker".spec.template.spec.containers[0].env[] | .name + "=" + (.value // "")] | sort | join(" ")'; }
relay_rule() { query '."NetworkPolicy/trawl-hubble".spec.egress | map([.to[0].namespaceSelector.matchLabels[]?, .ports[].port])'; }

# The workloads that need what their constraints do not allow.
refused_by_constraints() {
  # shellcheck disable=SC2016 # variables of jq
  query -r '. as $all | .[] | select(.spec.template) | .spec.template.spec as $pod
    | $all["SecurityContextConstraints/" + if $pod.serviceAccountName == "trawl-captured" then "trawl-captured" else "trawl" end] as $scc
    | ([$pod.volumes[] | keys[] | select(. != "name")] - $scc.volumes)
      + ([$pod.containers[], $pod.initContainers[]? | .securityContext.capabilities.add[]?] - $scc.allowedCapabilities)
      + if $pod.hostNetwork and ($scc.allowHostNetwork | not) then ["hostNetwork"] else [] end
    | select(length > 0) | "\($pod.serviceAccountName): \(.)"'
}

render --set 'network.switches={default},portMirror.secrets={switch}'
empty "no SELinux type is set by default" selinux_types
empty "nor is one configured" configured_type
equal "nor are there constraints" "$(constraints)" '[]'
equal "every Deployment refuses sidecars" "$(query '[.[] | select(.kind == "Deployment") | .spec.template.metadata
  | [.labels."sidecar.istio.io/inject", .annotations."linkerd.io/inject"]] | unique')" '[["false","disabled"]]'

render --set seLinux.type=super_t
equal "the type reaches all that mount the directory store" "$(selinux_types)" 'trawl-captured=super_t trawl-gateway=super_t trawl-operator=super_t'
equal "and the pods that the operator makes" "$(configured_type)" super_t
equal "the rest of the security context stays" "$(query '."DaemonSet/trawl-captured".spec.template.spec.securityContext.supplementalGroups')" '[65532]'
render --set seLinux.type=super_t --set openshift.enabled=true "${S3[@]}"
equal "with S3, operator and gateway stay confined" "$(selinux_types) $(configured_type)" 'trawl-captured=super_t super_t'
check "a whole label is refused as a type" 'seLinux.type: .* must be the name of a type' template --set seLinux.type=system_u:system_r:spc_t:s0

render --set openshift.enabled=true --set diskHistory.size=1Gi --set audit.volume=true --set hubble.enabled=true --set 'network.switches={default},portMirror.secrets={switch}'
equal "OpenShift gets spc_t" "$(configured_type)" spc_t
empty "its constraints allow what the workloads need" refused_by_constraints
equal "only captured may use its own" "$(query '."RoleBinding/trawl-captured-constraints" | [.metadata.namespace, .subjects[][]]')" '["sensors","ServiceAccount","trawl-captured"]'
of_chart="$(selinux_types) $(constraints)"
cp -r "$DEV_DIR/../deploy" "$WORK/"
mkdir "$WORK/deploy/site"
printf '%s\n' 'namespace: sensors' 'resources: [../base]' \
  'components: [../components/openshift, ../components/selinux, ../components/selinux/directory-store]' >"$WORK/deploy/site/kustomization.yaml"
"$KUBECTL" kustomize "$WORK/deploy/site" | to_objects
equal "the components give the same" "$(selinux_types) $(constraints)" "$of_chart"

render --set dataDirectory=/var/mnt/trawl --set diskHistory.size=1Gi
equal "on Talos all data is on the user volume" "$(query '[.. | .hostPath?.path // empty | select(startswith("/var/mnt/trawl") | not)] | unique')" '["/run/trawl"]'

render --set hubble.enabled=true
equal "Relay has TLS by default" "$(worker_environment)" 'HUBBLE_RELAY=https://hubble-relay.kube-system.svc:443 POD_NAME='
render --set hubble.enabled=true,hubble.relay=http://hubble-relay.cilium.svc:80,hubble.cluster=east,hubble.serverName=relay.example
equal "the values of Hubble reach the worker" "$(worker_environment)" \
  'HUBBLE_CLUSTER=east HUBBLE_RELAY=http://hubble-relay.cilium.svc:80 HUBBLE_SERVER_NAME=relay.example POD_NAME='
equal "the policy follows Relay's namespace" "$(relay_rule)" '[["cilium",4245]]'
render --set hubble.enabled=true,hubble.relay=https://relay.example:8443
equal "or the port of another address" "$(relay_rule)" '[[4245,8443]]'
check "an address without a scheme is refused" 'hubble.relay: .* must be https' template --set hubble.enabled=true,hubble.relay=hubble-relay:80

pod_names() {
  query '[([.[] | select(.spec.template.spec.containers[0].env[]?.name == "TRAWL_POD_NAMES") | .metadata.name] | sort),
    ."ClusterRoleBinding/trawl-worker-pods".subjects[0].namespace, ."NetworkPolicy/trawl-pod-names".metadata.namespace]'
}
render
equal "the worker may not watch pods by default" "$(pod_names)" '[[],null,null]'
enabled='[["trawl-captured","trawl-operator","trawl-worker"],"sensors","sensors"]'
render --set podNames.enabled=true
equal "pod names reach three programs" "$(pod_names)" "$enabled"
sed -i 's|^components:.*|components: [../components/pod-names]|' "$WORK/deploy/site/kustomization.yaml"
"$KUBECTL" kustomize "$WORK/deploy/site" | to_objects
equal "their component gives the same" "$(pod_names)" "$enabled"
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
