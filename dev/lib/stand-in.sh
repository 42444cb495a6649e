# shellcheck shell=bash
# Runs Nix on dev/nix/stand-in, which takes the place of nixpkgs: its builds see a Debian system with a current systemd as
# their /usr. Callers have loaded packages.sh and vm.sh, and set S to a directory of their own.

# systemd opens the libraries at run time, and only recommends them.
USERLAND_PACKAGES=(systemd systemd-boot systemd-boot-efi systemd-container systemd-cryptsetup systemd-repart systemd-ukify udev
  libacl1 libblkid1 libcryptsetup12 libcurl4t64 libfdisk1 libkmod2 libmount1 libseccomp2 libssl3t64 libelf1t64 libpcap0.8t64
  binutils ca-certificates containerd containernetworking-plugins cpio curl dbus-broker dosfstools e2fsprogs erofs-utils ethtool
  gpg gpg-agent iproute2 iptables jq kmod linux-libc-dev mount mtools openssl procps runc umoci xz-utils zstd
  libtss2-esys-3.0.2-0t64 libtss2-mu-4.0.1-0t64 libtss2-rc0t64 libtss2-tcti-device0t64
  conntrack fdisk ipset openssh-client openssh-server sqlite3 systemd-resolved systemd-timesyncd)

# need_userland: sets USERLAND.
need_userland() {
  local work
  USERLAND=$VM_CACHE/userland-$(sha256sum <<<"${USERLAND_PACKAGES[*]}" | cut -c1-16)
  [ ! -d "$USERLAND" ] || return 0
  say "downloading a system of Debian unstable into $USERLAND"
  use_suite sid
  mkdir -p "$VM_CACHE"
  work=$(mktemp -d "$VM_CACHE/.userland.XXXXXX")
  unpack "$work/tools" mmdebstrap
  PATH=$work/tools/usr/bin:$PATH mmdebstrap --quiet --variant=essential --format=directory --include="${USERLAND_PACKAGES[*]}" \
    --aptopt="Acquire::Check-Valid-Until \"$(apt-config dump --format %v Acquire::Check-Valid-Until)\"" \
    --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/'{doc,locale,man}'/*' \
    sid "$work/root" - <"$SUITE_LISTS/sid/sources.list" >&2 || { rm -rf --one-file-system "$work"; die "mmdebstrap failed; its message is above"; }
  # Builds do not run as root.
  chmod -R a+rX "$work/root"/{etc,usr}
  mv -T "$work/root" "$USERLAND"
  rm -rf --one-file-system "$work"
}

# start_stand_in [PROGRAMS]: a store of its own in $S, and the sandbox of its builds. They find the programs of this directory,
# and whatever else the caller adds to $S/programs, in /programs.
start_stand_in() {
  local paths directory
  need_userland
  mkdir -p "$S"/{nix,programs}
  [ $# = 0 ] || cp "$1"/{trawl-*[^.]?,trawlctl,crdgen} "$("$DEV_DIR/tool" kubectl)" "$S/programs/"
  paths=(/usr="$USERLAND/usr" /userland-etc="$USERLAND/etc" /dpkg="$USERLAND/var/lib/dpkg/info" /programs="$S/programs"
    /etc/{alternatives="$USERLAND/etc/alternatives",ssl="$USERLAND/etc/ssl"} ${KERNEL_DIR:+/kernel="$KERNEL_DIR"})
  for directory in bin lib lib64 sbin; do paths+=("/$directory=$USERLAND/usr/$directory"); done
  # The filter forbids copying programs with the setuid bit.
  printf '%s\n' 'build-users-group =' 'experimental-features = nix-command flakes' 'filter-syscalls = false' 'fsync-metadata = false' \
    'max-jobs = auto' 'sandbox = true' 'sandbox-fallback = false' "sandbox-paths = ${paths[*]}" 'substituters =' >"$S/nix/nix.conf"
  export NIX_CONF_DIR=$S/nix NIX_PATH='' NIX_REMOTE="local?root=$S/nix"
}

# stand_in_build ARGUMENT...: of nix-build; prints the results as paths of this machine.
stand_in_build() { XDG_CACHE_HOME=$S/nix TMPDIR=$S nix-build --no-out-link --no-build-output "$@" | sed "s|^|$S/nix|"; }

# add_suricata: the root of Suricata 8, and a shell, for the bootable stand-in. Callers have loaded oci.sh and suricata.sh of images/.
add_suricata() {
  need_suricata
  cp -aT "$SURICATA_ROOT" "$S/programs/suricata"
  cp /bin/busybox "$S/programs/suricata/"
}

# add_k3s: the program, and the images and manifests that a release has and its Go module lacks. Callers have loaded
# images.sh and prebuilt.sh too.
add_k3s() {
  local k3s coredns module
  has_micromamba || die "micromamba is not in PATH; it installs CoreDNS from conda-forge"
  k3s=$("$DEV_DIR/tool" k3s)
  coredns=$(prebuilt coredns="$COREDNS_VERSION")
  module=$(cd "$DEV_DIR/toolchain/k3s" && go mod download -json github.com/k3s-io/k3s | jq -er .Dir)
  cp "$k3s" "$S/programs/"
  # The first process of a namespace ignores a signal without a handler, and each shutdown would wait 90 s for it.
  pack_program "$S/programs/pause.tar" "$PAUSE_IMAGE" /bin/busybox sh -c 'trap exit TERM; busybox sleep 2147483647 & wait'
  pack_program "$S/programs/coredns.tar" localhost/trawl/coredns:1 "$coredns/coredns"
  install -D -m 0644 -t "$S/programs/k3s-manifests" "$module"/manifests/{ccm,coredns,rolebindings}.yaml
  sed -i -E -e 's/%\{CLUSTER_DNS\}%/10.43.0.10/; s/%\{CLUSTER_DNS_LIST\}%/[10.43.0.10]/' \
    -e 's/%\{CLUSTER_DOMAIN\}%/cluster.local/; s/%\{CLUSTER_DNS_IPFAMILYPOLICY\}%/SingleStack/' \
    -e 's|image: .*|image: localhost/trawl/coredns:1|' "$S/programs/k3s-manifests/coredns.yaml"
}
