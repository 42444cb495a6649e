# shellcheck shell=bash
# A further node: it has a name, an index and a state of its own, and uses the control plane of another name.

# join_control_plane NAME: takes over its addresses and its authority, and links the pod networks of the two nodes.
join_control_plane() {
  local first=$STATE_ROOT/$1 first_netns=trawl-node-$1 link=node$INDEX first_ip first_pods
  read -r API_IP API_PORT SERVICE_CIDR API_SERVICE_IP first_ip first_pods < <(
    use_index "$(cat "$first/index")"
    echo "$HOST_IP" "$API_PORT" "$SERVICE_CIDR" "$API_SERVICE_IP" "$NODE_IP" "$POD_CIDR"
  )
  PKI=$S/pki
  install -d -m 700 "$PKI"
  cp -p "$first"/pki/{ca,admin}.{crt,key} "$PKI/"
  cp -P "$first"/{admin.,}kubeconfig "$S/"
  # Only the pods of sensors come here, so that the node can be lost without the rest of an installation.
  NODE_TAINT=trawl.cloud/sensor=true:NoSchedule
  ! in_netns ip link show "$link" >/dev/null 2>&1 || return 0
  ip -n "$first_netns" link del "$link" 2>/dev/null || true
  ip -n "$NETNS" link add "$link" type veth peer name "$link" netns "$first_netns"
  ip -n "$NETNS" link set "$link" up
  ip -n "$first_netns" link set "$link" up
  ip -n "$NETNS" route add "$first_ip" dev "$link"
  ip -n "$NETNS" route add "$first_pods" via "$first_ip"
  ip -n "$first_netns" route add "$NODE_IP" dev "$link"
  ip -n "$first_netns" route add "$POD_CIDR" via "$NODE_IP"
}
