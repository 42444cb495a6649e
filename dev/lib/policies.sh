# shellcheck shell=bash
# What makes NetworkPolicy objects real on the node: kube-router, as firewall only. It writes iptables rules and IP sets
# into the node's network namespace, where they end with it.

# kube-router 2.1.0 has two defects with IPv6. Its rules omit the prefix that it gives to the names of its IP sets, so that
# none is loaded and everything stays allowed. And it rejects the neighbour discovery of a pod that has a policy.
adapt_kube_router_to_ipv6() {
  local allow=(PREROUTING -t mangle -p ipv6-icmp -j MARK --set-xmark 0x10000/0x10000) type
  install -D -m 755 /dev/stdin "$S/node/bin/ip6tables-restore" <<SH
#!/bin/sh
case \$1 in --help | --version) exec </dev/null ;; esac
sed 's/--match-set KUBE-/--match-set inet6:KUBE-/g' | $(type -P ip6tables-restore) "\$@"
SH
  for type in neighbour-solicitation neighbour-advertisement; do
    in_node ip6tables -C "${allow[@]}" --icmpv6-type $type 2>/dev/null || in_node ip6tables -A "${allow[@]}" --icmpv6-type $type
  done
}

policies_up() {
  local iptables=iptables family=()
  if has_option ipv6; then
    iptables=ip6tables family=(--enable-ipv4=false --enable-ipv6=true)
    adapt_kube_router_to_ipv6
  fi
  pki_client policies /CN=trawl-dev-policies
  kubeconfig "$S/policies.kubeconfig" policies "$(api_url)"
  kubectl_admin apply -f - >/dev/null <<YAML
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: trawl-dev-policies}
rules:
  - {apiGroups: [""], resources: [namespaces, pods, nodes, services, endpoints], verbs: [get, list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: trawl-dev-policies}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: trawl-dev-policies}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: trawl-dev-policies}]
YAML
  PATH=$S/node/bin:$PATH spawn_in_node policies "${TOOL[kube-router]}" --kubeconfig="$S/policies.kubeconfig" --hostname-override="$NODE_NAME" \
    --run-firewall=true --run-router=false --run-service-proxy=false --enable-cni=false --health-port=0 --metrics-port=0 \
    --service-cluster-ip-range="$SERVICE_CIDR" "${family[@]}"
  wait_for 30 "network policies enforced (kube-router)" policies in_node $iptables -S KUBE-ROUTER-FORWARD
}
