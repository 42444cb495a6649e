# shellcheck shell=bash
# Container images without a registry: the pause image is packed here, others are imported from files.

PAUSE_IMAGE=localhost/trawl/pause:1

# pack_program ARCHIVE NAME:TAG PROGRAM [ARGUMENT...]: an image whose only content is one static program.
pack_program() (
  local archive=$1 name=$2 program=/usr/bin/${3##*/} root
  root=$(mktemp -d); trap 'rm -rf "$root"' EXIT
  install -d -m 1777 "$root/tmp"
  install -D -m 755 "$3" "$root$program"
  pack_image "$root" "$name" 0:0 "$archive" "$program" "${@:4}" >/dev/null
)

load_pause_image() {
  ! ctr_node images ls -q | grep -qxF "$PAUSE_IMAGE" || return 0
  pack_program "$S/node/pause.tar" "$PAUSE_IMAGE" /bin/busybox sleep 2147483647
  ctr_node images import "$S/node/pause.tar" >/dev/null
  rm -f "$S/node/pause.tar"
}

# load_image FILE: imports every image of an archive and prints NAME@DIGEST for each.
load_image() {
  local name digest report
  report=$(ctr_node images import "$1" 2>&1) || die "import of $1 failed: $(tail -1 <<<"$report")"
  while read -r name digest; do
    # Pods name their image by digest; the kubelet finds it only under a name that ends so.
    [[ $name == *@* ]] || name=$(ctr_node images tag --force "$name" "${name%:*}@$digest")
    echo "$name"
  done < <(sed -nE 's/^unpacking ([^ ]+) \((sha256:[0-9a-f]{64})\).*/\1 \2/p' <<<"$report")
}
