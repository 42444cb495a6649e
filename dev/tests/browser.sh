#!/usr/bin/env bash
# trawlctl ui in Chromium, against the installation of 'dev/test browser': the office of the demo is mirrored to a tap, and
# an alert becomes a capture. TRAWL_SCREENSHOTS=DIR keeps the pictures.
set -euo pipefail
PROGRAM=browser
for lib in common process packages tools office analyst; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/../lib/$lib.sh"
done

NAMESPACE=trawl-system S=$(mktemp -d) TESTS=$DEV_DIR/tests/browser
TAP=office-mirror MIRROR_IFACE=span0 CABLE=${MIRROR_PEER}span
kube() { "$TRAWL_KUBECTL" --namespace $NAMESPACE "$@"; }

clean_up() {
  set +e
  kube delete capturepolicy/around-severe-alerts networktap/$TAP portmirror/lab-switch-span --ignore-not-found --timeout=60s
  kube delete capturejobs --field-selector spec.tapRef.name=$TAP --timeout=60s
  kube delete -f "$S/switch/secrets.json" --ignore-not-found
  kube delete serviceaccounts,rolebindings ui-analyst ui-viewer ui-mirrors --ignore-not-found
  office_down "$CABLE"
  ip link delete "$CABLE"
  rm -rf "$S"
} >/dev/null 2>&1
trap clean_up EXIT

# Outside the clone, once for each version of the lock file.
install_modules() {
  MODULES=$TOOL_CACHE/browser-$(sha256sum <"$TESTS/package-lock.json" | cut -c1-16)
  [ ! -e "$MODULES/complete" ] || return 0
  mkdir -p "$MODULES"
  cp "$TESTS"/package{,-lock}.json "$MODULES"
  npm --prefix "$MODULES" ci --ignore-scripts --no-audit --no-fund
  touch "$MODULES/complete"
}

start_office() {
  ip link add "$CABLE" type veth peer name $MIRROR_IFACE netns "$NODE_NETNS"
  ip -n "$NODE_NETNS" link set $MIRROR_IFACE up
  office_up "$CABLE"
  office_routeros "$CABLE" "$NODE_NETNS" "${TRAWLCTL%/*}/trawl-testbed"
  kube create -f "$S/switch/secrets.json"
  sed 's/sources: .*/sources: [ether1]/' "$DEV_DIR/../deploy/samples/portmirror.yaml" | kube apply -f -
  render_tap | kube apply -f -
  kube annotate networktap/$TAP trawl.cloud/port-mirror=lab-switch-span
  kube wait portmirror/lab-switch-span --for=condition=MirrorConfigured --timeout=120s
  kube wait networktap/$TAP --for='jsonpath={.status.phase}=Active' --timeout=120s
  arm around-severe-alerts <"$DEV_DIR/analyzers/policy.yaml"
}

capture_upload() {
  local newest='jsonpath={.status.lastCaptureRef.name}'
  sleep 5
  head -c 262144 /dev/urandom >"$S/report.bin"
  office_transfer "$S/report.bin" 9000
  CAPTURE=$(kube wait capturepolicy/around-severe-alerts --for="$newest" --timeout=120s -o "$newest")
  "$TRAWLCTL" -n $NAMESPACE capture watch "$CAPTURE"
}

install_modules
start_office
capture_upload
for role in analyst viewer; do user_kubeconfig "ui-$role" "trawl-$role" >"$S/$role.kubeconfig"; done
kube create rolebinding ui-mirrors --role=port-mirror-viewer --serviceaccount=$NAMESPACE:ui-analyst
WORK=$S CAPTURE=$CAPTURE NODE_PATH=$MODULES/node_modules node --test --test-timeout=600000 --test-reporter=spec "$TESTS/pages.test.js"
