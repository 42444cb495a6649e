#!/usr/bin/env bash
# The packages of a release capture around an alert and keep a history on disk. They are upgraded while they run, with their
# settings unchanged. TRAWL_PROGRAMS names the directory of the new programs; the default is target/debug.
#   usage: dev/tests/debian-upgrade.sh 801334b0|d7bf8c57
set -euo pipefail
PROGRAM=dev/tests/debian-upgrade.sh
for lib in ../lib/{common,process,packages,prebuilt,released,node,machine} checks one-machine; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
[[ $* =~ ^(801334b0|d7bf8c57)$ ]] || die "usage: $PROGRAM 801334b0|d7bf8c57"
need_root
OLD_COMMIT=$1 ARCHIVE=/var/lib/trawl/archive S=$(mktemp -d -p /var/tmp)
trap remove_machine EXIT
export DPKG_DEB_COMPRESSOR_LEVEL=0

checksums() { on_machine find "$@" -type f -exec sha256sum {} + | sort; }
stored_evidence() { checksums "$SERVICE_OUTPUT" \( -name '*.pcapng*' -o -name '*key*' \); }
is_in_history() { machine_shell 'trawl-captured history find -i eth0 --from -1h | grep 5555'; }
runs_installed_program() { [[ $(on_machine readlink "/proc/$(main_pid "$1")/exe") =~ ^/usr/bin/trawl-[a-z]+$ ]]; }

install_old_release() {
  succeeds "$OLD_COMMIT is installed" machine_shell 'apt-get install --yes ./old/*.deb'
  start_suricata
  # The second alert of this test must not fall into the cooldown of the first.
  on_machine sed -i -E 's/cooldown: [0-9]+m/cooldown: 1s/' /etc/trawl/policy.yaml
  machine_shell "echo OPTIONS=--disk-history=64Mi >/etc/trawl/captured; systemctl enable --quiet --now $SERVICE trawl-attach@eth0"
  alert_becomes_capture "before the upgrade" "$SERVICE" "$SERVICE_OUTPUT"
  await_journal trawl-attach@eth0 'eth0 is attached'
  send_datagram 198.51.100.1 5555 before-upgrade
  succeeds "it writes the history to disk" eventually 30 is_in_history
}

test_upgrade() {
  local settings evidence capture unit
  settings=$(checksums /etc/trawl) evidence=$(stored_evidence) capture=$(on_machine find "$SERVICE_OUTPUT" -name '*.pcapng')
  succeeds "apt upgrades both packages without a question" machine_shell 'apt-get install --yes ./new/*.deb </dev/null'
  await_journal "$SERVICE" '^watching'
  await_journal trawl-attach@eth0 'eth0 is attached'
  check "the new version is installed" "$("$DEV_DIR/release" --version)" on_machine trawl-standalone --version
  for unit in trawl-captured $SERVICE trawl-attach@eth0; do succeeds "$unit runs it" runs_installed_program "$unit"; done
  equal "the settings are unchanged" "$(checksums /etc/trawl)" "$settings"
  equal "and so are the capture and the keys" "$(stored_evidence)" "$evidence"
  succeeds "the old capture is verified" on_machine trawlctl capture verify "$capture" \
    --manifest "$capture.manifest.json" --manifest-key "$(on_machine cat "$SERVICE_OUTPUT"/public-key)"
  succeeds "and shown" on_machine trawlctl capture view "$capture"
  succeeds "the old history is searched" is_in_history
  on_machine trawl-captured record -i eth0 --pre 10m --duration 1s -o past.pcapng || true
  equal "a recording reaches back into it" "$(payloads past.pcapng -upgrade)" before-upgrade
  alert_becomes_capture "after the upgrade" "$SERVICE" "$SERVICE_OUTPUT"
  equal "the old alert is not captured again" "$(on_machine find "$SERVICE_OUTPUT" -name '*.pcapng' | wc -l)" 2
}

archived_alerts() { on_machine trawl-standalone export --output "$SERVICE_OUTPUT" --since 1d --list | cut -d ' ' -f 1; }
has_archived() { [ "$(archived_alerts | wc -l)" = "$1" ]; }

# exports_alert ID: into the directory exported. The code 4 is for the warning that the flow is still followed.
exports_alert() {
  on_machine trawl-standalone export --output "$SERVICE_OUTPUT" --for "$1" --to exported || [ $? = 4 ] || return
  on_machine trawlctl capture verify "exported/alert-$1.pcapng" --manifest-key "$(on_machine cat "$SERVICE_OUTPUT"/public-key)"
}

# test_archive ID: of the alert that the release has archived. Each alert follows a datagram of its host, as a context has them.
test_archive() {
  succeeds "the archive has the alerts of both versions" eventually 30 has_archived 2
  succeeds "the old one is exported and verified" exports_alert "$1"
  equal "with its packet" "$(payloads "exported/alert-$1.pcapng" "-$SERVICE")" "alert-$SERVICE"
  on_machine systemctl stop "$SERVICE" trawl-attach@eth0 trawl-captured
  succeeds "the archive has the payload of alerts" on_machine grep -rqa "alert-$SERVICE" $ARCHIVE
  equal "and no other, as before the upgrade" "$(on_machine grep -rla "before-$SERVICE" $ARCHIVE || echo "exit $?")" 'exit 1'
}

old_programs=$(released_programs "$OLD_COMMIT")
released_tree "$OLD_COMMIT" "$S/old"
"$S/old/dev/release" --debian --binaries "$old_programs" --out "$S/home/old"
"$DEV_DIR/release" --debian --binaries "${TRAWL_PROGRAMS:-$(target_directory)/debug}" --out "$S/home/new"
boot_machine
install_old_release
if [ "$OLD_COMMIT" = 801334b0 ]; then
  test_upgrade
else
  succeeds "it archives the alert" eventually 30 has_archived 1
  old_alert=$(archived_alerts)
  test_upgrade
  test_archive "$old_alert"
fi
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
