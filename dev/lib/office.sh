# shellcheck shell=bash
# A small office: one switch, one desk, two servers, each in a network namespace of its own, with real programs
# talking. The desk's port also carries the noise of noise.sh. The switch can mirror that port into the cable that leads
# to the sensor's NIC.
#
#   desk 192.0.2.11 ──┐
#   web  192.0.2.21 ──┤ switch ──(mirror of the desk's port)──► MIRROR_PEER ══ sensor's NIC
#   files 192.0.2.22 ─┘
#
# Callers have set S (a directory for pids and logs) and sourced process.sh.

# shellcheck source=noise.sh
. "$DEV_DIR/lib/noise.sh"

DESK=192.0.2.11 WEB=192.0.2.21 FILES=192.0.2.22
SWITCH=198.51.100.2 SWITCH_GATEWAY=198.51.100.1
OFFICE_HOSTS=(desk web files)
# A cable keeps the order of the frames in each direction. A virtual one does so only while all that sends and
# receives runs on the same CPU: each CPU has a queue of its own.
OFFICE_CPU=$(sed -n 's/^Cpus_allowed_list:[^0-9]*\([0-9]*\).*/\1/p' /proc/self/status)

office_ns() { echo "trawl-office-$1"; }
# in_office HOST COMMAND...
in_office() { local ns; ns=$(office_ns "$1"); shift; taskset -c "$OFFICE_CPU" nsenter --net="/run/netns/$ns" "$@"; }
# office_program NAME HOST COMMAND...: the same, in the background.
office_program() {
  local name=$1 ns
  ns=$(office_ns "$2"); shift 2
  spawn "office-$name" taskset -c "$OFFICE_CPU" nsenter --net="/run/netns/$ns" "$@"
}

# plug HOST ADDRESS: a cable between a host and its port of the switch. The hosts' offloads are off, so that what
# a host sends is what travels: whole frames with their checksums, none larger than the link allows.
plug() {
  local ns
  ns=$(office_ns "$1")
  ip netns add "$ns"
  ip link add eth0 netns "$ns" type veth peer name "port-$1" netns "$(office_ns switch)"
  ip -n "$ns" addr add "$2/24" dev eth0
  ip -n "$ns" link set lo up
  in_office "$1" ethtool -K eth0 tx off rx off tso off gso off gro off sg off >/dev/null 2>&1 || true
  in_office switch ethtool -K "port-$1" tx off rx off tso off gso off gro off >/dev/null 2>&1 || true
  ip -n "$(office_ns switch)" link set "port-$1" master bridge up
  ip -n "$ns" link set eth0 up
}

# office_mirror MIRROR_PEER: a mirror that is configured by hand.
office_mirror() {
  local direction
  in_office switch tc qdisc add dev port-desk clsact
  for direction in ingress egress; do
    in_office switch tc filter add dev port-desk "$direction" protocol all u32 match u32 0 0 action mirred egress mirror dev "$1"
  done
}

# office_routeros MIRROR_PEER NODE_NETNS TRAWL_TESTBED: makes the switch a RouterOS stand-in, which mirrors what it is told.
# Its management port is connected to the node, and its Secrets are in $S/switch/secrets.json.
office_routeros() {
  ip link add switch0 netns "$2" type veth peer name management netns "$(office_ns switch)"
  ip -n "$2" addr add "$SWITCH_GATEWAY/30" dev switch0
  ip -n "$2" link set switch0 up
  in_office switch ip addr add "$SWITCH/30" dev management
  in_office switch ip link set management up
  in_office switch ip route add default via "$SWITCH_GATEWAY"
  office_program routeros switch "$3" routeros --directory "$S/switch" --address "$SWITCH" --rest-port 443 --ssh-port 22 \
    --link ether1=port-desk --link ether2=port-web --link ether3=port-files --link "ether24=$1"
  wait_for 20 "the switch of the office" office-routeros test -s "$S/switch/secrets.json"
}

# office_up MIRROR_PEER: builds it and starts the everyday conversations and the noise. Nothing is mirrored yet.
office_up() {
  local switch
  switch=$(office_ns switch)
  office_down "$1"
  ip netns add "$switch"
  # The ports of a switch have no IP stack.
  in_office switch sysctl -qew net.ipv6.conf.default.disable_ipv6=1
  ip -n "$switch" link add bridge type bridge stp_state 0
  ip -n "$switch" link set bridge up
  plug desk "$DESK"; plug web "$WEB"; plug files "$FILES"

  ip link set "$1" netns "$switch"
  ip -n "$switch" link set "$1" up

  mkdir -p "$S/web"
  echo 'The minutes of the last meeting.' >"$S/web/index.html"
  office_program web web busybox httpd -f -p "$WEB:80" -h "$S/web"
  office_program dns web dnsmasq --keep-in-foreground --conf-file=/dev/null \
    --pid-file= --user=root --no-resolv --no-hosts --listen-address="$WEB" --bind-interfaces --address="/intranet.example/$WEB"
  wait_for 10 "the web server of the office" office-web in_office desk curl -fsS -m 2 "http://$WEB/"
  wait_for 10 "the name server of the office" office-dns in_office desk busybox nslookup -type=a intranet.example "$WEB"
  office_program browser desk bash -c \
    "while sleep 0.2; do curl -fsS -m 2 -o /dev/null http://$WEB/; done"
  office_program resolver desk bash -c \
    "while sleep 0.2; do busybox nslookup -type=a intranet.example $WEB >/dev/null; done"
  office_program noise switch bash -c ". ${DEV_DIR@Q}/lib/noise.sh; keep_sending_noise port-desk"
}

# office_transfer FILE PORT: sends a file from the desk to the file server, and checks that it arrived whole.
office_transfer() {
  rm -f "$S/received"
  office_program files files socat -u "TCP-LISTEN:$2,bind=$FILES" "CREATE:$S/received"
  wait_for 10 "the file server of the office" office-files listening files "$2"
  in_office desk socat -u "FILE:$1" "TCP:$FILES:$2"
  for _ in {1..100}; do
    cmp -s "$1" "$S/received" && break
    sleep 0.05
  done
  stop_process office-files
  cmp "$1" "$S/received"
}

UPLOAD="host $DESK and host $FILES and tcp port 9000"
# office_upload: what raises the alert of the demos with Kubernetes, after some seconds of everyday traffic. tcpdump records it at the desk.
office_upload() {
  spawn sender-tcpdump nsenter --net="/run/netns/$(office_ns desk)" tcpdump -i eth0 -B 16384 -s 4096 -U -w "$S/sender.pcap" "$UPLOAD"
  wait_for 10 "tcpdump at the desk, for the proof" sender-tcpdump test -s "$S/sender.pcap"
  sleep 5
  head -c 262144 /dev/urandom >"$S/report.bin"
  office_transfer "$S/report.bin" 9000
  echo "  the desk sent 262144 bytes to $FILES:9000 at $(date +%T)"
}
listening() { [ -n "$(in_office "$1" ss -Hltn "sport = :$2")" ]; }

# office_down MIRROR_PEER: pulls the cable first, so that it outlives the switch.
office_down() {
  local host program
  for program in noise resolver browser files dns web routeros; do stop_process "office-$program"; done
  if [ -e "/run/netns/$(office_ns switch)" ] && ip -n "$(office_ns switch)" link show "$1" >/dev/null 2>&1; then
    ip -n "$(office_ns switch)" link set "$1" netns $$
    ip link set "$1" up
  fi
  for host in "${OFFICE_HOSTS[@]}" switch; do
    [ ! -e "/run/netns/$(office_ns "$host")" ] || ip netns delete "$(office_ns "$host")"
  done
}
