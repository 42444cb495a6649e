# shellcheck shell=bash
about="the tests inside the crates, in Nix's sandbox with what the flake gives them"
tiers='all:10'
whole_budget=600
needs='root go'
packages='@base @build @nix'

area_sources() { run_step sources "$DEV_DIR/nix-check" sources; }
