# shellcheck shell=bash
# The network policies that the chart in $CHART renders, for tests. Needs helm in PATH, $KUBECTL and a directory $WORK.

# only_policies: drops the other documents of a YAML stream.
only_policies() { awk -v RS='\n---\n' '/(^|\n)kind: (Cilium)?NetworkPolicy\n/ { print "---\n" $0 }'; }

# render_policies VALUES [OPTION...]: VALUES is YAML; the options are those of 'helm template'.
render_policies() {
  printf '%s\n' "$1" >"$WORK/values.yaml"
  helm template trawl "$CHART" --namespace trawl-system --values "$WORK/values.yaml" "${@:2}" | only_policies
}

# with_store ENDPOINT [LEDGER-ENDPOINT [MORE-OF-STORE]]: the values for two buckets.
with_store() {
  echo "store: {s3: {endpoint: '$1', bucket: captures, region: here}, ${3:-}}"
  echo "audit: {s3: {endpoint: '${2:-$1}', bucket: ledger, region: here}}"
}
