# shellcheck shell=bash
# For the areas that test a running installation.

. "$DEV_DIR/lib/installation.sh"
. "$DEV_DIR/lib/overlay.sh"
. "$DEV_DIR/lib/faults.sh"

# With SHORT set, the area 'cluster-faults' runs these tests, and 'cluster' runs the others.
CLUSTER_FAULTS='test(/^archive::|^network::|^search::outage|::refresh_reloads_|::alert_in_every_encapsulation|_in_a_flood$/)'

# start_installation s3|directory [OPTION...]: an installation on a cluster of its own, and its settings for the tests.
start_installation() {
  local programs
  programs=$(test_programs)
  start_cluster "test-$1"
  start_store "$1"
  start_hubble
  load_images "$WORK/images-$1" "$programs"
  install_trawl "${@:2}"
  export_test_environment "$programs"
}

# run_faults LABEL [WORDS...]: all rows of the table, or those whose names hold one of the words.
run_faults() {
  faults_prepare "$WORK/faults-tls"
  run_step "$1" cargo test --workspace --test faults -- "${@:2}"
  faults_clear
}
