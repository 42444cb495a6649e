# shellcheck shell=bash
# A root of Debian 13 with the Suricata 8 of its backports, for the container of machine.sh. Callers have loaded packages.sh.

DEBIAN_13_ROOT=${XDG_CACHE_HOME:-$HOME/.cache}/trawl/debian-13

# need_debian_13: makes that root, and renews it when the table of analyzers changes. It appears whole or not at all.
need_debian_13() {
  local table=$DEV_DIR/../images/analyzer-series.json
  local mirror packages=(ca-certificates dbus ethtool iproute2 libtss2-esys-3.0.2-0t64 libtss2-rc0t64 logrotate man-db procps python3 suricata-update systemd)
  if cmp -s "$table" "$DEBIAN_13_ROOT/analyzer-series.json"; then return; fi
  mirror=$(debian_mirror)
  say "making a root of Debian 13 in $DEBIAN_13_ROOT"
  rm -rf --one-file-system "$DEBIAN_13_ROOT"{,.new}
  mkdir -p "$DEBIAN_13_ROOT.new"
  mmdebstrap --quiet --variant=minbase --keyring=/usr/share/keyrings/debian-archive-keyring.gpg \
    --include="${packages[*]} suricata/trixie-backports" \
    trixie "$DEBIAN_13_ROOT.new" "$mirror" "deb $mirror trixie-backports main" || die "mmdebstrap failed; its message is above"
  cp "$table" "$DEBIAN_13_ROOT.new/"
  mv "$DEBIAN_13_ROOT.new" "$DEBIAN_13_ROOT"
}
