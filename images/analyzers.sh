# shellcheck shell=bash
# The file system of the image that stands in for Zeek's, for tests and demos without Nix. Callers have loaded oci.sh.

# add_python ROOT: Debian's interpreter with its standard library.
add_python() {
  local library module
  library=$(/usr/bin/python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')
  copy_with_libraries "$1" /usr/bin/python3
  tar -c -C / --exclude={__pycache__,'config-*',test,lib2to3,pydoc_data} "${library#/}" | tar -x -C "$1"
  for module in "$library"/lib-dynload/_ssl.*; do copy_libraries "$1" "$module"; done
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
