# shellcheck shell=bash
# The file system of a small virtual machine.

# The drivers of the emulated NICs, and what captured needs of traffic control.
VM_MODULES=(virtio_pci virtio_net igb e1000e vmxnet3 veth sch_ingress cls_bpf cls_matchall cls_u32 act_gact)

. "$DEV_DIR/lib/static.sh"

# static_programs: builds both programs so that they run where there is no C library; prints their directory.
static_programs() { build_static demo trawl-captured trawl-traffic; }

# add_program ROOT FILE: into /bin, with the libraries that it needs.
add_program() {
  strip -o "$1/bin/${2##*/}" "$2" || die "no program $2"
  { ldd "$2" 2>/dev/null || true; } | { grep -o '/[^ ]*' || true; } | xargs -r cp -L --parents -t "$1" || die "the libraries of $2 were not copied"
}

# add_modules ROOT: VM_MODULES and those that they need, for BusyBox's modprobe.
add_modules() {
  local version file to
  version=$(basename "$KERNEL_DIR"/lib/modules/*)
  to=$1/lib/modules/$version
  mkdir -p "$to"
  modprobe --config /dev/null --dirname "$KERNEL_DIR" --set-version "$version" --show-depends --all "${VM_MODULES[@]}" >"$to/needed" ||
    die "Linux $version lacks a module; modprobe's message is above"
  while read -r file; do
    xz -dcf "$file" >"$to/$(basename "$file" .xz)"
  done < <(awk '$1 == "insmod" { print $2 }' "$to/needed" | sort -u)
  cp "$KERNEL_DIR/lib/modules/$version"/modules.{builtin,builtin.modinfo,order} "$to/"
  depmod --basedir "$1" "$version"
}

# make_initramfs FILE SCRIPT PROGRAM...: everything that the machine will have. It runs SCRIPT, and then powers off.
make_initramfs() {
  local root program
  root=$(mktemp -d)
  mkdir -p "$root"/{bin,dev,lib,out,proc,run,sbin,sys,tmp}
  cp /bin/busybox "$root/bin/"
  # The kernel calls it to load a module.
  ln -s /bin/busybox "$root/sbin/modprobe"
  for program in "${@:3}" "$(type -P ethtool)"; do add_program "$root" "$program"; done
  add_modules "$root"
  install -m 755 "$DEV_DIR/../vm-tests/lib/init" "$root/init"
  install "$2" "$root/script" || die "no script $2"
  (cd "$root" && find . | cpio --quiet -o -H newc -R 0:0) >"$1" || die "the initramfs was not made"
  rm -rf "$root"
}
