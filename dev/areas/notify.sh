# shellcheck shell=bash
about="notifications, to webhooks, a real Alertmanager and a real ntfy; needs micromamba"
tiers='due:130'
budget=50
packages='@base @build prometheus-alertmanager'
libraries='nextest prebuilt'
inputs='test:notify @included docs/detect/notifications.md'

need_ntfy() {
  [ -n "${TRAWL_NTFY:-}" ] || TRAWL_NTFY=$(prebuilt ntfy=2.21.0)/ntfy
  export TRAWL_NTFY
}

area_notify() {
  export TRAWL_ALERTMANAGER=${TRAWL_ALERTMANAGER:-prometheus-alertmanager}
  set_up "notify: ntfy" need_ntfy
  run_step notify nextest --profile servers --test notify
}
