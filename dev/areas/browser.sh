# shellcheck shell=bash
about="trawlctl ui in Chromium against an installation, which 'cluster' also runs; needs Node.js"
tiers='part:60'
whole_budget=900
needs='root go node'
packages='@installation @browser'
libraries='cluster-tests'

area_browser() {
  set_up "browser: installation" start_installation s3 --port-mirror
  run_step browser "$DEV_DIR/tests/browser.sh"
}
