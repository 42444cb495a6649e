#!/usr/bin/env bash
# An installation of the chart of b9d0b08 is upgraded with its values unchanged, first with S3 and then with a directory.
# 'dev/test helm-upgrade' starts cluster and store, loads the images and makes the chart. The old version comes from the history
# of the repository.
set -euo pipefail
PROGRAM=helm-upgrade
for lib in ../lib/common ../lib/prebuilt ../lib/overlay ../lib/analyst ../lib/operations checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
need_helm

OLD_COMMIT=b9d0b08c3eb87c7242d84a0d7a9d5bd5eddffe5d
NAMESPACE=trawl-system WORK=$(mktemp -d) OLD_PROGRAMS=$TOOL_CACHE/programs-$OLD_COMMIT
trap 'rm -rf "$WORK"' EXIT
# shellcheck source=/dev/null
. "$TRAWL_IMAGES/images.env"

make_old_release() {
  local old=$WORK/old
  git clone --quiet --shared --no-checkout "$DEV_DIR/.." "$old"
  git -C "$old" checkout --quiet $OLD_COMMIT
  if [ ! -d "$OLD_PROGRAMS" ]; then
    (cd "$old" && CARGO_TARGET_DIR=$old/target CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=0 cargo build --workspace --bins --locked)
    find "$old/target/debug" -maxdepth 1 -type f -executable -exec install -D -t "$OLD_PROGRAMS.new" {} +
    mv "$OLD_PROGRAMS.new" "$OLD_PROGRAMS"
  fi
  printf '#!/bin/sh\nexec %q "$@"\n' "$DEV_DIR/tool" >"$old/dev/tool"
  "$old/images/pack" --out "$WORK/images" --binaries "$OLD_PROGRAMS" --load "$CONTAINERD_SOCKET" >/dev/null
  "$old/dev/release" --out "$WORK/release" --images "$WORK/images"
}

install_chart() { helm upgrade --install trawl "$1" -n $NAMESPACE --create-namespace "${@:2}" && wait_for_rollout; }
capture_and_download() { start_capture "$1" 3s && download "$1" "$WORK/$1"; }
peers() { kube get networkpolicy trawl-{api-server,webhooks,store,content} -o json | jq -c '[.items[].spec | .egress, .ingress]'; }
has_new_sensor() { [ "$(kube get pods -l app.kubernetes.io/name=trawl-tap -o json | jq -r '.items[].spec.containers[0].image')" = "$SENSOR_IMAGE" ]; }

# upgrades STORE OPTION...: the options are those of the upgrade.
upgrades() {
  local before=$1-before after=$1-after peers
  succeeds "$1: b9d0b08 is installed" install_chart "$WORK"/release/trawl-*.tgz -f "$WORK/values.yaml"
  succeeds "a tap works" create_tap
  succeeds "and a capture" capture_and_download "$before"
  peers=$(peers)

  [ "$1" != s3 ] || start_admission_load
  succeeds "it is upgraded" install_chart "$TRAWL_CHART" "${@:2}"
  [ "$1" != s3 ] || { sleep 10; none_refused "no change is refused meanwhile"; }
  equal "the narrowed policies allow what they did" "$(peers)" "$peers"
  empty "it keeps its own key and certificate" "$(kube get secrets -o name | grep -E 'generated|issued' || true)"
  succeeds "the tap gets the new sensor" eventually 300 has_new_sensor
  succeeds "and runs its analyzers" kube wait networktap/mirror --for='jsonpath={.status.phase}=Active' --timeout=240s
  succeeds "a new capture works" capture_and_download "$after"
  TRAWLCTL=$OLD_PROGRAMS/trawlctl succeeds "the old trawlctl downloads it" download "$after" "$WORK/$after.old"
  succeeds "the old capture is downloaded with a ticket" trawlctl capture download "$before" -o "$WORK/$before.again"
  succeeds "and is unchanged" cmp "$WORK/$before"{,.again}
}

remove() {
  kube delete capturejobs,networktaps --all
  helm uninstall trawl -n $NAMESPACE --wait
  kube delete namespace $NAMESPACE
}

make_old_release
write_content
write_values >"$WORK/values.yaml"
upgrades s3 -f "$WORK/values.yaml"
kube get configmap trawl-config -o 'jsonpath={.data.trawl\.yaml}' >"$WORK/trawl.yaml"
succeeds "the ledger is whole" trawlctl audit verify --config "$WORK/trawl.yaml" --credentials-dir "$S3_CREDENTIALS/auditor"
remove >/dev/null

write_store "$WORK" directory
write_values | awk '/^[a-z]/ { skip = /^(store|audit):/ } !skip' >"$WORK/values.yaml"
upgrades directory --reuse-values
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
