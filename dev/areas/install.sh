# shellcheck shell=bash
about="'cargo install --git' of the last commit, in release mode, and those programs from an alert to a capture"
tiers='full:120'
whole_budget=1800
needs='root'
packages='@base @build @debian'

area_install() { run_step install "$DEV_DIR/tests/install.sh"; }
