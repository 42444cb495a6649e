# shellcheck shell=bash
# What each area of dev/test runs. With SHORT set, as in the default tier, 'ci' and 'due', an area leaves its slow parts to 'full'.

# Rows of the fault table that run with the area 'cluster': the first list also with 'cluster-faults'.
SHORT_FAULTS=('runner killed while it captures' 'stored and changed before' 'operator killed before Storing' 'tap: sensor killed'
  'policy: worker killed after the job of a drop' 'store killed before the upload' 'ledger acknowledges a record')
FAULTS=("${SHORT_FAULTS[@]}" 'runner killed between two parts' 'stored and gone before' 'pod runs twice' 'job deleted while Capturing'
  'captured killed while it captures' 'operator killed before Capturing' 'gateway killed before'
  'tap: Suricata stopped' 'tap: interface removed' 'tap: log volume of Zeek' 'tap: image without' 'tap: name of a feed'
  'tap: upstream rules' 'policy: ledger refuses')

# Patterns of the tests that SHORT leaves out, because they take long.
SLOW_TESTS=(
  # store
  ten_thousand_records one_gigabyte_is_verified deletes_more_versions_than_one_page upload_may_take_long
  # api
  '^cel::kube_cel_and' '^crashes::capture_ends_once' newest_captures_are_shown_while
  # kernel
  '^disk_history::faults::(disk_|read_errors|power_loss|daemon_killed)' '^disk_history::windows::(live_packets|slow_read)'
  # cluster
  '^two_nodes::' '^feeds::open_connections' '^policies::(storm_of|flow_within_one_node|pre_trigger_of_zero)' '^content::(bad_overlay|suricata_update)'
)

# Parts of the areas that are too long for 'ci' in one piece. With SHORT set, only the area of the part's name runs it.
KERNEL_LOAD='package(trawl-captured) & test(/^(balance|cpu|direct_io|disk_history|modes|selftest)::/)'
API_TOOLS='package(trawlctl) | package(trawl-mirror)'
CLUSTER_FAULTS='test(/^archive::|^network::|^search::outage|::refresh_reloads_|::alert_in_every_encapsulation|_in_a_flood$/)'

# The tests of the area 'store' that hold for every S3 server. The others need the files of versitygw, or its policies.
S3_CONFORMANCE=(on_s3:: parts:: permissions:: versions:: commits:: locks::
  --skip without_permission_to_delete --skip narrower_policies --skip deletes_more_versions)

# nextest ARGUMENT...: over the workspace. A filter that selects no test fails.
nextest() { nextest_of 'all()' "$@"; }

# nextest_of FILTERSET ARGUMENT...
nextest_of() {
  local filter="($1)"
  [ -z "$SHORT" ] || filter+=" - (binary(/^(store|api|kernel|cluster)$/) & test(/$(IFS='|'; echo "${SLOW_TESTS[*]}")/))"
  cargo nextest run --workspace --locked --color never --filterset "$filter" "${@:2}"
}

start_control_plane() {
  "$DEV_DIR/control-plane" up --name "$1"
  TRAWL_TEST_KUBECONFIG=$("$DEV_DIR/control-plane" kubeconfig --name "$1")
  TRAWL_KUBECTL=$("$DEV_DIR/tool" kubectl)
  export TRAWL_TEST_KUBECONFIG TRAWL_KUBECTL
}

# start_s3 SERVER: in place of the one before it.
start_s3() {
  "$DEV_DIR/s3" down --name store
  "$DEV_DIR/s3" up --name store --server "$1"
  export_settings "$DEV_DIR/s3" env --name store
}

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

# export_suricata_8: sets TRAWL_SURICATA_8 to a script that runs it outside a container.
export_suricata_8() {
  local libraries lib
  for lib in suites ../../images/{oci,suricata}; do
    # shellcheck disable=SC1090 # our own libraries
    . "$DEV_DIR/lib/$lib.sh"
  done
  need_suricata
  libraries=$SURICATA_ROOT/usr/lib/$(uname -m)-linux-gnu
  export TRAWL_SURICATA_8=$WORK/suricata-8
  printf '#!/usr/bin/env bash\nexec %q --library-path %q %q "$@"\n' "$libraries"/ld-linux-*.so.? "$libraries" \
    "$SURICATA_ROOT/usr/bin/suricata" >"$TRAWL_SURICATA_8"
  chmod +x "$TRAWL_SURICATA_8"
}

# run_faults LABEL [WORDS...]: all rows of the table, or those whose names hold one of the words.
run_faults() {
  faults_prepare "$WORK/faults-tls"
  run_step "$1" cargo test --workspace --test faults -- "${@:2}"
  faults_clear
}

# demo [cluster | embedded]: with the programs that the tests have compiled.
demo() {
  cargo build --workspace --bins --example view && dev/demo "$@" --binaries "$(target_directory)/debug"
}

# The next three take the function that runs a step, since they are also the gate of every tier.
lint_steps() {
  "$1" "lint: format" cargo fmt --all --check
  "$1" "lint: format of the fuzz targets" cargo fmt --manifest-path crates/testing/testbed/fuzz/Cargo.toml --check
  "$1" "lint: shell" "$DEV_DIR/tests/shellcheck.sh"
  "$1" "lint: Python, JavaScript, Go" "$DEV_DIR/lint" ${LINT_OPTION:+"$LINT_OPTION"}
  "$1" "lint: clippy" cargo clippy --workspace --all-targets --locked -- -D warnings
}

build_steps() { "$1" build build_tests; }

unit_steps() {
  "$1" unit nextest --lib --example bench --example soak
  "$1" "unit: docs, dependencies, signals" nextest --test docs --test dependencies --test signals
  "$1" "unit: compatibility" compatibility_tests
  "$1" "unit: every test runs" "$DEV_DIR/tests/targets.sh"
  "$1" "unit: schedule" "$DEV_DIR/tests/schedule.sh"
  [ -n "$SHORT" ] || "$1" "unit: examples in comments" cargo test --workspace --locked --doc
}

build_tests() { cargo build --workspace --locked --bins --tests; }
compatibility_tests() { test_programs >/dev/null && nextest --test surface --test stored; }

gate_area() {
  local start=$SECONDS
  "$1_steps" gate_step
  report_time "$1" $((SECONDS - start))
}

run_gate() {
  local area
  for area in "${GATE[@]}"; do gate_area "$area"; done
}

area_lint() { lint_steps run_step; }
area_unit() { unit_steps run_step; }
area_build() {
  build_steps run_step
  run_step "build: static programs" static_programs
}

area_api() {
  set_up "api: search engine" need_tools victoria-logs
  set_up "api: servers" start_control_plane api
  # The estimator is compiled from the Go modules of Kubernetes.
  [ -n "$SHORT" ] || run_step "api: cost of the validation rules" "$DEV_DIR/bench" crd
  run_step api nextest_of "all()${SHORT:+ - ($API_TOOLS)}" --profile servers --test api
  down_all
  run_step "api: platforms" "$DEV_DIR/tests/platform-api.sh"
}

area_api_tools() {
  set_up "api-tools: search engine" need_tools victoria-logs
  set_up "api-tools: servers" start_control_plane api
  run_step api-tools nextest_of "$API_TOOLS" --profile servers --test api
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

area_switch() {
  run_step "switch: drivers" nextest --profile servers --test switch
  run_step "switch: real clients" "$DEV_DIR/tests/routeros-clients.sh"
}

area_hubble() {
  set_up "hubble: programs" need_tools hubble-relay hubble-peer
  run_step hubble nextest --profile servers --test hubble -- --skip agent::
}

area_search() {
  set_up "search: engine" need_tools victoria-logs
  run_step search nextest --profile servers --test search
  run_step "search: the arguments of the component" "$DEV_DIR/tests/search-engine.sh"
}

area_siem() { run_step siem "$DEV_DIR/tests/siem.sh"; }

area_notify() {
  export TRAWL_ALERTMANAGER=${TRAWL_ALERTMANAGER:-prometheus-alertmanager}
  run_step notify nextest --profile servers --test notify
}

area_cilium() {
  set_up "cilium: programs" cargo build --workspace --test hubble --bin trawl-captured
  run_step cilium "$DEV_DIR/tests/cilium.sh" cargo nextest run --offline --workspace --color never --test-threads 1 --test hubble agent::
}

area_smoke() { run_step smoke demo cluster; }

area_cluster() {
  set_up "cluster: installation with S3" start_installation s3 --port-mirror
  run_step "cluster: S3" nextest_of "all()${SHORT:+ - $CLUSTER_FAULTS}" --profile cluster --test cluster -- --skip disk_history::
  [ -z "$SHORT" ] || return 0
  run_step "cluster: browser" "$DEV_DIR/tests/browser.sh"
  run_faults "cluster: faults" "${FAULTS[@]}"
  down_all
  # This installation lacks the component port-mirror, and has disk-history.
  set_up "cluster: installation with a directory" start_installation directory --disk-history
  run_step "cluster: directory" nextest --profile cluster --test cluster happy:: bounds:: disk_history:: port_mirror::admission
  [ "$FAILED" != 0 ] || record_tested_versions
}

area_cluster_faults() {
  set_up "cluster-faults: installation" start_installation s3 --port-mirror
  run_step "cluster-faults: tests" nextest_of "$CLUSTER_FAULTS" --profile cluster --test cluster -- --skip disk_history::
  run_faults "cluster-faults: table" "${SHORT_FAULTS[@]}"
}

area_faults() {
  set_up "faults: installation" start_installation s3
  run_faults faults
}

area_slow() {
  set_up "slow: programs" test_programs
  run_step "slow: false alarms" nextest --profile hours --test evidence --run-ignored only false_alarms::
  set_up "slow: installation" start_installation s3 --port-mirror --disk-history
  run_step slow nextest --profile cluster --test cluster --test-threads 1 --run-ignored only
}

area_browser() {
  set_up "browser: installation" start_installation s3 --port-mirror
  run_step browser "$DEV_DIR/tests/browser.sh"
}

area_ui_load() {
  set_up "ui-load: release build" cargo build --release --locked -p trawlctl
  set_up "ui-load: servers" start_control_plane api
  TRAWLCTL=$(target_directory)/release/trawlctl run_step ui-load nextest --profile hours --test api --run-ignored only --no-capture ui::load::
}

area_helm() {
  set_up "helm: cluster" start_empty_cluster helm directory --dns
  run_step "helm: defaults" "$DEV_DIR/tests/chart.sh" "$TRAWL_CHART" "${TRAWLCTL%/*}/trawl-operator"
  run_step "helm: network values" "$DEV_DIR/tests/chart-network.sh" "$TRAWL_CHART"
  run_step "helm: search values" "$DEV_DIR/tests/chart-search.sh" "$TRAWL_CHART"
  run_step "helm: platform values" "$DEV_DIR/tests/chart-platform.sh" "$TRAWL_CHART"
  run_step "helm: installation" "$DEV_DIR/tests/helm.sh" upgrades policy_and_troubleshooting key_and_address pods_and_notifications reinstallation
  [ -z "$SHORT" ] || return 0
  down_all
  area_helm_tunnel
  down_all
  run_step "helm: network policies" "$DEV_DIR/tests/cluster-network.sh" "$TRAWL_CHART"
}

area_helm_tunnel() {
  set_up "helm: cluster with IPv6 and a tunnel" start_empty_cluster helm6 directory --dns --ipv6 --tunnel
  run_step "helm: IPv6 and a tunnel" "$DEV_DIR/tests/helm.sh" blocked_paths
}

area_operations() {
  set_up "operations: cluster" start_empty_cluster operations s3
  run_step operations "$DEV_DIR/tests/operations.sh"
}

area_upgrade() {
  set_up "upgrade: cluster" start_empty_cluster upgrade s3
  run_step upgrade "$DEV_DIR/tests/upgrade.sh"
}

area_helm_upgrade() {
  set_up "helm-upgrade: cluster" start_empty_cluster helm-up s3 --dns
  run_step helm-upgrade "$DEV_DIR/tests/helm-upgrade.sh"
  down_all
  run_step "helm-upgrade: forced upgrades" "$DEV_DIR/tests/helm-api.sh" "$TRAWL_CHART" "${TRAWLCTL%/*}/trawl-operator"
}

area_nix() {
  if [ -n "$SHORT" ]; then
    run_step "nix: without mutations" "$DEV_DIR/nix-check" --no-mutations --except sources
  else
    run_step nix "$DEV_DIR/nix-check" --except sources
  fi
}

area_dev() {
  run_step "dev: demo" demo
  run_step "dev: alerts" "$DEV_DIR/tests/rules.sh"
  run_step "dev: test runner" "$DEV_DIR/tests/runner.sh"
  run_step "dev: shared work tree" "$DEV_DIR/tests/shared-tree.sh"
  [ -z "$SHORT" ] || return 0
  run_step "dev: demo cluster" demo cluster
  run_step "dev: linters" "$DEV_DIR/tests/linters.sh"
  run_step "dev: clusters" "$DEV_DIR/tests/cluster-lifecycle.sh"
  run_step "dev: proof" "$DEV_DIR/tests/proof.sh"
}

area_debian() {
  set_up "debian: programs" test_programs
  run_step debian "$DEV_DIR/tests/debian.sh" ${SHORT:+--short}
}

area_debian_upgrade() {
  set_up "debian-upgrade: programs" test_programs
  run_step debian-upgrade "$DEV_DIR/tests/debian-upgrade.sh"
}

area_publish() {
  set_up "publish: programs" test_programs
  set_up "publish: cluster" start_cluster publish --dns
  run_step publish "$DEV_DIR/tests/publish.sh"
}

area_portable() { run_step portable "$DEV_DIR/tests/portable.sh"; }
area_macos() { run_step macos "$DEV_DIR/tests/macos.sh"; }
area_clean_root() { run_step clean-root "$DEV_DIR/tests/clean-root.sh"; }
area_install() { run_step install "$DEV_DIR/tests/install.sh"; }
area_kernel() { run_step kernel nextest_of "all()${SHORT:+ - ($KERNEL_LOAD)}" --profile kernel --test kernel; }
area_kernel_load() { run_step kernel-load nextest_of "$KERNEL_LOAD" --profile kernel --test kernel; }
area_evidence() {
  set_up "evidence: programs" test_programs
  set_up "evidence: Suricata 8" export_suricata_8
  run_step evidence nextest --profile servers --test evidence
}
area_updates() {
  set_up "updates: programs" test_programs
  set_up "updates: Suricata 8" export_suricata_8
  run_step updates nextest --profile hours --test updates --no-capture
}
area_hostile() { run_step hostile nextest --profile servers --test hostile; }
area_vm() {
  run_step vm vm-tests/zero-copy
  run_step "vm: attach" vm-tests/attach
  run_step "vm: NICs" vm-tests/nics ${SHORT:+--short}
}
area_embedded() {
  run_step "embedded: demo" demo embedded
  run_step embedded "$DEV_DIR/tests/embedded.sh"
}
area_appliance() { run_step appliance vm-tests/appliance; }
area_fuzz() { run_step fuzz "$DEV_DIR/fuzz"; }
area_same_hash() { run_step same-hash "$DEV_DIR/tests/same-hash.sh"; }
area_logging() { run_step logging "$DEV_DIR/tests/fluent-bit.sh"; }
area_sources() { run_step sources "$DEV_DIR/nix-check" sources; }
