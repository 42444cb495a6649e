# shellcheck shell=bash
# Suricata 8 and suricata-update from Debian's trixie-backports, in a root of their own, for tests and demos without Nix.
# Callers have loaded oci.sh, and packages.sh and suites.sh of dev/lib.

SURICATA_CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/trawl/suricata

# with_loader_of ROOT ARGUMENT...: runs the loader of that root, with its libraries before those of the machine.
with_loader_of() {
  local libraries loader
  libraries=$1/usr/lib/$(uname -m)-linux-gnu
  loader=("$libraries"/ld-linux-*.so.?)
  "${loader[0]}" --inhibit-cache --library-path "$libraries" "${@:2}"
}

# libraries_of ROOT FILE: the libraries that a file of that root loads, as paths of this machine.
libraries_of() {
  local listed
  listed=$(with_loader_of "$1" --list "$2") || die "$2 lacks a library; the loader's message is above"
  awk -v root="$1/" '$2 == "=>" { if (index($3, root) != 1) exit 1; print $3 }' <<<"$listed" ||
    die "$2 needs a library that its packages lack: $listed"
}

# make_suricata_root ROOT UNPACKED: takes from the unpacked packages what the two programs need.
make_suricata_root() {
  local root=$1 from=$2 python file libraries library
  python=$(readlink "$from/usr/bin/python3")
  make_root "$root"
  # Suricata loads the database of libmagic for the EVE type fileinfo.
  tar -c -C "$from" --exclude={__pycache__,'config-*',test,pydoc_data,sitecustomize.py,'_test*.so'} etc/suricata \
    usr/bin/{suricata,suricata-update,python3,"$python"} usr/lib/{"$python",python3/dist-packages,suricata/python} \
    usr/{lib/file,share/misc}/magic.mgc | tar -x -C "$root"
  for file in "$from"/usr/bin/{suricata,"$python"} "$from/usr/lib/$python"/lib-dynload/_{bz2,hashlib,lzma,ssl}.* \
    "$from"/usr/lib/python3/dist-packages/yaml/*.so; do
    libraries=$(libraries_of "$from" "$file")
    for library in $libraries; do install -D -m 0755 "$library" "$root${library#"$from"}"; done
  done
  ln -s usr/lib "$root/lib"
  [ ! -d "$from/usr/lib64" ] || cp -a "$from/usr/lib64" "$root/"
  # Debian has these in /etc/suricata, which the pod's mount hides. The public image has them where suricata-update looks.
  mkdir -p "$root/usr/share/suricata"
  mv "$root/etc/suricata/rules" "$root/usr/share/suricata/"
  cp "$root"/etc/suricata/{classification,reference}.config "$root/usr/share/suricata/"
}

# build_suricata DIRECTORY: the directory appears whole or not at all.
build_suricata() (
  set -e
  local work version
  umask 022
  work=$(mktemp -d "$SURICATA_CACHE/.new.XXXXXX"); trap 'rm -rf "$work"' EXIT
  use_suite trixie trixie-backports
  unpack_with_dependencies "$work/unpacked" {suricata,suricata-update}/trixie-backports
  make_suricata_root "$work/new/root" "$work/unpacked"
  version=$(with_loader_of "$work/new/root" "$work/new/root/usr/bin/suricata" -V)
  [[ $version == *' version 8.'* ]] || die "the tests are for Suricata 8, but that of trixie-backports says: $version"
  pack_image "$work/new/root" localhost/trawl/suricata 65532:65532 "$work/new/image.tar" /usr/bin/suricata >/dev/null
  mv -T "$work/new" "$1"
)

# need_suricata: sets SURICATA_ROOT, and SURICATA_ARCHIVE to its OCI image. The version of the first call stays until the
# recipe changes.
need_suricata() {
  local directory lock
  directory=$SURICATA_CACHE/$(declare -f {build_suricata,make_suricata_root,make_root,pack_image} | sha256sum | cut -c1-16)
  SURICATA_ROOT=$directory/root SURICATA_ARCHIVE=$directory/image.tar
  mkdir -p "$SURICATA_CACHE"
  exec {lock}<"$SURICATA_CACHE"
  flock "$lock"
  if [ ! -d "$directory" ]; then
    say "downloading Suricata 8 into $directory, which takes about a minute"
    build_suricata "$directory"
  fi
  exec {lock}<&-
}
