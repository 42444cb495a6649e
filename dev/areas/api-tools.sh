# shellcheck shell=bash
about="a part of 'api' that 'ci' runs by itself: trawlctl and trawl-mirror"
tiers='due:80 part:30'
budget=180
needs='root go'
packages='@base @build @switch'
libraries='nextest tools api-tests'
inputs='test:trawlctl/api test:trawl-mirror/api @included @control-plane @search-engine deploy :!deploy/chart :!deploy/debian
  :!deploy/systemd'

# With SHORT set, the area 'api' leaves these tests out.
API_TOOLS='package(trawlctl) | package(trawl-mirror)'

area_api_tools() {
  set_up "api-tools: search engine" need_tools victoria-logs
  set_up "api-tools: servers" start_control_plane api
  run_step api-tools nextest_of "$API_TOOLS" --profile servers --test api
}
