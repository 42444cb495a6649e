# shellcheck shell=bash
# Packs a directory into an OCI image archive. The same bytes go in, the same digest comes out.

# copy_with_libraries ROOT PROGRAM: the program and what the loader needs to start it, at the paths it looks in.
copy_with_libraries() {
  local root=$1 program=$2
  install -D -m 0755 "$program" "$root/usr/bin/${program##*/}"
  # Debug information is for the workspace's own builds; images carry the symbol table alone.
  strip --strip-debug "$root/usr/bin/${program##*/}"
  copy_libraries "$root" "$program"
}

# copy_libraries ROOT FILE
copy_libraries() {
  local root=$1 program=$2 library
  if LC_ALL=C ldd "$program" | grep -F 'not found' >&2; then
    die "$program needs the libraries above, which are not installed"
  fi
  while read -r library; do
    install -D -m 0755 "$library" "$root$library"
  done < <(LC_ALL=C ldd "$program" | awk '$2 == "=>" && $3 ~ /^\// { print $3 } $1 ~ /^\// { print $1 }')
}

# make_root ROOT PROGRAM: the whole file system of an image.
make_root() {
  local root=$1
  rm -rf "$root"; mkdir -p "$root/etc"
  install -d -m 1777 "$root/tmp"
  printf '%s\n' 'root:x:0:0:root:/:/sbin/nologin' 'trawl:x:65532:65532:trawl:/:/sbin/nologin' >"$root/etc/passwd"
  printf '%s\n' 'root:x:0:' 'trawl:x:65532:' >"$root/etc/group"
  install -D -m 0644 {,"$root"}/etc/ssl/certs/ca-certificates.crt
  copy_with_libraries "$root" "$2"
}

# check_root ROOT PROGRAM: starts the packed program with nothing but its own image around it.
check_root() {
  local enter=(chroot)
  [ "$(id -u)" = 0 ] || enter=(unshare --map-root-user chroot)
  "${enter[@]}" "$1" "/usr/bin/$2" --help >/dev/null || die "$2 does not start inside its image; its message is above"
}

# pack_image ROOT NAME:TAG USER ARCHIVE ENTRYPOINT...: writes the archive and prints NAME@sha256:DIGEST.
pack_image() (
  local root=$1 name=$2 user=$3 archive=$4 entrypoint=() layout word
  local epoch=1970-01-01T00:00:00Z
  shift 4
  for word; do entrypoint+=(--config.entrypoint "$word"); done
  layout=$(mktemp -d "$archive.XXXXXX"); trap 'rm -rf "$layout"' EXIT
  find "$root" -exec touch --no-dereference --date=@0 {} +
  {
    umoci init --layout "$layout/image"
    umoci new --image "$layout/image:tag"
    umoci insert --rootless --image "$layout/image:tag" --history.created $epoch "$root" /
    umoci config --image "$layout/image:tag" --created $epoch --no-history --os linux --config.user "$user" --config.workingdir / \
      --config.env PATH=/usr/bin "${entrypoint[@]}"
    umoci gc --layout "$layout/image"
  } >&2
  # containerd takes the name from this annotation as it stands; umoci allows no slash in it.
  sed -i "s|\"org.opencontainers.image.ref.name\":\"tag\"|\"org.opencontainers.image.ref.name\":\"$name\"|" "$layout/image/index.json"
  tar --create --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner --directory "$layout/image" --file "$archive" .
  echo "${name%:*}@$(jq -r '.manifests[0].digest' "$layout/image/index.json")"
)
