# shellcheck shell=bash
# Suricata 8 for tests and benchmarks on one machine. Callers have loaded packages.sh, and set WORK.

# export_suricata_8: sets TRAWL_SURICATA_8 to a script that runs it outside a container.
export_suricata_8() {
  local libraries lib
  for lib in suites ../../images/{oci,suricata}; do
    # shellcheck disable=SC1090 # our own libraries
    . "$DEV_DIR/lib/$lib.sh"
  done
  need_suricata
  libraries=$SURICATA_ROOT/usr/lib/$(uname -m)-linux-gnu
  export TRAWL_SURICATA_8=$WORK/suricata-8
  printf '#!/usr/bin/env bash\nexec %q --library-path %q %q "$@"\n' "$libraries"/ld-linux-*.so.? "$libraries" \
    "$SURICATA_ROOT/usr/bin/suricata" >"$TRAWL_SURICATA_8"
  chmod +x "$TRAWL_SURICATA_8"
}
