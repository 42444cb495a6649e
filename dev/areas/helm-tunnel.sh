# shellcheck shell=bash
about="a part of 'helm' that 'ci' runs by itself: the cluster with IPv6 only and a tunnel"
tiers='due:50 part:50'
budget=260
needs='root go helm'
packages='@installation'
libraries='release-tests'
inputs='@helm-tests'

area_helm_tunnel() {
  set_up "helm: cluster with IPv6 and a tunnel" start_empty_cluster helm6 directory --dns --ipv6 --tunnel
  run_step "helm: IPv6 and a tunnel" "$DEV_DIR/tests/helm.sh" blocked_paths
}
