# shellcheck shell=bash
# A user's Debian machine, as a container with systemd, on which tests follow the manual. Its only links lead to a
# network namespace inside it. Callers have loaded process.sh, node.sh and tests/checks.sh, and have filled $S/home.

MANUAL=("$DEV_DIR"/../docs/install/{one-machine,own-suricata}.md)
MACHINE_CGROUP=$(findmnt -n -o TARGET -t cgroup2 | head -n 1)$(sed -n 's/^0:://p' /proc/self/cgroup)/trawl-machine-$$

# on_machine COMMAND...: as root, in /root.
on_machine() {
  local pid
  pid=$(pid_of machine) || die "the container does not run"
  nsenter --target "$pid" --mount --pid --net --uts --ipc --root --wd \
    /usr/bin/env -i -C /root HOME=/root PATH=/usr/sbin:/usr/bin LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive "$@"
}

# machine_shell COMMANDS: all of them run as root anyway, and sudo may be missing.
machine_shell() { on_machine bash -euo pipefail -c "sudo() { \"\$@\"; }; $1"; }

# boot_machine [ROOT]: a copy of this machine, or of the system in ROOT.
boot_machine() {
  mkdir "$MACHINE_CGROUP" || die "cannot make a cgroup for the container; cgroup v2 must be mounted"
  # shellcheck disable=SC2016 # for the inner shell
  spawn machine bash -ec 'echo $$ >"$1/cgroup.procs"; exec "${@:2}"' - "$MACHINE_CGROUP" \
    unshare --cgroup --ipc --mount --net --pid --uts --fork --kill-child "$DEV_DIR/lib/machine-init" "$S" "$@"
  adopt_child machine
  wait_for 60 "systemd in the container" machine test -S "/proc/$(pid_of machine)/root/run/systemd/private"
  wait_for 60 "its boot" machine on_machine systemctl is-active multi-user.target
  # Nothing answers ARP on these links, so each has a static neighbour entry.
  # shellcheck disable=SC2016 # for the inner shell
  machine_shell 'ip netns add far
    for link in enp5s0=192.0.2 eth0=198.51.100; do
      name=${link%=*} net=${link#*=}
      ip link add $name type veth peer name $name netns far
      sysctl -qew net.ipv6.conf.$name.disable_ipv6=1
      ip link set $name up
      ip -n far link set $name up
      ip netns exec far ethtool -K $name tx off >/dev/null
      ip -n far address add $net.7/24 dev $name
      ip -n far neighbour add $net.1 lladdr 02:00:00:00:00:01 dev $name
    done'
}

remove_machine_cgroup() { [ ! -d "$MACHINE_CGROUP" ] || find "$MACHINE_CGROUP" -depth -type d -exec rmdir {} +; }

# remove_machine: for the trap on EXIT. Shows the journal after a failure.
remove_machine() {
  local rc=$?
  [ $rc = 0 ] || ! alive machine || on_machine journalctl --no-pager -n 60 || true
  stop_process machine 0
  eventually 30 remove_machine_cgroup || say "could not remove $MACHINE_CGROUP"
  rm -rf --one-file-system "$S"
}

# manual_block HEADING [NUMBER]: a block of commands between that heading and the next.
manual_block() {
  awk -v heading="$1" -v wanted="${2:-1}" '/^##+ / { here = substr($0, length($1) + 2) == heading }
    /^```/ { inside = here && $0 == "```sh" && ++block == wanted; next } inside' "${MANUAL[@]}" | grep . ||
    die "the manual has no block ${2:-1} below '$1'"
}

# follow HEADING [NUMBER]
follow() { local commands; commands=$(manual_block "$@") && machine_shell "$commands"; }

# send_datagram ADDRESS PORT TEXT
send_datagram() { on_machine ip netns exec far bash -c "echo $3 >/dev/udp/$1/$2"; }

# journal_has UNIT PATTERN: since the unit last started.
journal_has() {
  local id
  id=$(on_machine systemctl show --value -p InvocationID "$1") && [ -n "$id" ] &&
    grep -E "$2" <<<"$(on_machine journalctl -o cat "_SYSTEMD_INVOCATION_ID=$id")"
}

# await_journal UNIT PATTERN
await_journal() { wait_for 60 "$1 to print '$2'" machine journal_has "$@"; }
