# shellcheck shell=bash
# Packs a directory into an OCI image archive. The same bytes go in, the same digest comes out.
# Used by `pack` and, in the sandbox of Nix, by oci.nix.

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
  # ldd calls a static program an error.
  LC_ALL=C readelf --dynamic "$program" | grep -F '(NEEDED)' >/dev/null || return 0
  if LC_ALL=C ldd "$program" | grep -F 'not found' >&2; then
    echo "$program needs the libraries above, which are not installed" >&2
    return 1
  fi
  while read -r library; do
    install -D -m 0755 "$library" "$root$library"
  done < <(LC_ALL=C ldd "$program" | awk '$2 == "=>" && $3 ~ /^\// { print $3 } $1 ~ /^\// { print $1 }')
}

# make_root ROOT [PROGRAM]: the whole file system of an image.
make_root() {
  local root=$1
  rm -rf "$root"; mkdir -p "$root/etc" "$root/usr/bin"
  install -d -m 1777 "$root/tmp"
  printf '%s\n' 'root:x:0:0:root:/:/sbin/nologin' 'trawl:x:65532:65532:trawl:/:/sbin/nologin' >"$root/etc/passwd"
  printf '%s\n' 'root:x:0:' 'trawl:x:65532:' >"$root/etc/group"
  install -D -m 0644 "${CA_BUNDLE:-/etc/ssl/certs/ca-certificates.crt}" "$root/etc/ssl/certs/ca-certificates.crt"
  [ $# = 1 ] || copy_with_libraries "$root" "$2"
}

# pack_image ROOT NAME[:TAG] USER ARCHIVE ENTRYPOINT...: writes the archive and prints NAME@sha256:DIGEST, by which
# pods ask for it. k3s adds that name when it imports an archive, but only to an image with a tag. The default tag is the
# start of the digest, so that no later build takes it over.
pack_image() (
  local root=$1 name=$2 user=$3 archive=$4 entrypoint=() layout word digest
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
      --config.env PATH=/usr/bin --config.env SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt "${entrypoint[@]}"
    umoci gc --layout "$layout/image"
  } >&2
  digest=$(jq -r '.manifests[0].digest' "$layout/image/index.json")
  [[ $name == *:* ]] || name+=:${digest:7:12}
  jq -c --arg name "$name" '.manifests[0].annotations["io.containerd.image.name"] = $name' "$layout/image/index.json" >"$layout/index.json"
  mv "$layout/index.json" "$layout/image/"
  tar --create --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner --directory "$layout/image" --file "$archive" .
  archive_reference "$archive"
)

# archive_reference ARCHIVE: prints NAME@sha256:DIGEST.
archive_reference() {
  tar --extract --to-stdout --file "$1" ./index.json |
    jq -er '.manifests[0] | (.annotations["io.containerd.image.name"] | sub(":[^:]*$"; "")) + "@" + .digest'
}

# import_archive ARCHIVE CTR...: imports it with this command line of ctr, under its tag and as NAME@sha256:DIGEST.
import_archive() {
  local reference
  reference=$(archive_reference "$1") && "${@:2}" images import --digests --base-name "${reference%@*}" "$1"
}
