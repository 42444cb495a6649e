# shellcheck shell=bash
# For the areas that install a release.

. "$DEV_DIR/lib/installation.sh"

# start_empty_cluster NAME STORE [OPTION...]: with the images, for a test that installs Trawl by itself. The options are
# those of 'dev/cluster up'.
start_empty_cluster() {
  local programs
  programs=$(test_programs)
  start_cluster "$1" "${@:3}"
  start_store "$2"
  if [ -e "$WORK/images/images.env" ]; then
    IMAGES_DIR=$WORK/images
    "$DEV_DIR/cluster" load --name "$1" "$IMAGES_DIR"/*.tar >/dev/null
  else
    load_images "$WORK/images" "$programs"
  fi
  [ -e "$WORK/release" ] || "$DEV_DIR/release" --out "$WORK/release" --images "$IMAGES_DIR"
  TRAWL_KUBECTL=$("$DEV_DIR/tool" kubectl) TRAWL_CHART=$(echo "$WORK"/release/trawl-*.tgz)
  export TRAWL_KUBECTL TRAWL_CHART TRAWLCTL=$programs/trawlctl TRAWL_IMAGES=$IMAGES_DIR
}
