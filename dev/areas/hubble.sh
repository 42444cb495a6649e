# shellcheck shell=bash
about="against a real Hubble Relay"
tiers='due:180'
budget=90
needs='go'
packages='@base @build'
libraries='nextest tools'
inputs='test:hubble without:trawl-appliance @included @hubble'

area_hubble() {
  set_up "hubble: programs" need_tools hubble-relay hubble-peer
  run_step hubble nextest --profile servers --test hubble -- --skip agent::
}
