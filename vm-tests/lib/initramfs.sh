# shellcheck shell=bash
# The file system of the machine of vm-tests/zero-copy.

VM_MODULES=(net/core/failover drivers/net/net_failover drivers/net/virtio_net
  drivers/dca/dca drivers/i2c/algos/i2c-algo-bit drivers/net/ethernet/intel/igb/igb)

# libpcap_alone DIR: Debian's static libpcap without its D-Bus part, for libdbus has no static form. We compile filters.
libpcap_alone() {
  rm -rf "$1"; mkdir -p "$1"
  cp "$(gcc -print-file-name=libpcap.a)" "$1/libpcap.a"
  gcc -O1 -fPIE -x c -c -o "$1/none.o" - <<'C' || return
int dbus_findalldevs(void *devices, char *error) { (void)devices; (void)error; return 0; }
void *dbus_create(const char *device, char *error, int *ours) { (void)device; (void)error; *ours = 0; return 0; }
C
  ar d "$1/libpcap.a" pcap-dbus.o && ar r "$1/libpcap.a" "$1/none.o" 2>/dev/null
}

# static_programs: builds both programs so that they run where there is no C library; prints their directory.
static_programs() {
  local target=x86_64-unknown-linux-gnu directory
  directory=$(cargo metadata --format-version 1 --no-deps --locked | jq -r .target_directory)/$target
  libpcap_alone "$directory/libpcap" >&2 || die "Debian's libpcap.a is not as expected"
  LIBPCAP_LIBDIR=$directory/libpcap RUSTFLAGS='-C target-feature=+crt-static' cargo build --profile demo --locked --target $target \
    -p trawl-captured --bin trawl-captured -p trawl-traffic --bin trawl-traffic >&2 || die "the static programs were not built; cargo's message is above"
  echo "$directory/demo"
}

# make_initramfs FILE PROGRAMS: everything the machine will have.
make_initramfs() {
  local root module program
  root=$(mktemp -d)
  mkdir -p "$root"/{bin,dev,lib,out,proc,sys,tmp}
  cp /bin/busybox "$root/bin/"
  for program in trawl-captured trawl-traffic; do
    strip -o "$root/bin/$program" "$2/$program" || die "no program $2/$program"
  done
  # Not static, so it needs its libraries.
  install "$(type -P ethtool)" "$root/bin/"
  ldd "$root/bin/ethtool" | grep -o '/[^ ]*' | xargs cp -L --parents -t "$root" || die "ethtool's libraries were not copied"
  for module in "${VM_MODULES[@]}"; do
    xz -dc "$KERNEL_DIR"/lib/modules/*/"kernel/$module.ko.xz" >"$root/lib/${module##*/}.ko" || die "the kernel has no module $module"
  done
  printf '%s\n' "${VM_MODULES[@]##*/}" >"$root/lib/order"
  install -m 755 "$DEV_DIR/../vm-tests/lib/zero-copy-init" "$root/init"
  (cd "$root" && find . | cpio --quiet -o -H newc -R 0:0 | gzip -1) >"$1" || die "the initramfs was not made"
  rm -rf "$root"
}
