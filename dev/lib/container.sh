# shellcheck shell=bash
# Appliances as containers: systemd runs the units of our NixOS modules in namespaces of their own. Each container has a
# directory $S/NAME with its /config and /var, and a management interface enp1s0 in the network of a laptop.
# Callers have loaded process.sh, host.sh, links.sh, node.sh and stand-in.sh.

LAPTOP=198.51.100.1 LAN=trawl-lan

on_laptop() { HOME=$S/laptop PATH=$S/laptop/bin:$PATH nsenter --net=/run/netns/$LAN "$@"; }

# lan_up: the management network, with the laptop. It has no way out.
lan_up() {
  ip netns add $LAN
  ip -n $LAN link set lo up
  ip -n $LAN link add bridge up type bridge
  ip -n $LAN address add $LAPTOP/24 dev bridge
  laptop_up
}

# laptop_up: its home directory, with an SSH key.
laptop_up() {
  mkdir -p "$S/laptop/bin"
  ssh-keygen -q -t ed25519 -N '' -C laptop -f "$S/laptop/key"
  # ssh ignores HOME.
  printf '%s\n' "IdentityFile $S/laptop/key" "UserKnownHostsFile $S/laptop/known_hosts" 'BatchMode yes' >"$S/laptop/ssh_config"
  printf '#!/bin/sh\nexec %s -F %s "$@"\n' "$(type -P ssh)" "$S/laptop/ssh_config" >"$S/laptop/bin/ssh"
  chmod +x "$S/laptop/bin/ssh"
}
lan_down() { [ ! -e /run/netns/$LAN ] || ip netns delete $LAN; }

# build_system NAME [OPTION...]: of dev/nix/stand-in/containers.nix; prints its /etc.
build_system() { stand_in_build "$DEV_DIR/nix/stand-in/containers.nix" --attr "$@"; }

# configure_container NAME <TRAWL.JSON
configure_container() { install -D /dev/stdin "$S/$1/config/trawl.json"; }

# in_container NAME COMMAND...
in_container() {
  local pid
  pid=$(pid_of "$1") || die "the container $1 does not run"
  nsenter --target "$pid" --mount --pid --net --uts --ipc --root --wd \
    /usr/bin/env -i PATH="$(<"/proc/$pid/root/etc/search-path"):/usr/bin:/usr/sbin" "${@:2}"
}

# management_link NAME up|down: at the far end of the cable.
management_link() { ip -n $LAN link set "port-$1" "$2"; }

# boot_container NAME ETC up|down [INTERFACE...]: with the management link in this state. The interfaces are taken from the
# namespace of the laptop, and come back at the end.
boot_container() {
  local name=$1 netns=trawl-container-$1 interface
  mkdir -p "$S/$name"
  ip netns add "$netns"
  ip -n $LAN link add "port-$name" master bridge type veth peer name enp1s0 netns "$netns" address "02:00:00:00:00:$(md5sum <<<"$name" | cut -c1-2)"
  management_link "$name" "$3"
  echo "${*:4}" >"$S/$name/interfaces"
  for interface in "${@:4}"; do ip -n $LAN link set "$interface" netns "$netns"; done
  start_container "$name" "$2"
}

# start_container NAME ETC: in the network namespace trawl-container-NAME.
start_container() {
  local name=$1 netns=trawl-container-$1 CGROUP=trawl-container-$1
  mkdir -p "$S/$name"/{config,root,var}
  cgroups_up
  # shellcheck disable=SC2016 # for the inner shell
  spawn "$name" bash -ec 'for cgroup in $1; do echo $$ >"$cgroup/cgroup.procs"; done; exec "${@:2}"' - "$(cgroup_dirs)" \
    nsenter --net="/run/netns/$netns" unshare --cgroup --ipc --mount --pid --uts --fork --kill-child \
    "$DEV_DIR/lib/container-init" "$S/$name" "$USERLAND" "${2%/*}" "$2"
  adopt_child "$name"
  wait_for 60 "systemd of $name" "$name" test -S "/proc/$(pid_of "$name")/root/run/systemd/private"
}

# stop_container NAME: ends all its processes at once.
stop_container() {
  local CGROUP=trawl-container-$1
  stop_process "$1" 0
  wait_for 30 "the end of $1" '' cgroups_gone
}

# power_off NAME: also undoes the rest of boot_container.
power_off() {
  local netns=trawl-container-$1 interface interfaces=()
  stop_container "$1"
  [ -e "/run/netns/$netns" ] || return 0
  read -ra interfaces <"$S/$1/interfaces" || true
  for interface in "${interfaces[@]}"; do ip -n "$netns" link set "$interface" netns $LAN; done
  ip -n $LAN link delete "port-$1"
  ip netns delete "$netns"
}
