# shellcheck shell=bash
# Runs the program of an analyzer's image outside a container. Callers have set WORK.

# uses_chart_images: whether the tests take the analyzers from the images that the chart names. That needs their registry.
uses_chart_images() { [ "${TRAWL_ANALYZER_IMAGES:-}" = chart ]; }

# unpack_chart_image ANALYZER: sets IMAGE_ROOT.
unpack_chart_image() {
  local image
  image=$(sed -n "s/^  $1: {image: \"\(.*\)\"}$/\1/p" "$DEV_DIR/../deploy/chart/values.yaml")
  IMAGE_ROOT=$WORK/$1-image/rootfs
  [ ! -d "$IMAGE_ROOT" ] || return 0
  # skopeo refuses a tag beside a digest.
  image=$(sed -E 's|:[^:/]*@|@|' <<<"$image")
  skopeo copy --quiet "docker://${image:?the chart names no image of $1}" "oci:$WORK/$1-layout:chart"
  umoci unpack --image "$WORK/$1-layout:chart" "$WORK/$1-image"
}

# write_launcher FILE ROOT PROGRAM [NAME=VALUE...]: a script that runs a program of ROOT with its libraries and these variables.
write_launcher() {
  local directory loader libraries=()
  for directory in "$2/usr/lib/$(uname -m)-linux-gnu" "$2/usr/lib64" "$2${3%/*}/../lib"; do
    [ ! -d "$directory" ] || libraries+=("$directory")
  done
  loader=$(find "${libraries[@]}" -maxdepth 1 -type f -name 'ld-linux-*.so.?' | head -n 1)
  [ -n "$loader" ] || die "$2 has no dynamic loader"
  {
    echo '#!/usr/bin/env bash'
    printf '%q ' exec env "${@:4}" "$loader" --library-path "$(IFS=:; echo "${libraries[*]}")" "$2$3"
    echo '"$@"'
  } >"$1"
  chmod +x "$1"
}
