# shellcheck shell=bash
about="the sample for Fluent Bit, which must be in PATH"
tiers='full:10'
whole_budget=60
needs='fluent-bit'
packages='@base @build'

area_logging() { run_step logging "$DEV_DIR/tests/fluent-bit.sh"; }
