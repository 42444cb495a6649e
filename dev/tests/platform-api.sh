#!/usr/bin/env bash
# deploy/base against a real control plane that limits critical priorities to namespaces with a quota, as that of GKE does.
set -euo pipefail
PROGRAM=platform-api
for lib in ../lib/common checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done

BASE=$DEV_DIR/../deploy/base WORK=$(mktemp -d) KUBECTL=$("$DEV_DIR/tool" kubectl)
trap '"$DEV_DIR/control-plane" down --name platform; rm -rf "$WORK"' EXIT
kube() { "$KUBECTL" --kubeconfig "$CONFIG" -n trawl-system "$@"; }

start_control_plane() {
  cat >"$WORK/admission.yaml" <<YAML
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
  - name: ResourceQuota
    configuration:
      apiVersion: apiserver.config.k8s.io/v1
      kind: ResourceQuotaConfiguration
      limitedResources:
        - resource: pods
          matchScopes: [{scopeName: PriorityClass, operator: In, values: [system-node-critical, system-cluster-critical]}]
YAML
  printf '#!/usr/bin/env bash\nexec %q --admission-control-config-file=%q "$@"\n' "$("$DEV_DIR/tool" kube-apiserver)" "$WORK/admission.yaml" >"$WORK/kube-apiserver"
  chmod +x "$WORK/kube-apiserver"
  TRAWL_BIN_DIR=$WORK "$DEV_DIR/control-plane" up --name platform
  CONFIG=$("$DEV_DIR/control-plane" kubeconfig --name platform)
}

# pod_spec HOST_PATH: of a pod that fits no node.
pod_spec() {
  jq -n --arg path "$1" '{restartPolicy: "Never", nodeSelector: {no: "node"}, volumes: [{name: "host", hostPath: {path: $path}}],
    securityContext: {runAsNonRoot: true, seccompProfile: {type: "RuntimeDefault"}},
    containers: [{name: "runner", image: "localhost/none", securityContext:
      {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: ["ALL"]}}}]}'
}
# admit HOST_PATH [PRIORITY_CLASS [NAMESPACE]]
admit() {
  pod_spec "$1" | jq --arg class "${2:-}" '{apiVersion: "v1", kind: "Pod", metadata: {name: "test"}, spec: (.priorityClassName = $class)}' |
    kube create -n "${3:-trawl-system}" --dry-run=server -f -
}
is_refused() { ! admit "$@"; }
pod_of() { kube get pods -l "app.kubernetes.io/name=$1" -o name | cut -d/ -f2 | grep .; }

# set_state POD PHASE READY: as its kubelet would.
set_state() { kube patch pod "$1" --subresource=status -p "{\"status\": {\"phase\": \"$2\", \"conditions\": [{\"type\": \"Ready\", \"status\": \"$3\"}]}}" >/dev/null; }
evict() {
  kube create --raw "/api/v1/namespaces/trawl-system/pods/$1/eviction" -f - <<<"{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$1\"}}"
}
# budget_counts HEALTHY: whether the controller has seen the current budget, and so many ready pods.
budget_counts() {
  kube get pdb trawl-capture -o json | jq -e --argjson healthy "$1" '.status.observedGeneration == .metadata.generation and .status.currentHealthy == $healthy'
}
# raises_no_alert LAW HEALTHY
raises_no_alert() {
  eventually 30 budget_counts "$2" || true
  equal "$1" "$(kube get pdb trawl-capture -o 'jsonpath={.status.desiredHealthy} {.status.currentHealthy} {.status.conditions[0].reason}')" "0 $2 InsufficientPods"
}

start_control_plane
kube apply -k "$BASE/../namespace" >/dev/null
kube create -f - >/dev/null <<<'{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "sensor", "labels": {"kubernetes.io/os": "linux", "trawl.cloud/sensor": "true"}}}'
kube patch node sensor -p '{"spec": {"taints": null}}' >/dev/null
kube apply --server-side -k "$BASE" >/dev/null

check "a namespace without a quota gets no critical pod" 'insufficient quota' admit /run/trawl system-node-critical default
succeeds "captured gets its pod" eventually 30 pod_of trawl-captured

eventually 30 is_refused /etc
for path in /run/trawl /var/lib/trawl/captures /var/mnt/trawl /var/mnt/trawl/captures /var/mnt/trawl-history; do
  succeeds "a pod may mount $path" admit $path
done
for path in /var/mnt /var/mnt/other /var/mnt/trawler /var/mnt/trawl/../other; do
  check "no pod may mount $path" 'hostPath is allowed below|must not contain' admit $path
done

raises_no_alert "without captures the budget wants no pod" 0
pod_spec /run/trawl | jq '{apiVersion: "batch/v1", kind: "Job", metadata: {name: "capture"},
  spec: {completions: 2, parallelism: 2, template: {metadata: {labels: {"app.kubernetes.io/name": "trawl-capture"}}, spec: .}}}' | kube create -f - >/dev/null
kube wait job/capture --for='jsonpath={.status.active}=2' --timeout=60s >/dev/null
mapfile -t pods < <(pod_of trawl-capture)
for pod in "${pods[@]}"; do set_state "$pod" Running True; done
raises_no_alert "it counts running captures" 2
check "a drain waits for a running capture" TooManyRequests evict "${pods[0]}"
set_state "${pods[0]}" Running False
raises_no_alert "it wants no more than are ready" 1
check "a drain also waits for one that is not ready" TooManyRequests evict "${pods[0]}"
set_state "${pods[0]}" Succeeded False
check "a capture that has ended is evicted" Success evict "${pods[0]}"
check "and the other is not" TooManyRequests evict "${pods[1]}"
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
