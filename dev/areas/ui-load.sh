# shellcheck shell=bash
about="trawlctl ui with 10,000 captures and 64 taps: its memory for an hour"
tiers='full:180'
whole_budget=4200
needs='go'
packages='@base @build @switch'
libraries='nextest api-tests'

area_ui_load() {
  set_up "ui-load: release build" cargo build --release --locked -p trawlctl
  set_up "ui-load: servers" start_control_plane api
  TRAWLCTL=$(target_directory)/release/trawlctl run_step ui-load nextest --profile hours --test api --run-ignored only --no-capture ui::load::
}
