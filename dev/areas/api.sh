# shellcheck shell=bash
about="against a real API server"
tiers='core:20'
budget=390 whole_budget=900
needs='root go'
packages='@base @build @switch'
libraries='nextest tools api-tests'

area_api() {
  set_up "api: search engine" need_tools victoria-logs
  set_up "api: servers" start_control_plane api
  # The estimator is compiled from the Go modules of Kubernetes.
  [ -n "$SHORT" ] || run_step "api: cost of the validation rules" "$DEV_DIR/bench" crd
  run_step api nextest_of "all()${SHORT:+ - ($API_TOOLS)}" --profile servers --test api
  down_all
  run_step "api: platforms" "$DEV_DIR/tests/platform-api.sh"
}
