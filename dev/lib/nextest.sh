# shellcheck shell=bash
# Runs the Rust tests of an area. prebuilt.sh pins the version of nextest.

. "$DEV_DIR/lib/prebuilt.sh"

# Patterns of the tests that SHORT leaves out, because they take long. They hold for an area and for its parts.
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

# nextest ARGUMENT...: over the workspace. A filter that selects no test fails.
nextest() { nextest_of 'all()' "$@"; }

# nextest_of FILTERSET ARGUMENT...
nextest_of() {
  local filter="($1)"
  [ -z "$SHORT" ] || filter+=" - (binary(/^(store|api|kernel|cluster)$/) & test(/$(IFS='|'; echo "${SLOW_TESTS[*]}")/))"
  cargo nextest run --workspace --locked --color never --filterset "$filter" "${@:2}"
}
