# shellcheck shell=bash
# Programs that load no library, and so start on any Linux. Runs in the root of the repository; callers have loaded packages.sh.

# static_support DIR: writes libpcap.a and support.o.
static_support() {
  mkdir -p "$1" && cp "$(gcc -print-file-name=libpcap.a)" "$1/libpcap.a" && ar d "$1/libpcap.a" pcap-dbus.o || return
  gcc -O1 -fPIE -x c -c -o "$1/support.o" - <<'C'
#include <nss.h>

/* These replace the D-Bus part of libpcap, because libdbus has no static form. Trawl only compiles filters. */
int dbus_findalldevs(void *devices, char *error) { (void)devices; (void)error; return 0; }
void *dbus_create(const char *device, char *error, int *ours) { (void)device; (void)error; *ours = 0; return 0; }

/* A static glibc would still load the modules that nsswitch.conf names, and can crash in those of another glibc. */
__attribute__((constructor)) static void use_built_in_lookups(void) {
  const char *databases[] = {"ethers", "group", "networks", "passwd", "protocols", "services"};
  for (unsigned i = 0; i < sizeof databases / sizeof *databases; i++) __nss_configure_lookup(databases[i], "files");
  __nss_configure_lookup("hosts", "files dns");
}
C
}

# build_static PROFILE PROGRAM...: prints their directory.
build_static() {
  local target directory program selection=()
  target=$(rustc --print host-tuple) && directory=$(target_directory)/$target || exit
  for program in "${@:2}"; do selection+=(--package "$program" --bin "$program"); done
  static_support "$directory/libpcap" >&2 || die "Debian's libpcap.a is missing or not as expected; run 'sudo dev/packages build'"
  LIBPCAP_LIBDIR=$directory/libpcap CARGO_ENCODED_RUSTFLAGS=$'-Ctarget-feature=+crt-static\x1f'-Clink-arg=$directory/libpcap/support.o \
    cargo build --profile "$1" --locked --target "$target" "${selection[@]}" >&2 || die "the static programs were not built; cargo's message is above"
  echo "$directory/$(profile_directory "$1")"
}
