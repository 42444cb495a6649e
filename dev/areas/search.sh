# shellcheck shell=bash
about="against a real VictoriaLogs: searches, and delivery while it is killed, stopped or out of disk"
tiers='due:110'
budget=120
needs='root go'
packages='@base @build @lint'
libraries='nextest tools'
inputs='test:search @included @kubernetes @search-engine deploy/components/search images/examples dev/tests/search-engine.sh'

area_search() {
  set_up "search: engine" need_tools victoria-logs
  run_step search nextest --profile servers --test search
  run_step "search: the arguments of the component" "$DEV_DIR/tests/search-engine.sh"
}
