# shellcheck shell=bash
# Suricata 8 for tests and benchmarks on one machine. Callers have loaded packages.sh, and set WORK.

. "$DEV_DIR/lib/analyzer-images.sh"

# export_suricata_8: sets TRAWL_SURICATA_8 to a script that runs it outside a container, and TRAWL_SURICATA_8_RULES to the
# directory of its event rules.
export_suricata_8() {
  local lib
  for lib in suites ../../images/{oci,suricata}; do
    # shellcheck disable=SC1090 # our own libraries
    . "$DEV_DIR/lib/$lib.sh"
  done
  if uses_chart_images; then
    unpack_chart_image suricata
  else
    need_suricata
    IMAGE_ROOT=$SURICATA_ROOT
  fi
  export TRAWL_SURICATA_8=$WORK/suricata-8 TRAWL_SURICATA_8_RULES=$IMAGE_ROOT/usr/share/suricata/rules
  write_launcher "$TRAWL_SURICATA_8" "$IMAGE_ROOT" /usr/bin/suricata
}
