# shellcheck shell=bash
# Debian packages per area, and the checks for Rust, Go and Node.js, which are expected to be there already.

RUST_NEEDED=1.92
GO_NEEDED=1.26
NODE_NEEDED=20.19

# The tools of the scripts themselves.
PACKAGES_base=(ca-certificates curl iproute2 jq openssl procps util-linux)
# What the workspace compiles against: xsk-rs and libxdp-sys (bindgen, clang's BPF target, m4), libpcap.
PACKAGES_build=(build-essential clang libclang-dev libelf-dev libpcap-dev llvm m4 pkg-config zlib1g-dev)
PACKAGES_kernel=(bpftool e2fsprogs ethtool kmod strace tcpdump tshark wireshark-common)
# The office of the demo: a web server, a name server, and a program that sends a file over TCP.
PACKAGES_office=(busybox-static dnsmasq-base ethtool socat tcpdump)
# The peers that captured is measured beside.
PACKAGES_peers=(netsniff-ng time)
# The further peer of the benchmark of a link, and what Suricata 8 is downloaded with.
PACKAGES_link=(debian-archive-keyring stenographer umoci)
# A machine of its own kernel, and what puts files into it.
PACKAGES_vm=(busybox-static cpio debian-archive-keyring ethtool qemu-system-x86)
PACKAGES_node=(busybox-static conntrack containerd containernetworking-plugins ethtool ipset iptables nftables runc umoci)
# What the image of Suricata 8 is downloaded with, what the stand-in for Zeek runs on, and a clock for one process.
PACKAGES_analyzers=(debian-archive-keyring libfaketime python3)
# Where their content comes from, and what it passes on its way.
PACKAGES_content=(docker-registry minisign suricata-update tinyproxy-bin umoci)
# Real clients for the RouterOS stand-in, which makes its keys with ssh-keygen.
PACKAGES_switch=(openssh-client python3-paramiko python3-pip)
# Nix itself, and what its stand-in for nixpkgs is downloaded with.
PACKAGES_nix=(busybox-static debian-archive-keyring git nix-bin perl python3 umoci)
# UEFI firmware, and what signs an image and copies files to it.
PACKAGES_appliance=(fdisk kmod mtools ovmf python3 qemu-utils sbsigntool)
PACKAGES_browser=(chromium fonts-dejavu-core fonts-liberation)
# What the container of the Debian packages runs, and their linter.
PACKAGES_debian=(ethtool git lintian man-db suricata systemd tcpdump)
PACKAGES_lint=(git shellcheck)

# packages_of AREA...: the lists that an area needs.
packages_of() {
  local area
  for area; do
    case $area in
      control-plane | s3) printf '%s\n' "${PACKAGES_base[@]}" ;;
      cluster) printf '%s\n' "${PACKAGES_base[@]}" "${PACKAGES_node[@]}" ;;
      build | macos) printf '%s\n' "${PACKAGES_base[@]}" "${PACKAGES_build[@]}" ;;
      release) printf '%s\n' git skopeo umoci; packages_of build ;;
      publish) printf '%s\n' docker-registry; packages_of release test-cluster ;;
      portable) printf '%s\n' dnsmasq-base strace; packages_of release ;;
      clean-root) printf '%s\n' git mmdebstrap ;;
      unit) printf '%s\n' "${PACKAGES_base[@]}" "${PACKAGES_build[@]}" "${PACKAGES_lint[@]}" ;;
      debian | install) printf '%s\n' "${PACKAGES_base[@]}" "${PACKAGES_build[@]}" "${PACKAGES_debian[@]}" ;;
      evidence) printf '%s\n' "${PACKAGES_analyzers[@]}" umoci; packages_of kernel ;;
      same-hash) printf '%s\n' e2fsprogs kmod; packages_of nix ;;
      python) printf '%s\n' python3-pip ;;
      siem) printf '%s\n' "${PACKAGES_base[@]}" rsyslog rsyslog-elasticsearch ;;
      notify) printf '%s\n' "${PACKAGES_base[@]}" "${PACKAGES_build[@]}" prometheus-alertmanager ;;
      browser) printf '%s\n' "${PACKAGES_browser[@]}" ;;
      nix | appliance | embedded) printf '%s\n' "${PACKAGES_nix[@]}" ;;&
      appliance | embedded | store) echo tinyproxy-bin ;;&
      embedded) echo minisign; packages_of test-cluster ;;
      appliance) printf '%s\n' "${PACKAGES_appliance[@]}" "${PACKAGES_vm[@]}"; packages_of test-cluster ;;
      switch | api | test-cluster | all) printf '%s\n' "${PACKAGES_switch[@]}" ;;&
      switch | api | store | hubble | nix | logging) printf '%s\n' "${PACKAGES_base[@]}" "${PACKAGES_build[@]}" ;;
      # Filters are compared with tcpdump and captures with tshark and capinfos.
      hostile) printf '%s\n' "${PACKAGES_content[@]}" bsdutils openssh-client openssh-server suricata ;;&
      cilium) echo clang-19 ;;&
      kernel | test-cluster | all) echo suricata ;;&
      kernel | hostile | cilium) printf '%s\n' "${PACKAGES_base[@]}" "${PACKAGES_build[@]}" "${PACKAGES_kernel[@]}" ;;
      bench) printf '%s\n' "${PACKAGES_base[@]}" "${PACKAGES_build[@]}" "${PACKAGES_kernel[@]}" "${PACKAGES_peers[@]}" python3 suricata ;;
      bench-link) printf '%s\n' "${PACKAGES_link[@]}"; packages_of bench ;;
      vm) printf '%s\n' "${PACKAGES_base[@]}" "${PACKAGES_build[@]}" "${PACKAGES_vm[@]}" kmod ;;
      dev) printf '%s\n' "${PACKAGES_base[@]}" "${PACKAGES_build[@]}" "${PACKAGES_node[@]}" "${PACKAGES_lint[@]}" ;;
      demo) printf '%s\n' "${PACKAGES_base[@]}" "${PACKAGES_build[@]}" "${PACKAGES_office[@]}" suricata ;;
      test-cluster | all)
        printf '%s\n' "${PACKAGES_base[@]}" "${PACKAGES_build[@]}" "${PACKAGES_kernel[@]}" "${PACKAGES_node[@]}" "${PACKAGES_analyzers[@]}" "${PACKAGES_office[@]}" ;;
      *) die "no package area '$area'" ;;
    esac
  done | sort -u
}

package_installed() { [ "$(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null)" = installed ]; }

# debian_mirror: where this machine has its Debian packages from.
debian_mirror() {
  local site
  # shellcheck disable=SC2016 # these are the words of apt
  site=$(apt-get indextargets --format '$(ORIGIN) $(LABEL) $(SITE)' 'Created-By: Packages' | sed -n 's/^Debian Debian //p' | head -n 1)
  [ -n "$site" ] || die "apt has no source of Debian's packages; add one to /etc/apt/sources.list and run 'apt-get update'"
  echo "$site"
}

# add_backports: Debian 12 has Suricata only there. apt upgrades nothing from backports unless it is asked to.
add_backports() {
  ! grep -rqs bookworm-backports /etc/apt/sources.list /etc/apt/sources.list.d || return 0
  say "adding bookworm-backports to the sources of apt, for Suricata"
  echo "deb $(debian_mirror) bookworm-backports main" >/etc/apt/sources.list.d/bookworm-backports.list
}

# install_packages AREA...: touches the network only when something is missing.
install_packages() {
  local list package missing=()
  # Set by the flake.
  [ "${TRAWL_PACKAGES:-}" != provided ] || return 0
  list=$(packages_of "$@") || exit
  for package in $list; do package_installed "$package" || missing+=("$package"); done
  [ ${#missing[@]} -gt 0 ] || return 0
  command -v apt-get >/dev/null || die "missing ${missing[*]}, and there is no apt-get: these scripts install on Debian 12 only"
  [ "$(id -u)" = 0 ] || die "missing Debian packages: run 'sudo apt-get install ${missing[*]}' or run this as root"
  say "installing ${missing[*]}"
  local apt=(apt-get -y -qq -o Dpkg::Use-Pty=0 -o Acquire::Retries=3 -o DPkg::Lock::Timeout=300)
  export DEBIAN_FRONTEND=noninteractive
  # The lists may be older than the archive: refresh them, and only now.
  "${apt[@]}" update >&2 || die "apt-get update failed; its message is above"
  if [[ " ${missing[*]} " == *' suricata '* ]] && grep -qx VERSION_CODENAME=bookworm /etc/os-release; then
    add_backports
    "${apt[@]}" update >&2 || die "apt-get update failed; its message is above"
    missing+=(libhtp2/bookworm-backports)
  fi
  # Their services would record the traffic of this machine, or listen on all its addresses.
  for package in "${missing[@]}"; do
    case $package in stenographer | prometheus-alertmanager) systemctl mask "$package" >/dev/null 2>&1 || true ;; esac
  done
  "${apt[@]}" install --no-install-recommends "${missing[@]}" >&2 || die "apt-get install failed; its message is above"
  # These packages start a service, which the tests do not use.
  for package in "${missing[@]}"; do
    case $package in suricata | docker-registry | rsyslog) systemctl disable --now "$package" >/dev/null 2>&1 || true ;; esac
    [ "$package" != openssh-server ] || systemctl disable --now ssh >/dev/null 2>&1 || true
  done
}

# at_least FOUND NEEDED: compares dotted versions.
at_least() { [ "$(printf '%s\n%s\n' "$2" "$1" | sort -V | head -1)" = "$2" ]; }

# require_version PROGRAM FOUND NEEDED HINT
require_version() {
  [ -n "$2" ] || die "$1 not found; $1 $3 or newer is needed: $4"
  at_least "$2" "$3" || die "$1 $2 found at $(type -P "${5:-$1}"); $1 $3 or newer is needed: $4"
}

# use_rust_of_sudo_user: rustup installs into a user's home, which sudo takes out of PATH and HOME.
use_rust_of_sudo_user() {
  local home
  home=$(getent passwd "${SUDO_USER:-}" | cut -d: -f6) && [ -d "$home/.rustup" ] || return 0
  export RUSTUP_HOME=${RUSTUP_HOME:-$home/.rustup} PATH=$home/.cargo/bin:$PATH
}

require_rust() {
  local found=
  [ -d "$HOME/.rustup" ] || use_rust_of_sudo_user
  [ -n "$(type -P cargo)" ] || { [ ! -x "$HOME/.cargo/bin/cargo" ] || PATH=$HOME/.cargo/bin:$PATH; }
  found=$(rustc --version 2>/dev/null | awk '{print $2}') || true
  require_version Rust "$found" $RUST_NEEDED "install it with rustup and put cargo on PATH" rustc
  [ -n "$(type -P cargo)" ] || die "rustc $found is there, but cargo is not on PATH"
}

require_go() {
  local found=
  [ -n "$(type -P go)" ] || { [ ! -x /usr/local/go/bin/go ] || PATH=/usr/local/go/bin:$PATH; }
  found=$(go env GOVERSION 2>/dev/null) || true
  require_version Go "${found#go}" $GO_NEEDED "install it and put go on PATH" go
}

require_node() {
  local found=
  found=$(node --version 2>/dev/null) || true
  require_version Node.js "${found#v}" $NODE_NEEDED "install it with npm, and put both on PATH" node
}

# target_directory: where cargo puts what it builds.
target_directory() { (cd "$DEV_DIR/.." && cargo metadata --format-version 1 --no-deps --locked | jq -r .target_directory); }

# profile_directory PROFILE: the name of that profile's directory in the target directory.
profile_directory() { if [ "$1" = dev ]; then echo debug; else echo "$1"; fi; }
