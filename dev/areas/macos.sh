# shellcheck shell=bash
about="trawlctl compiles for macOS; needs micromamba"
tiers='due:165'
budget=60
packages='@base @build'
inputs='bin:trawlctl @included dev/tests/macos.sh'

area_macos() { run_step macos "$DEV_DIR/tests/macos.sh"; }
