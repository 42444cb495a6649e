# shellcheck shell=bash
about="notifications, to webhooks and a real Alertmanager"
tiers='due:130'
budget=50
packages='@base @build prometheus-alertmanager'
libraries='nextest'
inputs='test:notify @included'

area_notify() {
  export TRAWL_ALERTMANAGER=${TRAWL_ALERTMANAGER:-prometheus-alertmanager}
  run_step notify nextest --profile servers --test notify
}
