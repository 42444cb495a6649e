# shellcheck shell=bash
about="every parser of bytes from outside under a fuzzer"
tiers='full:30'
whole_budget=900
packages='@base @build @lint'

area_fuzz() { run_step fuzz "$DEV_DIR/fuzz"; }
