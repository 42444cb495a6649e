# shellcheck shell=bash
# The ways of docs/install/one-machine.md from an alert to a capture, however the programs were installed. Callers have loaded machine.sh.

SERVICE=trawl-standalone@enp5s0 SERVICE_OUTPUT=/var/lib/trawl/enp5s0

# start_suricata: Debian's service and configuration, with the two edits that the manual asks for.
start_suricata() {
  on_machine install -D /dev/stdin /var/lib/suricata/rules/suricata.rules <"$DEV_DIR/analyzers/local.rules"
  # As suricata-update creates it.
  on_machine chmod 0750 /var/lib/suricata/rules
  # The packaged policy selects only severity 1.
  on_machine sed -i 's/priority:2/priority:1/' /var/lib/suricata/rules/suricata.rules
  on_machine sed -i -e 's/interface: eth0/interface: enp5s0/' -e 's/# packet: yes/packet: yes/' /etc/suricata/suricata.yaml
  on_machine sed -i 's/duration: 5m/preTrigger: 5s\n    duration: 1s/' /etc/trawl/policy.yaml
  on_machine rm -f /var/log/suricata/suricata.log
  on_machine systemctl start suricata
  wait_for 90 Suricata machine on_machine grep -i 'engine started' /var/log/suricata/suricata.log
}

# in_terminal NAME COMMANDS: starts commands that run until they are interrupted, as the unit NAME.
in_terminal() { on_machine systemd-run --quiet --collect --unit "$1" --same-dir bash -ec "sudo() { \"\$@\"; }; $2"; }

# alert_becomes_capture LAW UNIT DIRECTORY: of the trawl-standalone that runs as this unit.
alert_becomes_capture() {
  local result name verify
  await_journal "$2" '^watching'
  send_datagram 192.0.2.1 5555 "before-$2"
  send_datagram 192.0.2.1 6666 "alert-$2"
  await_journal "$2" '^auto-[^ ]+: (completed|partial|failed)'
  result=$(journal_has "$2" '^auto-[^ ]+: (completed|partial|failed|warning)') name=${result%%:*}
  check "$1: the capture completes" ': completed' echo "$result"
  lacks "$1: there is no warning about it" ': warning' echo "$result"
  verify=$(manual_block 'Captures around alerts' 2 | sed -e "s|NAME|$name|" -e "s|captures/|$3/|g")
  succeeds "$1: the manual's commands verify and show it" machine_shell "$verify"
  equal "$1: it holds the packet before the alert, and the packet of the alert" "$(payloads "$3/$name.pcapng" "-$2")" "before-$2 alert-$2"
}

# payloads FILE SUFFIX: the texts of send_datagram that end so, as tcpdump reads them.
payloads() { on_machine cat "$1" | tcpdump -Anr - udp 2>/dev/null | grep -oE "(before|alert)$2\$" | paste -sd ' '; }

test_foreground() {
  send_datagram 192.0.2.1 6666 past
  wait_for 30 "a past alert to test the policy on" machine on_machine grep '"event_type":"alert"' /var/log/suricata/eve.json
  in_terminal foreground "$(manual_block 'Captures around alerts')"
  alert_becomes_capture "in a terminal" foreground captures
  on_machine systemctl stop foreground
}

test_service() {
  succeeds "the manual's commands start the service" follow 'As a service'
  alert_becomes_capture "as a service" $SERVICE $SERVICE_OUTPUT
  equal "the daemon's socket has the group trawl-sensors" "$(on_machine stat -c '%U:%G %a' /run/trawl/captured.sock)" 'trawl:trawl-sensors 660'
  equal "the daemon has four capabilities and a filter of system calls" "$(privileges_of trawl-captured)" '0000008000007000 0000008000007000 1 2'
  equal "trawl-standalone has no capability" "$(privileges_of $SERVICE)" '0000000000000000 0000000000000000 1 2'
}

# privileges_of UNIT
privileges_of() {
  on_machine grep -E '^(CapEff|CapBnd|NoNewPrivs|Seccomp):' "/proc/$(main_pid "$1")/status" | cut -f2 | paste -sd ' '
}
main_pid() { on_machine systemctl show --value -p MainPID "$1"; }

# test_feed: needs the library that Suricata preloads. Nothing else may use the interface.
test_feed() {
  on_machine systemctl stop suricata
  on_machine rm -r captures
  in_terminal feed "$(manual_block 'On a mirror interface')"
  await_journal feed '[Ee]ngine started'
  empty "that Suricata is not root" machine_shell 'pgrep -u root Suricata || true'
  alert_becomes_capture "with Suricata on a feed" feed captures
  on_machine systemctl stop feed
}
