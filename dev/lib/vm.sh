# shellcheck shell=bash
# A virtual machine with a kernel of its own. Kernel and QEMU are downloaded and unpacked, never installed.

# shellcheck source=suites.sh
. "$DEV_DIR/lib/suites.sh"

VM_CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/trawl/vm
# What is known to work; the newest of its suite takes over when the archive has it no more.
VM_KERNEL=7.3.4+deb13-amd64
VM_KERNEL_LEAST=7.3
# The long-term kernels, and the release of Debian that has each.
declare -A VM_LONG_TERM=([6.1]=bookworm [6.12]=trixie)

# kernel_version: the pinned one if the suite has it, else its newest.
kernel_version() {
  local all
  all=$(apt-cache "${APT[@]}" pkgnames linux-binary- | sed -n 's/^linux-binary-\([0-9].*+deb13-amd64\)$/\1/p' | sort -V)
  ! grep -qx "$VM_KERNEL" <<<"$all" || { echo "$VM_KERNEL"; return; }
  all=$(tail -n 1 <<<"$all")
  [ -n "$all" ] && at_least "${all%%+*}" $VM_KERNEL_LEAST || die "trixie-backports has no kernel $VM_KERNEL_LEAST or newer, only '${all:-none}'"
  say "trixie-backports has no kernel $VM_KERNEL any more; taking $all"
  echo "$all"
}

# keep_kernel DIR VERSION: moves DIR, which has vmlinuz and lib/modules, to KERNEL_DIR.
keep_kernel() {
  # Most of the time of depmod.
  rm -rf "$1/lib/modules/$2"/kernel/{sound,drivers/{gpu,hwmon,iio,infiniband,media,net/wireless,platform,staging}}
  depmod --basedir "$1" "$2"
  mv -T "$1" "$KERNEL_DIR" 2>/dev/null || true
}

# need_kernel [6.1 | 6.12 | newest]: sets KERNEL_DIR, which has vmlinuz and lib/modules.
need_kernel() {
  mkdir -p "$VM_CACHE"
  if [ "${1:-newest}" = newest ]; then need_newest_kernel; else need_long_term_kernel "$1"; fi
}

# need_long_term_kernel SERIES: what its release of Debian has at the first call.
need_long_term_kernel() {
  local suite=${VM_LONG_TERM[$1]:-} version work
  [ -n "$suite" ] || die "no kernel '$1'; there are ${!VM_LONG_TERM[*]} and newest"
  KERNEL_DIR=$VM_CACHE/kernel-$1
  [ ! -d "$KERNEL_DIR" ] || return 0
  use_suite "$suite"
  version=$(apt-cache "${APT[@]}" depends linux-image-amd64 | sed -n 's/.*Depends: linux-image-//p')
  [[ $version == "$1".* ]] || die "$suite has no Linux $1, but '${version:-none}'"
  say "downloading Linux $version; what is needed of it stays in $KERNEL_DIR"
  work=$(mktemp -d "$VM_CACHE/.kernel.XXXXXX")
  unpack "$work/root" "linux-image-$version"
  mkdir -p "$work/root/usr"
  [ ! -d "$work/root/lib/modules" ] || { rm -rf "${work:?}/root/usr/lib"; mv "$work/root/lib" "$work/root/usr/"; }
  mv "$work/root/boot/vmlinuz-$version" "$work/root/usr/vmlinuz" || die "linux-image-$version has no vmlinuz where it used to be"
  keep_kernel "$work/root/usr" "$version"
  rm -rf "$work"
}

need_newest_kernel() {
  local version work modules
  KERNEL_DIR=$VM_CACHE/kernel-$VM_KERNEL
  if [ ! -d "$KERNEL_DIR" ]; then
    use_suite trixie-backports
    version=$(kernel_version) || exit
    KERNEL_DIR=$VM_CACHE/kernel-$version
  fi
  [ ! -d "$KERNEL_DIR" ] || return 0
  say "downloading Linux $version (121 MB); what is needed of it stays in $KERNEL_DIR"
  work=$(mktemp -d "$VM_CACHE/.kernel.XXXXXX")
  unpack "$work/root" "linux-"{base,binary,modules}"-$version"
  modules=$work/root/usr/lib/modules/$version
  mv "$modules/vmlinuz" "$work/root/usr/" || die "linux-binary-$version has no vmlinuz where it used to be"
  keep_kernel "$work/root/usr" "$version"
  rm -rf "$work"
}

has_igb() { "$@" -M none -device igb,help 2>/dev/null | grep -q '^igb options'; }

# need_qemu: sets QEMU to a command that knows the igb NIC (QEMU 8.0): the machine's own, or the backport beside it.
need_qemu() {
  local codename work d
  QEMU=(qemu-system-x86_64)
  ! has_igb "${QEMU[@]}" || return 0
  # shellcheck disable=SC1091 # a file of the system
  codename=$(. /etc/os-release && echo "${VERSION_CODENAME:-}")
  d=$VM_CACHE/qemu-$codename-backports
  if [ ! -d "$d" ]; then
    say "the machine's QEMU has no igb; downloading the backport into $d"
    use_suite "$codename-backports"
    work=$(mktemp -d "$VM_CACHE/.qemu.XXXXXX")
    unpack "$work/root" qemu-system-x86 qemu-system-common qemu-system-data seabios
    mv -T "$work/root" "$d" 2>/dev/null || true
    rm -rf "$work"
  fi
  QEMU=(env "QEMU_MODULE_DIR=$d/usr/lib/$(uname -m)-linux-gnu/qemu" "$d/usr/bin/qemu-system-x86_64"
    -L "$d/usr/share/qemu" -L "$d/usr/share/seabios")
  has_igb "${QEMU[@]}" || die "the QEMU in $d has no igb or does not start: $("${QEMU[@]}" -M none -device igb,help 2>&1 | head -n 2)"
}
