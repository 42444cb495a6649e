# shellcheck shell=bash
# The ways of the manual from an alert to a capture on one machine, however the programs were installed. Callers have loaded machine.sh.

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

RULES_URL=http://127.0.0.1:8080/local.rules

# setup FLAG...: the manual's command. The rules come from a server in the container.
setup() { machine_shell "$(manual_block 'Set up a sensor') --home-net 192.0.2.0/24 --fetch-rules $RULES_URL $*"; }
link_state() { machine_shell "ip -details link show $1 | grep -oE '<.*>|mtu [0-9]+ q|promiscuity [0-9]+|xdp'; cat /proc/sys/net/ipv6/conf/$1/disable_ipv6"; }
settings() { on_machine find /etc/systemd/system /etc/trawl /etc/suricata -mindepth 1 -printf '%p %s\n' | sort; }
as_analyst() { on_machine setpriv --reuid analyst --regid analyst --init-groups env -C /tmp HOME=/tmp "$@"; }
is_analyzing() { [[ $(on_machine trawl-standalone status) =~ :\ (Watching|Warning) ]]; }
intrusion_id() { as_analyst trawlctl alerts | grep 'LOCAL datagram' | grep -oE '\b[0-9a-f]{32}\b'; }

test_setup_refusals() {
  local before
  on_machine ip address add 198.51.100.9/24 dev eth0
  before=$(settings)
  refuses "setup takes no interface that the machine uses" 'eth0, which has the address 198.51.100.9' \
    on_machine trawl-standalone setup -i eth0 --mirror --fetch-rules $RULES_URL
  refuses "setup refuses a file without rules" 'has no rule' setup --rules /etc/passwd
  check "setup finds the networks of the machine" '--home-net=[^ ]*,198.51.100.0/24' \
    on_machine trawl-standalone setup -i eth0 --dry-run --fetch-rules $RULES_URL
  equal "refusals and a dry run change nothing" "$(settings)" "$before"
  on_machine ip address flush dev eth0
}

# test_setup: from a new installation to a verified handover, and back.
test_setup() {
  local before link id
  on_machine install -D /dev/stdin /srv/rules/local.rules <"$DEV_DIR/analyzers/local.rules"
  on_machine systemd-run --quiet --collect --unit rules python3 -m http.server --bind 127.0.0.1 --directory /srv/rules 8080
  on_machine systemd-run --quiet --collect --unit traffic ip netns exec far bash -c 'while sleep 0.5
    do echo hello >/dev/udp/192.0.2.1/5555
    done'
  # As Suricata's package and a reboot leave them.
  machine_shell 'systemctl enable --quiet suricata; ip link set enp5s0 down; sysctl -qw net.ipv6.conf.enp5s0.disable_ipv6=0'
  test_setup_refusals
  before=$(settings) link=$(link_state enp5s0)
  wait_for 30 "the server of rules" machine machine_shell ': </dev/tcp/127.0.0.1/8080'

  check "the manual's command makes a sensor, and proves it" 'test alert was raised, stored and verified' setup
  equal "Suricata's own service is disabled" "$(on_machine systemctl is-enabled suricata)" disabled
  equal "Suricata has its own user" "$(machine_shell 'ps -o user:20= -C Suricata-Main')" trawl-suricata
  refuses "who cannot read the captures" 'Permission denied' on_machine setpriv --reuid trawl-suricata --regid trawl-suricata --init-groups ls $SERVICE_OUTPUT
  check "setup can be repeated" 'test alert was raised, stored and verified' setup

  # As in a reboot without a network.
  machine_shell "systemctl stop rules 'trawl-*'; rm -r /run/trawl*; ip link set enp5s0 down; systemctl start multi-user.target"
  succeeds "the sensor returns with its last rules" eventually 90 is_analyzing
  on_machine useradd --groups trawl-analysts analyst
  check "doctor warns of Suricata 7, and accepts a patched Suricata 8" '^(warn +analyzers +Suricata 7\..* has ended|ok +analyzers +Suricata 8\.)' \
    as_analyst trawlctl doctor
  send_datagram 192.0.2.1 6666 intrusion
  succeeds "an analyst sees an intrusion without sudo" eventually 30 intrusion_id
  id=$(intrusion_id) || true
  succeeds "the manual's commands give a verified handover" as_analyst bash -ec "$(manual_block Investigate | sed "s/^sudo //; s/ ID / $id /")"
  check "the handover has the intrusion" intrusion machine_shell "tar -xOf /tmp/incident.tar --wildcards '*.pcapng' | grep -ao intrusion"
  refuses "other users have no access" 'trawl-analysts' on_machine setpriv --reuid nobody --regid nogroup --clear-groups trawlctl alerts --local

  succeeds "the manual's command undoes the setup" follow Undo
  equal "the files in /etc are as before" "$(settings)" "$before"
  equal "the interface is as before" "$(link_state enp5s0)" "$link"
  empty "no sensor runs" on_machine systemctl list-units --plain --no-legend --state=active 'trawl-s*.service'
  succeeds "the evidence stays" machine_shell "trawlctl capture verify \$(ls $SERVICE_OUTPUT/alert-*.pcapng | head -n 1)"
  machine_shell "systemctl disable --quiet --now suricata; systemctl stop traffic trawl-captured; rm -rf /var/lib/trawl /tmp/incident.tar
    sysctl -qw net.ipv6.conf.enp5s0.disable_ipv6=1; ip link set enp5s0 up"
}
