# shellcheck shell=bash
# File systems of the analyzers' images for tests and demos without Nix. Callers have loaded oci.sh.

# add_python ROOT: Debian's interpreter with its standard library.
add_python() {
  local library module
  library=$(/usr/bin/python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')
  copy_with_libraries "$1" /usr/bin/python3
  tar -c -C / --exclude={__pycache__,'config-*',test,lib2to3,pydoc_data} "${library#/}" | tar -x -C "$1"
  for module in "$library"/lib-dynload/_ssl.*; do copy_libraries "$1" "$module"; done
}

# make_suricata_root ROOT: Debian's Suricata and suricata-update.
make_suricata_root() {
  [ -x /usr/bin/suricata ] || die "missing suricata: run 'dev/packages test-cluster'"
  make_root "$1" /usr/bin/suricata
  # Suricata loads the database of libmagic for the EVE type fileinfo.
  install -D -m 0644 /usr/share/misc/magic.mgc "$1/usr/share/misc/magic.mgc"
  add_python "$1"
  tar -c -C / --exclude=__pycache__ usr/bin/suricata-update usr/lib/python3/dist-packages/{suricata,yaml} | tar -x -C "$1"
}

# make_zeek_root ROOT: the stand-in, under the name of Zeek's program, with the libpcap that it loads.
make_zeek_root() {
  local library
  make_root "$1" /usr/bin/python3
  add_python "$1"
  copy_libraries "$1" "$(/usr/bin/python3 -c 'import _ctypes; print(_ctypes.__file__)')"
  library=$(/sbin/ldconfig -p | awk '$1 == "libpcap.so.0.8" { print $NF }')
  install -D -m 0755 "$library" "$1$library"
  copy_libraries "$1" "$library"
  install "$DEV_DIR/analyzers/zeek-stand-in" "$1/usr/bin/zeek"
}
