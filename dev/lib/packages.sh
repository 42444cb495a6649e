# shellcheck shell=bash
# The lists of Debian packages that scripts and areas share, and the checks for Rust, Go and Node.js, which are expected to be there already.

RUST_NEEDED=1.92
GO_NEEDED=1.26
NODE_NEEDED=20.19

# The tools of the scripts themselves.
PACKAGES_base=(ca-certificates curl iproute2 jq openssl procps util-linux)
# What the workspace compiles against: xsk-rs and libxdp-sys (bindgen, clang's BPF target, m4), libpcap.
PACKAGES_build=(build-essential clang libclang-dev libelf-dev libpcap-dev llvm m4 pkg-config zlib1g-dev)
# Filters are compared with tcpdump, and captures with tshark and capinfos.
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
# The clients and servers of dev/conversations.
PACKAGES_conversations=(curl ethtool iptables ngtcp2-client ngtcp2-server openssh-client openssh-server openssl python3 tcpdump)
# Real clients for the RouterOS stand-in, which makes its keys with ssh-keygen.
PACKAGES_switch=(openssh-client python3-paramiko python3-pip)
# Nix itself, and what its stand-in for nixpkgs is downloaded with.
PACKAGES_nix=(busybox-static debian-archive-keyring git nix-bin perl python3 umoci)
PACKAGES_browser=(chromium fonts-dejavu-core fonts-liberation)
# What the container of the Debian packages runs, and their linter.
PACKAGES_debian=(ethtool git lintian logrotate man-db suricata suricata-update swtpm systemd tcpdump tpm2-tools libtss2-tcti-swtpm0)
PACKAGES_lint=(git shellcheck)
PACKAGES_release=(@base @build git skopeo umoci)
PACKAGES_installation=(@base @build @kernel @node @analyzers @office @switch suricata)

# expand_packages WORD...: @NAME stands for the list PACKAGES_NAME.
expand_packages() {
  local word list
  for word; do
    [[ $word == @* ]] || { echo "$word"; continue; }
    list="PACKAGES_${word#@}[@]"
    [[ -v PACKAGES_${word#@} ]] || die "no list of packages '$word'"
    expand_packages "${!list}"
  done
}

# area_packages AREA: the packages that its file names.
area_packages() (
  [ -f "$DEV_DIR/areas/$1.sh" ] || die "no package area '$1'"
  # shellcheck disable=SC1090 # our own areas
  . "$DEV_DIR/areas/$1.sh"
  # shellcheck disable=SC2086 # a list of words
  expand_packages $packages
)

# packages_of NAME...: what a script needs, or else the area of dev/test with this name. areas/NAME always means the area.
packages_of() {
  local name
  for name; do
    case $name in
      control-plane | s3) expand_packages @base ;;
      cluster) expand_packages @base @node ;;
      build) expand_packages @base @build ;;
      release | browser) expand_packages "@$name" ;;
      python) echo python3-pip ;;
      sensor) expand_packages suricata suricata-update ;;
      bench) expand_packages @base @build @kernel @peers python3 suricata ;;
      bench-link) expand_packages @link; packages_of bench ;;
      bench-commands) echo zstd; packages_of bench ;;
      bench-replay) expand_packages @base @build @kernel debian-archive-keyring python3 umoci ;;
      demo) expand_packages @base @build @office suricata ;;
      test-cluster | all) expand_packages @installation ;;
      *) area_packages "${name#areas/}" || exit ;;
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
