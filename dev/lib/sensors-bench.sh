# shellcheck shell=bash
# Many simulated sensors, and many stored captures, each on a control plane of its own in a network namespace.

SENSORS_NODES=(10 100) SENSORS_SECONDS=30 LIST_CAPTURES=10000
BENCH_NETNS=trawl-bench-$$ BENCH_PIDS=()

isolated() { ip netns exec "$BENCH_NETNS" "$@"; }
kube() { isolated "$TRAWL_KUBECTL" --cache-dir "$WORK/cache" -n trawl-system "$@"; }

# begin_api_bench BINARIES-OR-EMPTY: sets BINARIES and EXAMPLES, and makes the network namespace.
begin_api_bench() {
  BINARIES=$1
  install_packages control-plane
  if [ -z "$BINARIES" ]; then
    cargo build --release -p trawl-operator -p trawl-worker -p trawlctl --bins --locked
    BINARIES=$(target_directory)/release
  fi
  # The drivers stand in for other machines and are not measured, so they need no optimization.
  cargo build -p trawl-sensor -p trawl-testbed --example sensors --example list --locked
  EXAMPLES=$(target_directory)/debug/examples
  # Nothing can be downloaded from inside the namespace.
  "$DEV_DIR/tool" etcd kube-apiserver kube-controller-manager kube-scheduler kubectl >/dev/null
  ulimit -n "$(ulimit -Hn)"
  WORK=$(mktemp -d)
  trap end_api_bench EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM
  ip netns add "$BENCH_NETNS"
  isolated ip link set lo up
  # Without a preferred source, a connection to one of these addresses also comes from it: each sensor gets its own.
  isolated ip route add local 10.77.0.0/16 dev lo
  say "load before the run: $(cut -d' ' -f1-3 /proc/loadavg)"
}

end_api_bench() {
  local rc=$?
  trap - EXIT INT TERM
  [ $rc = 0 ] || { say "stopped early (exit $rc)"; tail -n 15 "$WORK"/*.log >&2 || true; }
  stop_bench_programs
  down_all >/dev/null 2>&1 || true
  ip netns delete "$BENCH_NETNS" || true
  rm -rf "$WORK"
  exit $rc
}

stop_bench_programs() {
  [ ${#BENCH_PIDS[@]} = 0 ] || { kill -KILL "${BENCH_PIDS[@]}"; wait "${BENCH_PIDS[@]}"; } 2>/dev/null || true
  BENCH_PIDS=()
}

start_bench_api() {
  isolated "$DEV_DIR/control-plane" up --name "$1" >"$WORK/control-plane.log" 2>&1
  eval "$("$DEV_DIR/control-plane" env --name "$1")"
  export KUBECONFIG TRAWL_KUBECTL
}

# start_as PROGRAM ARGUMENT...: with the ServiceAccount of that name.
start_as() {
  kube config view --raw --flatten -o json | jq --arg token "$(kube create token "$1" --duration 2h)" \
    '.users[0].user = {$token} | .contexts[0].context.namespace = "trawl-system"' >"$WORK/$1.kubeconfig"
  KUBECONFIG=$WORK/$1.kubeconfig ip netns exec "$BENCH_NETNS" "$BINARIES/$1" "${@:2}" >"$WORK/$1.log" 2>&1 &
  BENCH_PIDS+=($!)
}

# flow_schema NAME PRECEDENCE SUBJECT: has the API server count these requests apart, at their usual priority.
flow_schema() {
  kube apply -f - <<YAML
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: bench-$1}
spec:
  matchingPrecedence: $2
  priorityLevelConfiguration: {name: workload-low}
  distinguisherMethod: {type: ByUser}
  rules:
    - subjects: [$3]
      resourceRules: [{verbs: ["*"], apiGroups: ["*"], resources: ["*"], clusterScope: true, namespaces: ["*"]}]
YAML
}

# The manifests of deploy/base, but the programs run outside of pods.
apply_bench_manifests() {
  local account
  kube apply --server-side -k deploy/namespace
  kube apply --server-side -k crds
  kube apply --server-side -k deploy/base
  kube delete deployments,daemonsets --all
  kube patch service trawl-webhook --type merge -p '{"spec": {"selector": null}}'
  kube delete endpoints,endpointslices --all
  kube apply -f - <<YAML
apiVersion: v1
kind: Endpoints
metadata: {name: trawl-webhook}
subsets: [{addresses: [{ip: 10.77.0.1}], ports: [{name: https, port: 9443}]}]
YAML
  for account in operator worker; do
    flow_schema $account 8000 "{kind: ServiceAccount, serviceAccount: {namespace: trawl-system, name: trawl-$account}}"
  done
  flow_schema sensors 8001 '{kind: Group, group: {name: "system:serviceaccounts:trawl-system"}}'
}

# save_worker_certificate DIRECTORY: fails until the operator has issued it.
save_worker_certificate() {
  local file
  kube get configmap trawl-worker -o json | jq -e .data.address || return
  for file in tls.crt tls.key; do
    kube get secret trawl-worker-tls -o json | jq -er --arg file $file '.data[$file] | @base64d' >"$1/$file" || return
  done
}

# measure_sensors NODES: writes one column of the table.
measure_sensors() {
  local run=$WORK/$1 image pid
  image=localhost/absent@sha256:$(printf '%064d' 0)
  mkdir -p "$run"/{store,ledger,tls}
  cat >"$run/trawl.yaml" <<YAML
apiVersion: config.trawl.cloud/v1
images: {runner: $image, reporter: $image, sensor: $image}
analyzers: {suricata: {image: $image}}
store: {profile: local, backend: {directory: {path: $run/store}}}
audit: {directory: $run/ledger}
secrets: {runner: none}
signing: {publicKeys: [GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo=]}
YAML
  start_bench_api "nodes$1"
  apply_bench_manifests >"$WORK/manifests.log" 2>&1
  start_as trawl-operator --config "$run/trawl.yaml" --namespace trawl-system --identity bench
  POLL_SECONDS=0.5 wait_for 120 "the worker's certificate" '' save_worker_certificate "$run/tls"
  start_as trawl-worker --tls-dir "$run/tls" --identity bench --health-listen 127.0.0.1:8082
  POLL_SECONDS=0.5 wait_for 120 "the webhooks" '' kube create --dry-run=server -f deploy/samples/networktap-nodes.yaml
  say "measuring $1 nodes"
  read -r pid _ <"$STATE_DIR/pids/apiserver"
  ip netns exec "$BENCH_NETNS" "$EXAMPLES/sensors" --nodes "$1" --seconds "$SENSORS_SECONDS" --directory "$run/sensors" \
    --operator "${BENCH_PIDS[0]}" --worker "${BENCH_PIDS[1]}" --api-server "$pid" >"$WORK/$1-nodes.log" &
  BENCH_PIDS+=($!)
  wait $!
  unset 'BENCH_PIDS[-1]'
  stop_bench_programs
  "$DEV_DIR/control-plane" down --name "nodes$1" >/dev/null 2>&1
}

measure_list() {
  start_bench_api list
  say "storing $LIST_CAPTURES captures"
  TRAWLCTL=$BINARIES/trawlctl isolated "$EXAMPLES/list" "$LIST_CAPTURES"
}

# bench_sensors BINARIES-OR-EMPTY
bench_sensors() {
  local nodes columns=()
  begin_api_bench "$1"
  for nodes in "${SENSORS_NODES[@]}"; do
    measure_sensors "$nodes"
    columns+=("$WORK/$nodes-nodes.log")
  done
  printf '| |%s\n|---|%s\n' "$(printf ' %s nodes |' "${SENSORS_NODES[@]}")" "$(printf -- '---|%.0s' "${SENSORS_NODES[@]}")"
  paste "${columns[@]}" | awk -F'\t' '{ printf "| %s |", $1; for (i = 2; i <= NF; i += 2) printf " %s |", $i; print "" }'
  [ "$LIST_CAPTURES" = 0 ] || { echo; measure_list; }
}

# bench_list BINARIES-OR-EMPTY
bench_list() {
  begin_api_bench "$1"
  measure_list
}
