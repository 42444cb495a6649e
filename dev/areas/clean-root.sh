# shellcheck shell=bash
about="the README's commands, 'cargo install --git', and the packages up to an investigated alert, as a user with sudo in a new Debian 12"
tiers='full:150'
whole_budget=8400
needs='root'
packages='@base @build @debian git mmdebstrap'

area_clean_root() { run_step clean-root "$DEV_DIR/tests/clean-root.sh"; }
