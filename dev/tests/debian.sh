#!/usr/bin/env bash
# Builds the Debian packages from compiled programs, and follows docs/install/one-machine.md with them in a container with systemd.
# TRAWL_PROGRAMS names the directory of the programs; the default is target/debug.
#   usage: dev/tests/debian.sh [--short | --debian-13]
# --short leaves out lintian and the second build. So does --debian-13, whose container has Debian 13 and Suricata 8.
set -euo pipefail
PROGRAM=dev/tests/debian.sh
for lib in lib/common lib/process lib/packages lib/node lib/machine lib/debian-13 tests/checks tests/one-machine; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/../$lib.sh"
done
[[ $* =~ ^(|--short|--debian-13)$ ]] || die "usage: $PROGRAM [--short | --debian-13]"
need_root
PROGRAMS=${TRAWL_PROGRAMS:-$(target_directory)/debug}
UNITS=(trawl-captured "$SERVICE" trawl-attach@eth0)
ARCHIVE=/var/lib/trawl/archive
CREDENTIAL=/etc/credstore.encrypted/trawl.archive-key KEY=/run/trawl-key/archive.key
S=$(mktemp -d -p /var/tmp)
trap remove_machine EXIT

release() { DPKG_DEB_COMPRESSOR_LEVEL=0 "$DEV_DIR/release" --debian --binaries "$PROGRAMS" --out "$1"; }
running_units() { on_machine systemctl list-units --plain --no-legend --state=active,activating 'trawl*.service'; }
# captures_with TEXT: leaves out the service's state, whose temporary files may vanish while grep runs.
captures_with() { machine_shell "grep -rlaF --exclude-dir=.state ${1@Q} $SERVICE_OUTPUT || [ \$? = 1 ]"; }
is_archived() { on_machine trawl-standalone export -o "$SERVICE_OUTPUT" --since 1h --list | grep :7777; }
evidence() { on_machine find "$SERVICE_OUTPUT" -type f \( -name '*.pcapng*' -o -name '*key*' \) -exec sha256sum {} + | sort; }

test_files() {
  release "$S/home"
  succeeds "SHA256SUMS is right" env -C "$S/home" sha256sum --check --strict SHA256SUMS
  equal "it lists both packages" "$(grep -c '\.deb$' "$S/home/SHA256SUMS")" 2
}

test_quality() {
  (umask 077; release "$S/again")
  empty "a second build gives the same packages" diff "$S"/{home,again}/SHA256SUMS
  succeeds "lintian finds no error" lintian --fail-on error "$S"/home/*.deb
}

test_installation() {
  succeeds "trawlctl installs alone" machine_shell 'dpkg --install trawlctl_*.deb && trawlctl --version && dpkg --purge trawlctl'
  # The default of --socket-group.
  on_machine groupadd --non-unique --gid 65532 unrelated
  succeeds "the manual's command installs both packages" follow 'From the Debian packages'
  check "a new installation has the packaged policy" 'maxCapturesPerRule: 3' on_machine cat /etc/trawl/policy.yaml
  empty "no service runs" running_units
  empty "no service is enabled" on_machine find /etc/systemd/system -name 'trawl*'
  empty "systemd finds no fault in the units" with_stderr on_machine systemd-analyze verify "${UNITS[@]/%/.service}" trawl-suricata@enp5s0.service
  check "trawl has the licence of a C library inside a crate" '^libxdp-sys .*libbpf/LICENSE.BSD' on_machine zcat /usr/share/doc/trawl/licenses.txt.gz
  check "trawlctl has the copyright notices of its crates" 'Copyright .* Tokio Contributors' on_machine zcat /usr/share/doc/trawlctl/licenses.txt.gz
  check "trawl-standalone has a manual page" '--policy' on_machine man trawl-standalone
  check "commands of trawlctl have manual pages" '--manifest-key' on_machine man trawlctl-capture-verify
  # shellcheck disable=SC2016 # for the inner shell
  check "bash completes commands" '^record$' machine_shell '. /usr/share/bash-completion/completions/trawl-captured
    COMP_WORDS=(trawl-captured rec) COMP_CWORD=1; _trawl__captured trawl-captured rec trawl-captured; echo "${COMPREPLY[@]}"'
}

# test_archive: of an alert of severity 3, which the packaged policies archive without a capture.
test_archive() {
  local file
  on_machine tee -a /var/lib/suricata/rules/suricata.rules >/dev/null \
    <<<'alert udp any any -> any 7777 (msg:"low severity"; content:"alert"; priority:3; sid:1000077;)'
  succeeds "Suricata loads a rule of low severity" on_machine suricatasc -c reload-rules
  on_machine ip netns exec far bash -c 'exec >/dev/udp/192.0.2.1/7777; echo before-low; echo alert-low'
  succeeds "the confined daemon archives its flow" eventually 30 is_archived
  empty "no file has its payload in clear text" machine_shell "grep -rlsaF before-low $ARCHIVE /var/lib/trawl/history /tmp /var/tmp || true"
  equal "only the user trawl can read the archive" "$(on_machine stat -c '%U %a' $ARCHIVE)" 'trawl 700'
  empty "the alert has started no capture" captures_with alert-low
  on_machine systemctl restart trawl-captured
  eventually 30 on_machine trawl-captured status
  succeeds "the flows are exported after a restart" machine_shell "sudo trawl-standalone export -o $SERVICE_OUTPUT --since 1h"
  file=$(on_machine grep -rla --include '*.pcapng' alert-low "$SERVICE_OUTPUT") || true
  equal "one file holds that flow from its start" "$(payloads "$file" -low)" 'before-low alert-low'
  succeeds "the key of the service has signed it" on_machine trawlctl capture verify "$file"
  equal "every user can read that key" "$(on_machine stat -c '%U %a' /var/lib/trawl-public-keys)" 'trawl 755'
  empty "the export leaves nothing that the service does not own" on_machine find "$SERVICE_OUTPUT" -ignore_readdir_race ! -user trawl
}

status_has() { [[ $(on_machine systemctl show --value -p StatusText "$SERVICE") =~ $1 ]]; }
exit_code_of_status() { on_machine trawl-standalone status >/dev/null && echo 0 || echo $?; }
warnings() { on_machine journalctl -o cat -p warning -u "$SERVICE"; }

lacks_key() { [[ $(on_machine trawl-standalone status) =~ ArchiveKeyMissing ]]; }
has_key() { on_machine test -s $KEY && ! lacks_key; }
daemon_captures() { [[ $(on_machine trawl-captured status) =~ enp5s0 ]]; }

# The container has no TPM; archive-key.sh covers that.
test_key() {
  equal "only the user trawl can read the archive key" "$(on_machine stat -c '%U %a %s' $KEY)" 'trawl 400 32'
  succeeds "the manual's command backs it up" follow 'The archive key'
  machine_shell "cp $CREDENTIAL /run/credential; echo damaged >$CREDENTIAL; rm $KEY; systemctl restart trawl-captured; cp /run/credential $CREDENTIAL"
  succeeds "the key returns by itself after a passing error" eventually 30 has_key
  machine_shell "echo damaged >$CREDENTIAL; rm $KEY"
  succeeds "the daemon starts with a credential that cannot be decrypted" on_machine systemctl restart trawl-captured
  succeeds "the status names the key" eventually 60 lacks_key
  succeeds "the daemon captures" eventually 30 daemon_captures
  succeeds "the manual's commands restore the key" follow 'The archive key' 2
  succeeds "the archive opens without a restart" eventually 30 is_archived
}

# The disk of the host may give a warning.
test_status() {
  local working='^(Watching|Warning)'
  succeeds "systemd shows that the service works" eventually 60 status_has "$working"
  check "status finds the service" '^[03]$' exit_code_of_status
  on_machine systemctl stop suricata
  succeeds "systemd shows that Suricata has stopped" eventually 120 status_has '^Blind: .*AnalyzerDown'
  equal "status has the exit code of a blind sensor" "$(exit_code_of_status)" 5
  check "the problem has the priority of a warning" '^[{].*AnalyzerDown since' warnings
  lacks "other lines have a lower priority" '"INFO"' warnings
  start_suricata
  succeeds "the problem ends when Suricata runs again" eventually 60 status_has "$working"
  on_machine systemctl stop "$SERVICE"
  equal "a stopped service is blind" "$(exit_code_of_status)" 5
}

sender_has() { [[ $(on_machine trawl-standalone status) =~ notifications:.*$1 ]]; }

# The service is stopped, and nothing listens at the receiver's port in the container.
test_notifications() {
  local unit=trawl-notify@enp5s0
  on_machine install -m 0640 -g trawl-notify /dev/stdin /etc/trawl/notify.yaml \
    <<<'notifications: {blindSeconds: 0, receivers: [{name: hook, format: json, url: "http://127.0.0.1:9"}]}'
  on_machine systemctl enable --quiet --now $unit
  succeeds "status shows the undelivered message about the stopped service" eventually 60 sender_has 'waiting: Connection refused'
  check "the sender may read the report" 'stopped reporting|AnalyzerDown' on_machine cat /var/lib/trawl-notify/enp5s0/state.json
  refuses "but not the captures and keys" '^ls: .*Permission denied' on_machine setpriv --reuid trawl-notify --regid trawl --clear-groups ls "$SERVICE_OUTPUT"
}

test_rotation() {
  local before
  if ! on_machine grep -q copytruncate /etc/logrotate.d/suricata; then
    empty "a rule that renames the log gets no rule of Trawl" on_machine find /etc/logrotate.d -name '*trawl*'
    return
  fi
  # The machine begins with an empty /var/lib.
  on_machine mkdir -p /var/lib/logrotate
  before=$(on_machine stat -c %i /var/log/suricata/eve.json)
  succeeds "logrotate accepts Trawl's rule beside Suricata's" on_machine logrotate --debug /etc/logrotate.conf
  succeeds "it rotates the log" machine_shell 'logrotate --force /etc/logrotate.d/0-trawl-suricata /etc/logrotate.d/suricata'
  equal "by renaming it" "$(on_machine stat -c %i /var/log/suricata/eve.json.1)" "$before"
  on_machine sed -i 's/rotate 14/rotate 30/' /etc/logrotate.d/suricata
  on_machine systemctl start logrotate || true
  check "an edit of Suricata's rule applies" 'rotate 30' on_machine cat /etc/logrotate.d/0-trawl-suricata
}

test_log_of_a_group() {
  machine_shell 'gpasswd --delete trawl suricata; chgrp root /var/log/suricata; chmod o= /var/log/suricata'
  on_machine systemctl restart "$SERVICE"
  succeeds "the service says that it may not read the log" await_journal "$SERVICE" 'eve.json.*Permission denied'
  on_machine systemctl stop "$SERVICE"
  succeeds "the manual's commands give it access" follow 'As a service'
  succeeds "it reads the log then" await_journal "$SERVICE" '^watching'
}

# test_history: of the interface eth0, first beside the machine and then as a mirror interface, with the history on disk.
test_history() {
  succeeds "the manual's commands attach an interface" follow 'Begin in the past' 2
  await_journal trawl-attach@eth0 'eth0 is attached'
  send_datagram 198.51.100.1 5555 before-node
  succeeds "the manual's command records it" follow 'Begin in the past' 3
  equal "the recording holds an earlier packet" "$(payloads incident.pcapng -node)" before-node

  machine_shell 'echo OPTIONS=--exclusive >/etc/trawl/attach-eth0; echo OPTIONS=--disk-history=64Mi --backend=af-xdp >/etc/trawl/captured'
  on_machine systemctl restart trawl-captured trawl-attach@eth0
  await_journal trawl-attach@eth0 'eth0 is attached'
  check "the confined daemon loads its XDP program" xdp on_machine ip link show eth0
  send_datagram 198.51.100.1 5555 before-mirror
  succeeds "it writes the history to disk" eventually 30 machine_shell 'trawl-captured history find -i eth0 --from -1h | grep 5555'
}

# Six failures in a row are more than systemd allows by default.
test_corrected_flags() {
  machine_shell 'mv /etc/trawl/captured flags; echo OPTIONS=--no-such-flag >/etc/trawl/captured; systemctl restart trawl-captured || true'
  succeeds "the daemon is restarted after many failures" eventually 30 has_restarted 6
  on_machine mv flags /etc/trawl/captured
  succeeds "and runs once its flags are corrected" eventually 30 on_machine trawl-captured status
}
has_restarted() { [ "$(on_machine systemctl show --value -p NRestarts trawl-captured)" -ge "$1" ]; }

# has_other_pid UNIT PID: systemd gives 0 for a unit that does not run.
has_other_pid() { local pid; pid=$(main_pid "$1") && [ "$pid" -gt 0 ] && [ "$pid" != "$2" ]; }

test_upgrade() {
  local unit before=()
  for unit in "${UNITS[@]}"; do before+=("$(main_pid "$unit")"); done
  succeeds "the package installs over itself" machine_shell 'dpkg --install trawl_*.deb'
  await_journal "$SERVICE" '^watching'
  await_journal trawl-attach@eth0 'eth0 is attached'
  for unit in "${!UNITS[@]}"; do succeeds "${UNITS[unit]} has restarted" has_other_pid "${UNITS[unit]}" "${before[unit]}"; done
  equal "trawl-attach has waited for the daemon instead of failing" "$(on_machine systemctl show --value -p NRestarts trawl-attach@eth0)" 0
  check "the edited policy stays" 'preTrigger: 5s' on_machine cat /etc/trawl/policy.yaml
}

test_removal() {
  succeeds "the package is removed" on_machine dpkg --remove trawl
  empty "its services have stopped" running_units
  empty "its rule for logrotate is gone" on_machine find /etc/logrotate.d -name '*trawl*'
  lacks "the interfaces are released" 'xdp|promiscuity [1-9]' on_machine ip -details link
  check "the policy stays" 'preTrigger: 5s' on_machine cat /etc/trawl/policy.yaml
  succeeds "the package is installed again" machine_shell 'dpkg --install trawl_*.deb'
  succeeds "the enabled service runs again" await_journal "$SERVICE" '^watching'
  succeeds "archived flows outlive upgrade and removal" eventually 30 is_archived
  succeeds "the package is purged" on_machine dpkg --purge trawl
  succeeds "the archive key stays" machine_shell "systemd-creds decrypt $CREDENTIAL - | cmp - archive.key"
  succeeds "the policy is gone" on_machine test ! -e /etc/trawl/policy.yaml
  empty "no service stays enabled" on_machine find /etc/systemd/system -name 'trawl*'
}

test_files
[ $# = 1 ] || test_quality
if [ "$*" = --debian-13 ]; then
  need_debian_13
  boot_machine "$DEBIAN_13_ROOT"
  check "the container has Debian 13" '^13\.' on_machine cat /etc/debian_version
  check "and Suricata 8" 'version 8\.' on_machine suricata -V
else
  boot_machine
fi
test_installation
test_setup
start_suricata
test_foreground
test_feed
start_suricata
test_service
test_archive
test_key
test_status
test_notifications
kept=$(evidence)
check "the service has a private key" '/\.state/' echo "$kept"
test_rotation
test_log_of_a_group
test_history
test_upgrade
test_corrected_flags
on_machine systemctl stop suricata
test_removal
equal "captures and keys outlive upgrade, removal and purge" "$(evidence)" "$kept"
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
