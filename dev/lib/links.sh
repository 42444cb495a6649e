# shellcheck shell=bash
# The network of a node: its namespace, the link to the host, and the mirror NIC whose far end is outside.

MIRROR_IFACE=mirror0
in_netns() { nsenter --net="/run/netns/$NETNS" "$@"; }

# No address of its own may appear on a mirror, or its neighbour discovery would be captured as traffic.
quiet_link() {
  $1 sysctl -qew "net.ipv6.conf.$2.disable_ipv6=1"
  $1 ip link set dev "$2" up
}

# A merged or half-checksummed frame is none that ever was on a wire.
no_offloads() {
  local feature
  for feature in rx tx sg tso gso gro rxvlan txvlan; do
    $1 ethtool -K "$2" $feature off >/dev/null || die "cannot turn off $feature on $2"
  done
}

# The link between host and node, and the routes from the host to pods and ClusterIPs, which kube-proxy resolves on the node.
node_link_up() {
  local source=() unpreferred=()
  ip link add "$HOST_LINK" type veth peer name eth0 netns "$NETNS"
  if has_option ipv6; then
    sysctl -qw "net.ipv6.conf.$HOST_LINK."{disable_ipv6,accept_dad,accept_ra}=0 || die "--ipv6 needs a kernel with IPv6"
    ip link set "$HOST_LINK" up
    # IPv6 has no primary address: the kernel would choose the tunnel's for other routes too.
    unpreferred=(preferred_lft 0)
  else
    quiet_link '' "$HOST_LINK"
  fi
  in_netns ip link set eth0 up
  add_address '' "$HOST_IP" "$HOST_LINK"
  add_address in_netns "$NODE_IP" eth0
  in_netns ip route add default via "$HOST_IP"
  if has_option tunnel; then
    add_address '' "$TUNNEL_IP" "$HOST_LINK" "${unpreferred[@]}"
    source=(src "$TUNNEL_IP")
  fi
  ip route add "$POD_CIDR" via "$NODE_IP" "${source[@]}"
  ip route add "$SERVICE_CIDR" via "$NODE_IP"
}

# add_address ''|in_netns IP LINK [OPTION...]: usable at once.
add_address() {
  local flags=()
  [[ $2 != *:* ]] || flags=(nodad)
  $1 ip addr add "$2/$LINK_PREFIX" dev "$3" "${@:4}" "${flags[@]}"
}

links_up() {
  if [ ! -e "/run/netns/$NETNS" ]; then ip netns add "$NETNS"; fi
  if has_option ipv6; then
    in_netns sysctl -qw net.ipv6.conf.all.forwarding=1 net.ipv6.conf.{all,default}.accept_dad=0 || die "--ipv6 needs a kernel with IPv6"
  else
    in_netns sysctl -qw net.ipv4.ip_forward=1
    # Not there when the kernel runs without IPv6.
    in_netns sysctl -qew net.ipv6.conf.all.disable_ipv6=1 net.ipv6.conf.default.disable_ipv6=1
  fi
  in_netns ip link set lo up
  [ -e "/sys/class/net/$HOST_LINK" ] || node_link_up
  if [ ! -e "/sys/class/net/$MIRROR_PEER" ]; then
    ip link add "$MIRROR_PEER" numtxqueues 1 numrxqueues 1 type veth peer name $MIRROR_IFACE numtxqueues 1 numrxqueues 1 netns "$NETNS"
    quiet_link '' "$MIRROR_PEER"
    quiet_link in_netns $MIRROR_IFACE
    no_offloads '' "$MIRROR_PEER"
    no_offloads in_netns $MIRROR_IFACE
  fi
}

links_down() {
  local link
  for link in "$HOST_LINK" "$MIRROR_PEER"; do
    [ ! -e "/sys/class/net/$link" ] || ip link del "$link"
  done
  [ ! -e "/run/netns/$NETNS" ] || ip netns del "$NETNS"
}
