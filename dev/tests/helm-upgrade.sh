#!/usr/bin/env bash
# Installations of released charts are upgraded with their values unchanged. 'dev/test helm-upgrade' starts a cluster with DNS and
# a store, loads the images and makes the chart.
#   dev/tests/helm-upgrade.sh [RELEASE...]   (b9d0b08, 801334b0 or d7bf8c57; the default is all)
set -euo pipefail
PROGRAM=helm-upgrade
for lib in ../lib/common ../lib/prebuilt ../lib/overlay ../lib/analyst ../lib/operations ../lib/released checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
need_helm

NAMESPACE=trawl-system WORK=$(mktemp -d)
trap 'rm -rf "$WORK"' EXIT
# shellcheck source=/dev/null
. "$TRAWL_IMAGES/images.env"

# load_release RELEASE: sets OLD_PROGRAMS and OLD_CHART.
load_release() {
  OLD_PROGRAMS=$(released_programs "$1")
  released_tree "$1" "$WORK/$1"
  "$WORK/$1/images/pack" --out "$WORK/images-$1" --binaries "$OLD_PROGRAMS" --load "$CONTAINERD_SOCKET" >/dev/null
  OLD_CHART=$(released_chart "$WORK/$1" "$WORK/images-$1")
}

install_chart() { helm upgrade --install trawl "$1" -n $NAMESPACE --create-namespace "${@:2}" && wait_for_rollout; }
capture_and_download() { start_capture "$1" 3s && download "$1" "$WORK/$1"; }
peers() { kube get networkpolicy trawl-{api-server,webhooks,store,content} -o json | jq -c '[.items[].spec | .egress, .ingress]'; }
has_new_sensor() { [ "$(kube get pods -l app.kubernetes.io/name=trawl-tap -o json | jq -r '.items[].spec.containers[0].image')" = "$SENSOR_IMAGE" ]; }

tap_is_upgraded() {
  succeeds "the tap gets the new sensor" eventually 300 has_new_sensor
  succeeds "and runs its analyzers" kube wait networktap/mirror --for='jsonpath={.status.phase}=Active' --timeout=240s
}

# upgrades STORE OPTION...: the options are those of the upgrade.
upgrades() {
  local before=$1-before after=$1-after peers
  succeeds "$1: b9d0b08 is installed" install_chart "$OLD_CHART" -f "$WORK/values.yaml"
  succeeds "a tap works" create_tap
  succeeds "and a capture" capture_and_download "$before"
  peers=$(peers)

  [ "$1" != s3 ] || start_admission_load
  succeeds "it is upgraded" install_chart "$TRAWL_CHART" "${@:2}"
  [ "$1" != s3 ] || { sleep 10; none_refused "no change is refused meanwhile"; }
  equal "the narrowed policies allow what they did" "$(peers)" "$peers"
  empty "it keeps its own key and certificate" "$(kube get secrets -o name | grep -E 'generated|issued' || true)"
  tap_is_upgraded
  succeeds "a new capture works" capture_and_download "$after"
  TRAWLCTL=$OLD_PROGRAMS/trawlctl succeeds "the old trawlctl downloads it" download "$after" "$WORK/$after.old"
  succeeds "the old capture is downloaded with a ticket" trawlctl capture download "$before" -o "$WORK/$before.again"
  succeeds "and is unchanged" cmp "$WORK/$before"{,.again}
}

remove() {
  kube delete capturejobs,networktaps --all
  helm uninstall trawl -n $NAMESPACE --wait
  kube delete namespace $NAMESPACE
  rm -rf "${DATA_DIR:?}"/{archive,audit,captures,history,search,sensor}
}

# With a key and a certificate of the site's own, first with S3 and then with a directory.
from_b9d0b08() {
  write_values >"$WORK/values.yaml"
  upgrades s3 -f "$WORK/values.yaml"
  kube get configmap trawl-config -o 'jsonpath={.data.trawl\.yaml}' >"$WORK/trawl.yaml"
  succeeds "the ledger is whole" trawlctl audit verify --config "$WORK/trawl.yaml" --credentials-dir "$S3_CREDENTIALS/auditor"
  remove >/dev/null

  write_store "$WORK" directory
  write_values | awk '/^[a-z]/ { skip = /^(store|audit):/ } !skip' >"$WORK/values.yaml"
  upgrades directory --reuse-values
}

with_old_trawlctl() { TRAWLCTL=$OLD_PROGRAMS/trawlctl "$@"; }
capture() { start_capture "$1" 3s && kube wait "capturejob/$1" --for='jsonpath={.status.phase}=Completed' --timeout=240s; }
legal_hold() { kube get capturejob held -o 'jsonpath={.metadata.annotations.trawl\.cloud/legal-hold}'; }
ledger() { "${TRAWLCTL%/*}/trawl-operator" audit verify --print "$DATA_DIR/audit/ledger.jsonl"; }
ledger_continues() { ledger >"$WORK/ledger.after" && cmp -n "$(wc -c <"$WORK/ledger.before")" "$WORK"/ledger.{before,after}; }
has_connections() { local found; found=$(connections) && ! grep -vxF "$found" "$WORK/connections"; }

# The role for downloads from the manual of 801334b0, which has no rule for tickets.
create_site_user() {
  awk '/^```/ { if (inside) exit; inside = $0 == "```yaml"; next } inside' "$WORK/801334b0/docs/download.md" | kube create -f - &&
    S=$WORK user_kubeconfig site trawl-download >"$WORK/site.kubeconfig"
}

# site_user_downloads NAME FILE PUBLIC-KEY: through the API server.
site_user_downloads() {
  rm -f "$2" "$2".*
  KUBECONFIG=$WORK/site.kubeconfig trawlctl capture download "$1" -o "$2" &&
    trawlctl capture verify "$2" --manifest "$2.manifest.json" --manifest-key "$3" &&
    "${TRAWLCTL%/*}/trawl-traffic" verify "$2" --stream 0 --expect 100
}

# values_with_search: also with a generated key and an issued certificate.
values_with_search() {
  write_values | awk '/^[a-z]/ { keep = /^config:/ } keep'
  echo "search: {enabled: true, image: $SEARCH_IMAGE, keepFree: 256Mi}"
}

from_801334b0() {
  local key hold
  values_with_search >"$WORK/values.yaml"
  succeeds "801334b0 is installed" install_chart "$OLD_CHART" -f "$WORK/values.yaml"
  key=$(kube get configmap trawl-config -o 'jsonpath={.data.public-keys}')
  succeeds "a tap works" create_tap
  succeeds "and a capture" with_old_trawlctl capture held
  succeeds "it gets a legal hold" with_old_trawlctl trawlctl capture legal-hold held --reason 'case 17' --until "$(date -u -d '+1 year' +%FT%TZ)"
  succeeds "a user gets a role of the site's own" create_site_user
  succeeds "and downloads" with_old_trawlctl patiently 5 site_user_downloads held "$WORK/before" "$key"
  succeeds "a search finds what the tap has seen" with_old_trawlctl patiently 15 sends_and_finds
  with_old_trawlctl connections >"$WORK/connections"
  with_old_trawlctl ledger >"$WORK/ledger.before"
  check "the ledger has the hold" 'case 17' cat "$WORK/ledger.before"
  hold=$(legal_hold)

  succeeds "it is upgraded" install_chart "$TRAWL_CHART" -f "$WORK/values.yaml"
  succeeds "with its search engine" kube rollout status deployment/trawl-search --timeout=180s
  tap_is_upgraded
  succeeds "the site's user downloads the old capture, with a valid signature" patiently 5 site_user_downloads held "$WORK/again" "$key"
  succeeds "it is unchanged" cmp "$WORK"/{before,again}
  succeeds "a new capture works" capture after
  succeeds "the old trawlctl downloads it, signed with the old key" with_old_trawlctl site_user_downloads after "$WORK/after" "$key"
  succeeds "a search finds the old observations" patiently 15 has_connections
  equal "the legal hold is unchanged" "$(legal_hold)" "$hold"
  check "and still prevents deletion" 'is held until' kube delete capturejob held --dry-run=server
  succeeds "it can be lifted" trawlctl capture legal-hold held --lift
  succeeds "the ledger is whole, and begins with the old records" ledger_continues
}

# raises_alert KNOWN-IDS: sends a harmless flow and one to the port of the rule, and prints the ID of a new alert.
raises_alert() {
  "${TRAWLCTL%/*}/trawl-traffic" send -i "$MIRROR_PEER" --sender packet --qdisc --count 4 --match 1/2 --rate 400 >/dev/null && sleep 3 &&
    alerts | grep -vxF "$1" | sed -n 1p | grep .
}
alerts() { trawlctl alerts --rule 1000099 -o json | jq -r .id; }
has_alerts() { local found; found=$(alerts) && ! grep -vxF "$found" <<<"$1"; }
archive() { kube get networktap/mirror -o json | jq -e ".status.targets[0].archive | $1"; }
specs() { kube get networktaps,capturepolicies -o json | jq -cS '.items[] | [.metadata.uid, .spec]'; }
# exports_alert ID FILE [OPTION...]
exports_alert() { trawlctl capture create --for "$1" --download "$2" "${@:3}" && jq -e .archive "$2.manifest.json"; }
port_counts() { local port; for port in 9999 9000; do tcpdump -nr "$1" udp port $port 2>/dev/null | grep -c . || true; done | paste -sd ' '; }

# With the search engine, and the release's own sample policy, which archives flows.
from_d7bf8c57() {
  local alert known before events
  { values_with_search && echo 'archive: {keepFree: 256Mi}'; } >"$WORK/values.yaml"
  echo 'alert udp any any -> any 9999 (msg:"LOCAL datagram to the needle port"; dsize:>0; priority:1; sid:1000099; rev:1;)' >>"$DATA_DIR/rules/local.rules"
  succeeds "d7bf8c57 is installed" install_chart "$OLD_CHART" -f "$WORK/values.yaml"
  succeeds "a tap works" create_tap
  sed 's/north-south-mirror/mirror/; s/duration: 5m/duration: 2s/' "$WORK/d7bf8c57/deploy/samples/capturepolicy-suricata.yaml" | kube apply -f - >/dev/null
  succeeds "and its policy" kube wait capturepolicy/on-severe-alert --for=condition=Ready --timeout=240s
  succeeds "and a capture" with_old_trawlctl capture held
  succeeds "it gets a legal hold" with_old_trawlctl trawlctl capture legal-hold held --reason 'case 17' --until "$(date -u -d '+1 year' +%FT%TZ)"
  succeeds "it is downloaded" with_old_trawlctl patiently 5 trawlctl capture download held -o "$WORK/held.before"
  succeeds "Suricata raises an alert" with_old_trawlctl patiently 30 raises_alert none
  succeeds "which is archived" patiently 30 archive '.events > 0'
  known=$(with_old_trawlctl alerts) alert=$(sed -n 1p <<<"$known")
  succeeds "and exported" with_old_trawlctl exports_alert "$alert" "$WORK/flow.before"
  with_old_trawlctl ledger >"$WORK/ledger.before"
  before=$(specs) events=$(archive .events)

  succeeds "it is upgraded" install_chart "$TRAWL_CHART" -f "$WORK/values.yaml"
  succeeds "with its search engine" kube rollout status deployment/trawl-search --timeout=180s
  tap_is_upgraded
  equal "the tap and the policy are unchanged" "$(specs)" "$before"
  succeeds "the old capture is downloaded, with a valid signature" patiently 5 trawlctl capture download held -o "$WORK/held.after"
  succeeds "it is unchanged" cmp "$WORK"/held.{before,after}
  check "its hold still prevents deletion" 'is held until' kube delete capturejob held --dry-run=server
  succeeds "a search finds the old alerts" patiently 15 has_alerts "$known"
  succeeds "the archive has all old events" patiently 30 archive ".events >= $events"
  succeeds "an old alert is exported" exports_alert "$alert" "$WORK/flow.after"
  check "with packets" '^[1-9]' port_counts "$WORK/flow.after"
  equal "as many as before" "$(port_counts "$WORK/flow.after")" "$(port_counts "$WORK/flow.before")"

  known=$(alerts)
  succeeds "Suricata raises a new alert" patiently 30 raises_alert "$known"
  succeeds "which is archived too" patiently 30 archive ".events > $events"
  succeeds "the old trawlctl exports it" with_old_trawlctl exports_alert "$(alerts | grep -vxF "$known" | sed -n 1p)" "$WORK/flow.new"
  check "without the harmless flow of its hosts" '^[1-9][0-9]* 0$' port_counts "$WORK/flow.new"
  empty "no flow history is on disk" "$(find "$DATA_DIR"/{archive,history} -name '*.segment' -path '*/flows/*' 2>/dev/null)"
  empty "and none is reported" "$(kube get networktap/mirror -o 'jsonpath={.status.targets[0].flowHistory.disk}' || echo unanswered)"
  check "expired CaptureJobs are kept, as before" 'false' kube get configmap trawl-defaults -o 'jsonpath={.data}'
  succeeds "the hold can be lifted" trawlctl capture legal-hold held --lift
  succeeds "the ledger is whole, and begins with the old records" ledger_continues
  kube delete capturepolicy --all >/dev/null
}

[ $# != 0 ] || set -- b9d0b08 801334b0 d7bf8c57
for release; do declare -F "from_$release" >/dev/null || die "unknown release '$release': name b9d0b08, 801334b0 or d7bf8c57"; done
write_content
for release; do
  load_release "$release"
  "from_$release"
  remove >/dev/null
done
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
