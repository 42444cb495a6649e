# shellcheck shell=bash
about="two builds on different file systems give the same programs and images"
tiers='full:170'
whole_budget=5400
needs='root'
packages='@base @build @nix e2fsprogs kmod'

area_same_hash() { run_step same-hash "$DEV_DIR/tests/same-hash.sh"; }
