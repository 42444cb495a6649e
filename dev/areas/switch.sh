# shellcheck shell=bash
about="both drivers, curl, OpenSSH and a public client against the RouterOS stand-in"
tiers='due:170 default:20'
budget=130
packages='@base @build @switch'
libraries='nextest'
inputs='test:switch bin:trawl-testbed without:trawl-ui @included dev/tests/routeros-*'

area_switch() {
  run_step "switch: drivers" nextest --profile servers --test switch
  run_step "switch: real clients" "$DEV_DIR/tests/routeros-clients.sh"
}
