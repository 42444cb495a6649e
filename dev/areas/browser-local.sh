# shellcheck shell=bash
about="the investigation in Chromium on a file, a directory and one machine; needs Node.js"
tiers='full:60'
whole_budget=650
needs='root node'
packages='@base @build @kernel @office @browser suricata'

area_browser_local() {
  set_up "browser-local: programs" cargo build --locked --workspace --bin trawlctl --bin trawl-standalone --bin trawl-captured
  run_step browser-local "$DEV_DIR/tests/browser-local.sh" "$(target_directory)/debug"
}
