#!/usr/bin/env bash
# What Helm 3, Helm 4 and kubectl do to an installation, on a control plane without nodes. The operator runs as a process with the
# rights of its ServiceAccount, and is down during every upgrade.
#   dev/tests/helm-api.sh CHART OPERATOR
set -euo pipefail
PROGRAM=helm-api
for lib in ../lib/common ../lib/prebuilt ../lib/overlay checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done

CHART=${1:?name the chart} OPERATOR=${2:?name the program trawl-operator} KUBECTL=$("$DEV_DIR/tool" kubectl)
HELM_3=$(prebuilt kubernetes-helm="$HELM_3_VERSION")/helm HELM_4=$(prebuilt kubernetes-helm="$HELM_VERSION")/helm
WORK=$(mktemp -d) OPERATOR_PID='' PUBLIC_KEYS=''
VALUES=(--set 'search.enabled=true,hubble.enabled=true,network.switches={default},portMirror.secrets={switch}')
trap 'stop_operator || true; "$DEV_DIR/control-plane" down --name helm-api; rm -rf "$WORK"' EXIT

kube() { "$KUBECTL" -n trawl-system "$@"; }
# release HELM COMMAND ARGUMENT...
release() { "$1" "$2" trawl -n trawl-system "${@:3}"; }
private_key_hash() { kube get secret trawl-generated-key -o 'jsonpath={.data.private-key\.pem}' | grep . | sha256sum; }
archive_key_hash() { kube get secret trawl-archive-key -o 'jsonpath={.data.key}' | grep . | sha256sum; }
public_keys() { kube get configmap trawl-config -o 'jsonpath={.data.public-keys}' | grep .; }
public_keys_changed() { public_keys && [ "$(public_keys)" != "$PUBLIC_KEYS" ]; }
remember_keys() { ARCHIVE_KEY_HASH=$(archive_key_hash) PRIVATE_KEY_HASH=$(private_key_hash) PUBLIC_KEYS=$(public_keys); }
empty_objects() { kube get secrets,configmaps -o json | jq -r '[.items[] | select(.data == null).metadata.name] | sort | join(" ")'; }
# The first two are overwritten by programs that do not run here, and only webhook calls fill the third.
is_filled() { [[ $(empty_objects) =~ ^'trawl-hubble-cursor trawl-mirror-counters'( trawl-webhook-proofs)?$ ]] && public_keys && archive_key_hash; }

# start_operator [JQ]: with this change to its kubeconfig.
start_operator() {
  mkdir -p "$WORK"/{captures,audit}
  rm -f "$WORK/log"
  kube get configmap trawl-config -o 'jsonpath={.data.trawl\.yaml}' | sed "s|/var/lib/trawl/captures|$WORK/captures|" >"$WORK/trawl.yaml"
  printf '\naudit: {directory: %s}\n' "$WORK/audit" >>"$WORK/trawl.yaml"
  kube config view --raw --flatten -o json | jq '.users[0].user.as = "system:serviceaccount:trawl-system:trawl-operator" | '"${1:-.}" >"$WORK/kubeconfig"
  KUBECONFIG=$WORK/kubeconfig "$OPERATOR" --config "$WORK/trawl.yaml" --shutdown-delay 0 --{audit,health,webhook}-listen=127.0.0.1:0 &>"$WORK/log" &
  OPERATOR_PID=$!
}
stop_operator() {
  local pid=$OPERATOR_PID
  OPERATOR_PID=''
  [ -z "$pid" ] || { kill "$pid" && wait "$pid"; }
}

# run_operator_until LAW COMMAND...
run_operator_until() {
  start_operator
  if eventually 30 grep 'serving the audit sink' "$WORK/log" && eventually 30 "${@:2}"; then
    pass "$1"
  else
    fail "$1" "empty: $(empty_objects); $(tail -n 2 "$WORK/log")"
  fi
  stop_operator
}

# keeps_keys WHAT COMMAND...
keeps_keys() {
  succeeds "$@"
  run_operator_until "  the operator provides certificates and password" is_filled
  equal "  the signing key stays" "$(private_key_hash)" "$PRIVATE_KEY_HASH"
  equal "  so does the archive key" "$(archive_key_hash)" "$ARCHIVE_KEY_HASH"
  equal "  and so do the public keys" "$(public_keys)" "$PUBLIC_KEYS"
}

replace_objects() { release "$HELM_4" template "$CHART" "${VALUES[@]}" | kube replace -f -; }
uninstall() { release "$HELM_4" uninstall >/dev/null && kube delete secret trawl-generated-key >/dev/null; }
# set_entry KIND NAME FIELD KEY VALUE: as the operator would.
set_entry() { kube patch "$1" "$2" --field-manager=trawl-operator -p "$(jq -n --arg value "$5" "{$3: {\"$4\": \$value}}")" >/dev/null; }
is_copied() { [ "$(kube get secret trawl-generated-key -o 'jsonpath={.metadata.annotations.trawl\.cloud/public-keys}')" = "$PUBLIC_KEYS" ]; }

new_installation() {
  local size
  release "$HELM_3" install "$CHART" --create-namespace "${VALUES[@]}" >/dev/null
  start_operator '.users[0].user.as = "stranger"'
  succeeds "an operator whose requests fail says so" eventually 30 grep 'signing key is not ready' "$WORK/log"
  if stop_operator; then pass "and ends on SIGTERM"; else fail "and ends on SIGTERM" "status $?"; fi
  run_operator_until "a new installation gets its key and certificates" is_filled
  equal "its gateway is not open to all users" "$(kube auth can-i get services/https:trawl-gateway:https --subresource=proxy --as=stranger)" no
  lacks "the operator's other state is in no manifest" '^  name: trawl-(clock|notification-queue|notification-state|audit-replay|webhook-proofs)$' \
    "$HELM_3" get manifest trawl -n trawl-system
  remember_keys
  kube patch secret trawl-generated-key -p '{"data": null}' >/dev/null
  run_operator_until "the key is rotated" public_keys_changed
  remember_keys

  keeps_keys "Helm 3 forces an upgrade" release "$HELM_3" upgrade "$CHART" --force
  PUBLIC_KEYS=$(head -n 1 <<<"$PUBLIC_KEYS")
  set_entry configmap trawl-config data public-keys "$PUBLIC_KEYS"
  run_operator_until "a public key that is deleted leaves the copy too" is_copied
  keeps_keys "Helm 4 forces an upgrade" release "$HELM_4" upgrade "$CHART" --force-replace

  release "$HELM_4" upgrade "$CHART" --reuse-values --set diskHistory.size=1Gi,podNames.enabled=true >/dev/null
  size=$(kube get secrets -l owner=helm,status=deployed -o 'jsonpath={.items[0].data.release}' | base64 -d | wc -c)
  succeeds "Helm's record takes less than half of the 1 MiB of a Secret: $size bytes" test "$size" -gt 0 -a "$size" -lt 524288
  uninstall
}

# The key was rotated once, and its Secret has no copy of the public keys yet.
uncopied_keys() {
  release "$HELM_3" install "$CHART" "${VALUES[@]}" >/dev/null
  set_entry configmap trawl-config data public-keys "$({ write_signing_key "$WORK"; write_signing_key "$WORK"; } | tac)"
  kube create secret generic trawl-generated-key --from-file="$WORK/private-key.pem" >/dev/null
  remember_keys
  release "$HELM_3" upgrade "$CHART" --force >/dev/null
  refuses "after a forced upgrade the chart still refuses to drop the key" 'add the generated key' \
    release "$HELM_3" upgrade "$CHART" --set "signing.publicKeys={$(write_signing_key "$WORK")}"
  keeps_keys "a second one follows before the operator has run" release "$HELM_3" upgrade "$CHART" --force
  keeps_keys "kubectl replaces all objects, as Argo CD does with Replace" replace_objects
}

"$DEV_DIR/control-plane" up --name helm-api
KUBECONFIG=$("$DEV_DIR/control-plane" kubeconfig --name helm-api)
export KUBECONFIG
new_installation
uncopied_keys
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
