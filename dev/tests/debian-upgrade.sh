#!/usr/bin/env bash
# The packages of 0.4.0 store an alert's capture, its flow and both histories. They are upgraded while they run, by the steps of
# the changelog. TRAWL_PROGRAMS names the directory of the new programs; the default is target/debug.
set -euo pipefail
PROGRAM=dev/tests/debian-upgrade.sh
for lib in ../lib/{common,process,packages,prebuilt,old-release,node,machine} checks one-machine; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
need_root
S=$(mktemp -d -p /var/tmp)
trap remove_machine EXIT
export DPKG_DEB_COMPRESSOR_LEVEL=0

checksums() { on_machine find "$@" -type f -exec sha256sum {} + | sort; }
evidence() { checksums "$SERVICE_OUTPUT" \( -name '*.pcapng*' -o -name '*key*' \); }
is_in_history() { machine_shell 'trawl-captured history find -i eth0 --from -1h | grep 5555'; }
runs_installed_program() { [[ $(on_machine readlink "/proc/$(main_pid "$1")/exe") =~ ^/usr/bin/trawl-[a-z]+$ ]]; }
archived_alerts() { on_machine trawl-standalone export -o "$SERVICE_OUTPUT" --since 1d --list | cut -d ' ' -f 1; }
has_archived() { [ "$(archived_alerts | wc -l)" = "$1" ]; }
lists_alert() { on_machine trawlctl alerts -o json | jq -es --arg id "$1" 'any(.id == $id)'; }

# export_to DIRECTORY FLAG...: the code 4 is for a file with warnings.
export_to() { on_machine trawl-standalone export -o "$SERVICE_OUTPUT" --to "$@" || [ $? = 4 ]; }

old_installation() {
  succeeds "0.4.0 is installed" machine_shell 'apt-get install --yes ./old/*.deb'
  start_suricata
  # The second alert must not fall into the cooldown of the first.
  on_machine sed -i -E 's/cooldown: [0-9]+m/cooldown: 1s/' /etc/trawl/policy.yaml
  machine_shell "echo OPTIONS=--disk-history=64Mi >/etc/trawl/captured; echo OPTIONS=--filter-tunnels >/etc/trawl/standalone-enp5s0
    systemctl enable --quiet --now $SERVICE trawl-attach@eth0"
  alert_becomes_capture "before the upgrade" "$SERVICE" "$SERVICE_OUTPUT"
  succeeds "it archives the alert" eventually 30 has_archived 1
  OLD_ALERT=$(archived_alerts) OLD_CAPTURE=$(on_machine find "$SERVICE_OUTPUT" -name '*.pcapng')
  await_journal trawl-attach@eth0 'eth0 is attached'
  send_datagram 192.0.2.1 5556 before-flows
  send_datagram 198.51.100.1 5555 before-upgrade
  succeeds "it writes the history to disk" eventually 30 is_in_history
}

upgrade() {
  local settings stored unit
  check "the changelog has a step for the service's flag" 'remove .--filter-tunnels. from .OPTIONS.' cat "$DEV_DIR/../CHANGELOG.md"
  on_machine sed -i s/--filter-tunnels// /etc/trawl/standalone-enp5s0
  settings=$(checksums /etc/trawl) stored=$(evidence)
  succeeds "apt upgrades both packages without a question" machine_shell 'apt-get install --yes ./new/*.deb </dev/null'
  await_journal "$SERVICE" '^watching'
  await_journal trawl-attach@eth0 'eth0 is attached'
  check "the new version is installed" "$("$DEV_DIR/release" --version)" on_machine trawl-standalone --version
  for unit in trawl-captured $SERVICE trawl-attach@eth0; do succeeds "$unit runs it" runs_installed_program "$unit"; done
  equal "the settings are unchanged" "$(checksums /etc/trawl)" "$settings"
  equal "and so are the capture and the keys" "$(evidence)" "$stored"
  succeeds "the archive key can be backed up" follow 'The archive key'
}

old_data() {
  succeeds "the old capture is verified" on_machine trawlctl capture verify "$OLD_CAPTURE"
  check "and listed" "$(basename "$OLD_CAPTURE" .pcapng)" on_machine trawlctl capture list
  succeeds "the old history is searched" is_in_history
  on_machine trawl-captured record -i eth0 --pre 10m --duration 1s -o past.pcapng || true
  equal "a recording reaches back into it" "$(payloads past.pcapng -upgrade)" before-upgrade
  succeeds "a search finds the old alert" eventually 30 lists_alert "$OLD_ALERT"
  succeeds "its flow is exported" export_to exported --for "$OLD_ALERT"
  equal "with its packet" "$(payloads "exported/alert-$OLD_ALERT.pcapng" "-$SERVICE")" "alert-$SERVICE"
  equal "and the statement that it had no key" "$(on_machine cat "exported/alert-$OLD_ALERT.pcapng.manifest.json" | jq -r .archive.authentication)" NotAuthenticated
  succeeds "a period before the upgrade is exported" export_to period --filter 'port 5556' --since 1h
  equal "with a flow that raised no alert" "$(payloads "$(on_machine find period -name '*.pcapng')" -flows)" before-flows
}

new_data() {
  # The pre-trigger time of 5 s would reach the history that has no key.
  sleep 6
  alert_becomes_capture "after the upgrade" "$SERVICE" "$SERVICE_OUTPUT"
  equal "the old alert is not captured again" "$(on_machine find "$SERVICE_OUTPUT" -name 'auto-*.pcapng' | wc -l)" 2
  succeeds "the archive has the alerts of both versions" eventually 30 has_archived 2
  send_datagram 192.0.2.1 5557 before-encrypted
  succeeds "a new flow is exported" export_to encrypted --filter 'port 5557' --since 1h
  equal "with its payload" "$(payloads "$(on_machine find encrypted -name '*.pcapng')" -encrypted)" before-encrypted
  on_machine systemctl stop "$SERVICE" trawl-attach@eth0 trawl-captured
  empty "which no store has in clear text" machine_shell 'grep -rlaF before-encrypted /var/lib/trawl/{archive,history} || [ $? = 1 ]'
}

need_old_release "$S/old"
"$S/old/dev/release" --debian --binaries "$OLD_PROGRAMS" --out "$S/home/old"
"$DEV_DIR/release" --debian --binaries "${TRAWL_PROGRAMS:-$(target_directory)/debug}" --out "$S/home/new"
boot_machine
old_installation
upgrade
old_data
new_data
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
