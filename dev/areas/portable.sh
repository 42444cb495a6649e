# shellcheck shell=bash
about="the static trawlctl of a release, in a root without any library"
tiers='full:130'
whole_budget=120
needs='root'
packages='@release dnsmasq-base strace'

area_portable() { run_step portable "$DEV_DIR/tests/portable.sh"; }
