# shellcheck shell=bash
about="the README's commands and the build of the packages, as a user with sudo in a new Debian 12"
tiers='full:150'
whole_budget=7200
needs='root'
packages='git mmdebstrap'

area_clean_root() { run_step clean-root "$DEV_DIR/tests/clean-root.sh"; }
