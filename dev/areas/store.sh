# shellcheck shell=bash
about="against versitygw, SeaweedFS, Garage, a local directory, and MinIO as its slow part; needs micromamba"
tiers='due:160'
budget=200 whole_budget=600
needs='go'
packages='@base @build tinyproxy-bin'
libraries='nextest installation api-tests'
inputs='test:store bin:trawl-operator bin:trawlctl @included @control-plane @s3 dev/tests/stores.sh docs/install/stores.md'

# The tests that hold for every S3 server. The others need the files of versitygw, or its policies.
S3_CONFORMANCE=(on_s3:: parts:: permissions:: versions:: commits:: locks::
  --skip without_permission_to_delete --skip narrower_policies --skip deletes_more_versions)

# start_s3 SERVER: in place of the one before it.
start_s3() {
  "$DEV_DIR/s3" down --name store
  "$DEV_DIR/s3" up --name store --server "$1"
  export_settings "$DEV_DIR/s3" env --name store
}

area_store() {
  local server
  set_up "store: API server" start_control_plane store-api
  set_up "store: programs" test_programs
  for server in versitygw seaweedfs minio garage; do
    [[ $server != minio || -z $SHORT ]] || continue
    set_up "store: start $server" start_s3 $server
    case $server in
      versitygw) run_step store nextest --profile servers --test store ;;
      seaweedfs | minio) run_step "store: $server" nextest --profile servers --test store -- "${S3_CONFORMANCE[@]}" ;;
    esac
    run_step "store: the manual with $server" "$DEV_DIR/tests/stores.sh"
  done
}
