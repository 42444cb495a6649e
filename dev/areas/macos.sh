# shellcheck shell=bash
about="trawlctl compiles for macOS; needs micromamba"
tiers='full:140'
whole_budget=60
packages='@base @build'

area_macos() { run_step macos "$DEV_DIR/tests/macos.sh"; }
