#!/usr/bin/env bash
# An embedded appliance on a real k3s keeps capturing through what happens to a sensor that is left alone.
# Arguments name the cases to run after the first boot; the default is all of them. The case upgrade makes its own first boot.
set -euo pipefail
PROGRAM=dev/tests/embedded.sh
for lib in ../lib/{common,installation,embedded,old-release} checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done

AGENT=sensor-2 K3S=/var/lib/rancher/k3s KEY_FILE=/run/trawl-key/archive.key KEY_CREDENTIAL=/var/lib/trawl-key/archive-key.cred
RULE='alert udp any any -> any 6666 (msg:"datagram to the test port"; dsize:>0; priority:1; sid:1000002; rev:1;)'

# boot SYSTEM up|down [NIX-OPTION...]: until the sensor detects.
boot() {
  local system started
  system=$(build_system "$1" "${@:3}") started=$(date +%s)
  boot_container "$SENSOR" "$system" "$2" "$MIRROR"
  wait_for 600 "the tap and the policy" "$SENSOR" is_detecting "$started"
}

# first_boot NAME ETC [INTERFACE...]
first_boot() {
  boot_container "$1" "$2" up "${@:3}"
  wait_for 60 "trawl.json" "$1" in_container "$1" systemctl is-active trawl-first-boot
  add_rules "$1" <<<"$RULE"
}

shut_down() {
  in_container "$SENSOR" systemctl --no-block poweroff
  wait_for 200 "the shutdown" '' has_ended "$SENSOR"
  power_off "$SENSOR"
}
has_ended() { ! alive "$1"; }

# alert [PORT [HOST]]: sends a datagram with a new MARK, and waits for its capture.
alert() {
  local previous
  previous=$(last_capture) MARK=$(openssl rand -hex 16)
  in_office desk socat -u - "UDP-SENDTO:${2:-$FILES}:${1:-6666}" <<<"$MARK"
  wait_for_capture "$previous"
}

# verify: downloads the capture of the last alert.
verify() {
  rm -f "$S"/alert.pcapng*
  wait_for 60 "the API server, from the laptop" "$SENSOR" laptop_kubectl get --raw /readyz --request-timeout 5s
  download "$JOB" "$S/alert.pcapng"
  grep -qaF "$MARK" "$S/alert.pcapng" || die "$JOB lacks the datagram that raised its alert"
}

# lists_alert [ID]: sets ALERT to the id of an alert of the test's rule, or finds this one again. Searches are limited.
lists_alert() {
  ALERT=$(trawlctl alerts --rule 1000002 -o json | jq -ers --arg id "${1:-}" 'map(.id | select(startswith($id)))[0]') || { sleep 1; return 1; }
}
# Sensors deliver only what they see after they have learnt of the engine.
is_delivering() { [ -n "$(kube get networktap/mirror -o 'jsonpath={.status.targets[0].search}')" ]; }

has_address() { [ -n "$(in_container "$SENSOR" ip -4 -o address show dev enp1s0)" ]; }
has_no_address() { ! has_address; }
has_no_default_route() { [ -z "$(in_container "$SENSOR" ip route show default || echo unanswered)" ] || die "the sensor has a default route"; }
is_valid_for() { in_container "$1" openssl x509 -in $K3S/agent/client-kubelet.crt -noout -checkend $(($2 * 86400)) >/dev/null; }
is_short_lived() { in_container "$1" test -s $K3S/agent/client-kubelet.crt && ! is_valid_for "$1" 31; }
k3s_invocation() { in_container "$1" systemctl show --property InvocationID --value k3s; }
has_restarted() { [ "$(k3s_invocation "$1")" != "$2" ] && in_container "$1" systemctl is-active k3s; }
containers() { kube get pods -l '!job-name' -o 'jsonpath={..containerID}'; }
worker_container() { kube get pods -l app.kubernetes.io/name=trawl-worker -o 'jsonpath={..containerStatuses[0].containerID}'; }
status_has() { { in_container "$SENSOR" trawl-appliance status || true; } | grep "$@"; }
archive_key() { in_container "$SENSOR" base64 $KEY_FILE; }
reports() { status_has "^ok  *$1"; }

test_first_boot() {
  sensor_configuration | configure_container "$SENSOR"
  first_boot "$SENSOR" "$(build_system embedded)" "$MIRROR"
  wait_for 600 "the tap and the policy" "$SENSOR" is_detecting 0
  refuses "a wrong fingerprint is refused" 'has the fingerprint' trawlctl connect "$SENSOR_ADDRESS" --fingerprint "SHA256:$(printf 'A%.0s' {1..43})"
  [ ! -e "$S/laptop/.kube/config" ] || die "a wrong fingerprint has left a kubeconfig"
  connect_laptop
  wait_for 120 "the sensor to deliver to the search engine" "$SENSOR" is_delivering
  alert; verify
  wait_for 120 "trawlctl alerts to list the alert" "$SENSOR" lists_alert
  FIRST_ALERT=$ALERT
  wait_for 120 "the status to report the search engine" "$SENSOR" reports search
  [ "$(kube get "capturejob/$JOB" -o 'jsonpath={.spec.retention}')" = 7d ] || die "$JOB lacks the retention of trawl.json"
  trawlctl doctor
  check_pod_network
  [ "$(openssl x509 -in "$S/$SENSOR$K3S/agent/client-kubelet.crt" -noout -startdate)" = 'notBefore=Jan  1 00:00:00 1980 GMT' ] ||
    die "the certificates of k3s begin at a date that the clock has chosen"
  [ -z "$(in_container "$SENSOR" systemctl --failed --no-legend || echo unanswered)" ] || die "a unit has failed"
}

# The capture of the first boot has used up an hourly limit of 1. The history is small, and only in memory. The key comes from
# trawl.json, as after a new flash.
test_archive() {
  local job key
  key=$(archive_key)
  shut_down
  mv "$S/$SENSOR$KEY_CREDENTIAL" "$S/credential"
  sensor_configuration ".policy.maxCapturesPerHour = 1 | .history.size = \"0\" | .memoryHistory.size = \"8Mi\"
    | .archive.key = \"$key\"" | configure_container "$SENSOR"
  boot embedded up
  wait_for 120 "the hourly limit" "$SENSOR" kube wait capturepolicy/alerts --for='jsonpath={.status.phase}=RateLimited' --timeout=5s
  job=$(last_capture) MARK=$(openssl rand -hex 16)
  in_office desk socat -u - "UDP-SENDTO:$WEB:6666" <<<"$MARK"
  wait_for 120 "trawlctl alerts to list the alert as RateLimited" "$SENSOR" lists_limited_alert
  wait_for 120 "the archive to have this alert and the one from before the reboot" "$SENSOR" archive_has '.events == 2 and .encrypted'
  [ "$(last_capture)" = "$job" ] || die "the policy has captured the alert"
  empty "the archive has no datagram in clear text" matching -rlaF "$MARK" "$S/$SENSOR/var/lib/trawl/archive"

  head -c 8M /dev/urandom >"$S/bulk"
  wait_for 120 "bulk traffic to overwrite the history" "$SENSOR" overwrites_history "$(date +%s)"
  in_container "$SENSOR" systemctl restart trawl-captured
  wait_for 300 "the tap and the policy" "$SENSOR" is_detecting 0
  trawlctl capture create --for "$ALERT" --download "$S/archived.pcapng"
  jq -e .archive "$S/archived.pcapng.manifest.json" >/dev/null || die "the capture does not come from the archive"
  grep -qaF "$MARK" "$S/archived.pcapng" || die "the capture lacks the datagram that raised its alert"
  fires_again "$S/archived.pcapng" || die "the rule does not fire on the capture"

  shut_down
  mv "$S/credential" "$S/$SENSOR$KEY_CREDENTIAL"
  sensor_configuration | configure_container "$SENSOR"
  boot embedded up
  wait_for 120 "the former limit" "$SENSOR" kube wait capturepolicy/alerts --for='jsonpath={.status.phase}=Armed' --timeout=5s
}
overwrites_history() {
  office_transfer "$S/bulk" 9001 && in_container "$SENSOR" trawl-captured status | jq -e ".attachments[0].history.completeFromNs / 1e9 > $1"
}
archive_has() { kube get networktap/mirror -o json | jq -e ".status.targets[0].archive | $1"; }
lists_limited_alert() {
  lists_new_alert "[\"$FIRST_ALERT\"]" && trawlctl search --id "$ALERT" | grep RateLimited
}

# With the storage of the manual's example, a context has a flow from before a reboot.
test_flow_history() {
  local harmless known
  shut_down
  sensor_configuration '.history.size = "0"' | configure_container "$SENSOR"
  boot embedded up
  wait_for 120 "the flow history on disk" "$SENSOR" status_has 'flow history on disk .* back to'
  harmless=$(openssl rand -hex 16)
  in_office desk socat -u - "UDP-SENDTO:$WEB:7777" <<<"$harmless"
  shut_down
  boot embedded up
  wait_for 120 "the earlier alerts" "$SENSOR" lists_alert
  known=$(trawlctl alerts --rule 1000002 -o json | jq -s 'map(.id)')
  alert
  wait_for 120 "trawlctl alerts to list the alert" "$SENSOR" lists_new_alert "$known"
  trawlctl capture create --for "$ALERT" --with-context --download "$S/context.pcapng"
  grep -qaF "$MARK" "$S/context.pcapng" || die "the capture lacks the datagram that raised its alert"
  grep -qaF "$harmless" "$S/context.pcapng" || die "the context lacks the flow from before the reboot"

  shut_down
  sensor_configuration | configure_container "$SENSOR"
  boot embedded up
}
# lists_new_alert IDS: sets ALERT to an id that this JSON array lacks.
lists_new_alert() {
  sleep 2
  ALERT=$(trawlctl alerts --rule 1000002 -o json | jq -ers --argjson known "$1" '(map(.id) - $known)[0]')
}

# The alert is about another server, so the capture of the policy lacks the login.
test_password() {
  local password known
  password=$(openssl rand -hex 16)
  wait_for 120 "the flow history on disk" "$SENSOR" status_has 'flow history on disk .* back to'
  wait_for 120 "the earlier alerts" "$SENSOR" lists_alert
  known=$(trawlctl alerts --rule 1000002 -o json | jq -s 'map(.id)')
  printf 'USER alice\r\nPASS %s\r\n' "$password" >"$S/login"
  office_transfer "$S/login" 21
  alert 6666 "$WEB"
  wait_for 120 "trawlctl alerts to list the alert" "$SENSOR" lists_new_alert "$known"
  # A daemon that stops writes its histories, and the next one has only the disk.
  in_container "$SENSOR" systemctl restart trawl-captured
  wait_for 60 "the next daemon to open the archive" "$SENSOR" daemon_archive_has '.isOpen and .events > 0'
  empty "no file has the password in clear text" files_with "$password"
  lacks "nor has the journal" "$password" in_container "$SENSOR" journalctl --boot --all --no-pager
  lacks "nor the search engine" "$password" trawlctl search --port 21 -o json
  trawlctl capture create --for "$ALERT" --with-context --download "$S/login.pcapng"
  succeeds "a capture that was asked for has it" grep -qaF "$password" "$S/login.pcapng"
  wait_for 60 "the search of files to find that capture" "$SENSOR" has_file_with "$password"
}
daemon_archive_has() { in_container "$SENSOR" trawl-captured status | jq -e ".attachments[0].archive | $1"; }
# files_with TEXT: on disk and in memory, without the images of containers. Files that go away make grep exit with 2.
files_with() { in_container "$SENSOR" grep -rlsaF --exclude-dir={containerd,host} "$1" /run /tmp /var || [ $? -le 2 ]; }
has_file_with() { [ -n "$(files_with "$1")" ]; }

test_damaged_key() {
  local key credential=$S/$SENSOR$KEY_CREDENTIAL
  key=$(archive_key)
  cp "$credential" "$S/credential"
  echo damaged >"$credential"
  in_container "$SENSOR" rm $KEY_FILE
  succeeds "the daemon starts although the key cannot be decrypted" in_container "$SENSOR" systemctl restart trawl-captured
  wait_for 60 "the daemon to report the key" "$SENSOR" daemon_archive_has '.problem | test("key")'
  equal "the credential is not overwritten" "$(<"$credential")" damaged
  refuses "a backup says that it lacks the key" 'lacks the archive key' in_container "$SENSOR" sh -c 'trawl-appliance backup - >/dev/null'
  cp "$S/credential" "$credential"
  wait_for 30 "the next attempt to decrypt the key" "$SENSOR" in_container "$SENSOR" test -s $KEY_FILE
  equal "the key returns with its credential" "$(archive_key)" "$key"
  wait_for 60 "the daemon to read the archive" "$SENSOR" daemon_archive_has '.isOpen and .events > 0'
}

# fires_again FILE: whether Suricata raises the test's alert from the file alone.
fires_again() {
  mkdir "$S/replay"
  echo "$RULE" >"$S/replay/rules"
  printf '%s\n' '%YAML 1.1' --- 'outputs: [{fast: {enabled: yes, filename: fast.log}}]' \
    {"classification-file: $SURICATA_ROOT/etc/suricata/classification","reference-config-file: $SURICATA_ROOT/etc/suricata/reference"}.config >"$S/replay/yaml"
  with_loader_of "$SURICATA_ROOT" "$SURICATA_ROOT/usr/bin/suricata" -c "$S/replay/yaml" -S "$S/replay/rules" -l "$S/replay" --runmode single -r "$1" &&
    grep -F '[1:1000002:1]' "$S/replay/fast.log"
}

test_link_down() {
  management_link "$SENSOR" down
  wait_for 30 "the loss of the management address" "$SENSOR" has_no_address
  alert
  management_link "$SENSOR" up
  verify
}

# The clock of the host cannot be set, so k3s is told to issue certificates for 30 days.
test_renewal() {
  local before invocation
  before=$(containers) invocation=$(k3s_invocation "$SENSOR")
  in_container "$SENSOR" systemctl start trawl-renew-certificates
  [ "$(k3s_invocation "$SENSOR")" = "$invocation" ] && [ -z "$(in_container "$SENSOR" systemctl list-jobs --no-legend k3s.service || echo unanswered)" ] ||
    die "k3s is restarted although its certificates are new"

  # shellcheck disable=SC2016 # for the inner shell
  in_container "$SENSOR" sh -ec 'echo CATTLE_NEW_SIGNED_CERT_EXPIRATION_DAYS=30 >/run/trawl-node/proxy.env
    rm "$0/server/tls/client-admin.crt"; systemctl restart k3s' $K3S
  wait_for 120 "certificates for 30 days" "$SENSOR" is_short_lived "$SENSOR"
  invocation=$(k3s_invocation "$SENSOR")
  in_container "$SENSOR" sh -ec 'rm /run/trawl-node/proxy.env; systemctl start trawl-renew-certificates'
  wait_for 120 "certificates for a year" "$SENSOR" is_valid_for "$SENSOR" 360
  openssl x509 -in "$S/$SENSOR$K3S/server/tls/client-admin.crt" -noout -checkend $((360 * 86400))
  wait_for 120 "k3s" "$SENSOR" has_restarted "$SENSOR" "$invocation"
  wait_for 120 "the tap and the policy" "$SENSOR" is_detecting 0
  [ "$(containers)" = "$before" ] || say "some containers were restarted meanwhile"
  alert; verify
}

test_start_without_link() {
  local ca worker started
  worker=$(worker_container)
  ca=$(<"$S/$SENSOR$K3S/server/tls/server-ca.crt")
  power_off "$SENSOR"
  install -D /dev/null "$S/$SENSOR$K3S/data/old/k3s"
  sensor_configuration '.name = "renamed" | .publicName = (.management.address | rtrimstr("/24")) | .management = {interface: "enp1s0"}' | configure_container "$SENSOR"
  started=$(date +%s)
  boot_container "$SENSOR" "$(build_system embedded)" down "$MIRROR"
  wait_for 600 "the status to report detection" "$SENSOR" reports detection
  [ "$(worker_container)" != "$worker" ] || die "the status reports the detection from before the power cut"
  wait_for 600 "the tap and the policy" "$SENSOR" is_detecting "$started"
  has_no_default_route
  alert
  [ "$(kube get nodes -o name)" = node/"$SENSOR" ] || die "another name in trawl.json has made a second node"
  [ ! -e "$S/$SENSOR$K3S/data/old" ] || die "old programs of k3s are still in its data directory"
  [ "$(<"$S/$SENSOR$K3S/server/tls/server-ca.crt")" = "$ca" ] || die "the CA of k3s has changed"
  in_container "$SENSOR" curl -sS --insecure --max-time 10 -o /dev/null https://10.43.0.1/ || die "the host cannot reach a ClusterIP"
}

test_dhcp_without_router() {
  spawn dhcp nsenter --net=/run/netns/"$LAN" dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --user=root --no-resolv --no-hosts \
    --dhcp-range="$SENSOR_ADDRESS","$SENSOR_ADDRESS" --dhcp-option=option:router --leasefile-ro --no-ping --address=/rules.example/192.0.2.99
  management_link "$SENSOR" up
  wait_for 90 "a lease" dhcp has_address
  has_no_default_route
  verify
  wait_for 120 "the first alert, after the power cut" "$SENSOR" lists_alert "$FIRST_ALERT"
  start_probe default
  wait_for 60 "a name from the resolver that DHCP has named after the start of k3s" "$SENSOR" resolves rules.example 192.0.2.99
  stop_probe default
}
resolves() { in_probe default nslookup -type=a "$1" | grep -qx "Address: $2"; }

test_rollback() {
  local uid earlier=$JOB
  kube apply -f - <"$DEV_DIR/../deploy/samples/portmirror.yaml"
  uid=$(kube get portmirrors -o 'jsonpath={..uid}')
  shut_down
  stop_process dhcp
  sensor_configuration | configure_container "$SENSOR"
  boot older up
  empty "the older manifests lack the CRD" matching 'name: portmirrors.trawl.cloud' "$S/$SENSOR$K3S/server/manifests/trawl.yaml"
  wait_for 120 "k3s to prune a role that the older manifests lack" "$SENSOR" is_absent role/trawl-viewer
  [ -z "$(kube get crd portmirrors.trawl.cloud -o 'jsonpath={.metadata.deletionTimestamp}' || echo gone)" ] || die "the rollback has deleted a CRD"
  [ "$(kube get portmirrors -o 'jsonpath={..uid}')" = "$uid" ] || die "the rollback has deleted a PortMirror"
  JOB=$earlier verify
  alert; verify
}
is_absent() { local found; found=$(kube get "$1" --ignore-not-found -o name) && [ -z "$found" ]; }

# The backup goes into a sensor that was flashed again.
test_restore() {
  local earlier=$JOB key
  key=$(archive_key)
  echo "$SENSOR_ADDRESS $(<"$S/$SENSOR/var/lib/ssh/ssh_host_ed25519_key.pub")" >"$S/laptop/known_hosts"
  on_laptop ssh root@"$SENSOR_ADDRESS" trawl-appliance backup - >"$S/backup.tar"
  power_off "$SENSOR"
  rm -rf --one-file-system "${S:?}/$SENSOR/var"
  boot_container "$SENSOR" "$(build_system embedded)" up "$MIRROR"
  wait_for 600 "the new installation" "$SENSOR" kube get capturepolicy/alerts
  succeeds "it has a key of its own" test "$(archive_key)" != "$key"
  refuses "a backup that is cut off is refused" 'damaged or cut off|cannot unpack' \
    in_container "$SENSOR" trawl-appliance restore - < <(head -c -20000 "$S/backup.tar")
  in_container "$SENSOR" trawl-appliance restore - <"$S/backup.tar"
  wait_for 200 "the reboot" '' has_ended "$SENSOR"
  power_off "$SENSOR"
  boot embedded up
  equal "the saved archive key is in use" "$(archive_key)" "$key"
  connect_laptop
  JOB=$earlier verify
  alert; verify
  in_container "$SENSOR" trawlctl audit verify --file /var/lib/trawl/audit/ledger.jsonl
}

# The tap of a new installation is sized. Analyzers that do not fit are reported, and run with the fixed sizes.
test_sizing() {
  status_has 'estimate, not measured: analyzes about' || die "the status has no estimate"
  has_hardware_sizes || die "a new installation has the fixed sizes"
  shut_down
  sensor_configuration '.sizing.suricata.memory = "9999Gi"' | configure_container "$SENSOR"
  boot embedded up
  status_has '^PROBLEM sizing .*too small for Suricata: it needs [0-9]* MiB of memory' || die "the status does not name the lack of memory"
  wait_for 120 "the fixed sizes" "$SENSOR" has_fixed_sizes
  wait_for 300 "the tap and the policy" "$SENSOR" is_detecting 0
  connect_laptop
  alert; verify
}
has_fixed_sizes() { [ "$(kube get networktap/mirror -o 'jsonpath={.spec.analyzers.suricata.resources.requests.memory}')" = 512Mi ]; }
has_hardware_sizes() { kube get networktap/mirror >/dev/null && ! has_fixed_sizes; }

# The server of the rules listens on the loopback interface of the laptop, so only the proxy can reach it.
test_proxy() {
  local site=$S/rules-server
  mkdir "$site"
  (
    cd "$site"
    echo "${RULE/6666/6667}" >site.rules
    tar -czf rules.tar.gz site.rules
    minisign -GW -p public -s key && minisign -S -s key -m rules.tar.gz
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=rules -keyout tls.key -out tls.crt \
      -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:localhost
    printf '%s\n' "Listen $LAPTOP" 'Port 3128' >tinyproxy.conf
  ) >/dev/null
  spawn rules nsenter --net=/run/netns/"$LAN" --wd="$site" openssl s_server -WWW -accept 127.0.0.1:8443 -key tls.key -cert tls.crt
  spawn proxy nsenter --net=/run/netns/"$LAN" tinyproxy -d -c "$site/tinyproxy.conf"
  shut_down
  sensor_configuration ".proxy = \"http://$LAPTOP:3128\"
    | .rules = {source: \"url\", url: \"https://localhost:8443/rules.tar.gz\", publicKey: \"$(tail -n 1 "$site/public")\"}" |
    configure_container "$SENSOR"
  boot privateCa up --argstr caPem "$(<"$site/tls.crt")"
  wait_for 300 "a request of the proxy for the signature" rules grep -q rules.tar.gz.minisig "$S/logs/rules.log"
  # k3s may apply the tap late, which replaces the sensor's pod once more.
  wait_for 120 "the sizes of the hardware" "$SENSOR" has_hardware_sizes
  wait_for 300 "the tap and the policy" "$SENSOR" is_detecting 0
  alert 6667; verify
}

# The mirror cable moves to the second node. Both store their captures in a bucket.
test_join() {
  local system started token
  shut_down
  start_bucket
  sensor_configuration "del(.tap, .policy) | .store = $STORE" | configure_container "$SENSOR"
  system=$(build_system server) started=$(date +%s)
  boot_container "$SENSOR" "$system" up
  wait_for 300 "k3s" "$SENSOR" in_container "$SENSOR" systemctl is-active k3s
  wait_for 300 "k3s to delete the tap that has left trawl.json" "$SENSOR" is_absent networktap/mirror
  kube get "capturejob/$JOB" >/dev/null
  token=$(in_container "$SENSOR" k3s token create)
  jq -n --arg token "$token" "{name: \"$AGENT\", server: \"https://$SENSOR_ADDRESS:6443\", \$token,
    management: {interface: \"enp1s0\", address: \"198.51.100.6/24\", gateway: \"$LAPTOP\"}}" | configure_container $AGENT
  first_boot $AGENT "$(build_system join)" "$MIRROR"
  wait_for 300 "the node $AGENT" $AGENT kube wait "node/$AGENT" --for=condition=Ready --timeout=10s
  [ "$(kube get node $AGENT -o 'jsonpath={.spec.taints[?(@.key=="trawl.cloud/sensor")].effect}')" = NoSchedule ] || die "$AGENT lacks its taint"
  wait_for 300 "a tap on $AGENT" $AGENT add_tap $AGENT
  wait_for 600 "the tap and the policy" $AGENT is_detecting "$started"
  alert; verify
  [ "$(kube get "capturejob/$JOB" -o 'jsonpath={.spec.targetNode}')" = $AGENT ] || die "$JOB was not captured on $AGENT"

  in_container $AGENT mkdir -p /boot/EFI/Linux
  in_container $AGENT trawl-appliance reboot | grep 'minute 10 .* position in the cluster' || die "$AGENT does not take the second turn"

  # The node needs no token after it has joined.
  token=${token##*:}
  in_container "$SENSOR" k3s token delete "${token%.*}"
  started=$(stat -c %Y "$S/$AGENT$K3S/agent/client-kubelet.crt")
  touch -d tomorrow "$S/$AGENT$K3S/agent/client-kubelet.crt"
  in_container $AGENT systemctl start trawl-renew-certificates
  wait_for 120 "a new certificate of $AGENT, without a token" $AGENT is_written_since "$S/$AGENT$K3S/agent/client-kubelet.crt" "$started"
}
is_written_since() { local time; time=$(stat -c %Y "$1") && [ "$time" -gt "$2" ] && [ "$time" -le "$(date +%s)" ]; }

# A wrong port list leaves the sensor reachable, and the status shows it, a stopped firewall and a pending reboot.
test_firewall() {
  # Half an hour from now.
  local turn=$((($(date -u +%-M) / 10 + 3) % 6)) previous
  previous=$(<"$S/$SENSOR/config/trawl.json")
  ! is_port_open 10250 || die "the kubelet's port is open by default"
  shut_down
  jq ".firewall.tcpPorts = [10250, 70000] | .update.rebootTurn = $turn + 1" <<<"$previous" | configure_container "$SENSOR"
  boot embedded up
  configure_container "$SENSOR" <<<"$previous"
  wait_for_status_line 'firewall.tcpPorts[1]: must be a port from 1 to 65535'
  is_port_open 22 && is_port_open 10250 || die "a wrong item keeps other ports closed"
  in_container "$SENSOR" systemctl reload firewall
  is_port_open 10250 || die "a reload closes the ports of trawl.json"
  in_container "$SENSOR" systemctl stop firewall
  wait_for_status_line 'PROBLEM firewall    not running'
  in_container "$SENSOR" systemctl start firewall

  in_container "$SENSOR" install -D /dev/null /boot/EFI/Linux/trawl-sensor-embedded_99+3-0.efi
  in_container "$SENSOR" systemctl start --no-block trawl-reboot
  wait_for_status_line "pending for version 99, at minute ${turn}0"
  in_container "$SENSOR" rm /boot/EFI/Linux/trawl-sensor-embedded_99+3-0.efi
  wait_for 30 "the end of the wait" "$SENSOR" in_container "$SENSOR" test ! -e /run/trawl-node/notes/reboot
  shut_down
  boot embedded up
}
is_port_open() { on_laptop socat -u /dev/null "TCP:$SENSOR_ADDRESS:$1,connect-timeout=3" 2>/dev/null; }
wait_for_status_line() { wait_for 60 "'$1' in the status" "$SENSOR" status_has -F "$1"; }

# The state and the trawl.json of 0.4.0 go through an upgrade.
test_upgrade() {
  local system objects harmless old_mark old_alert started
  system=$(build_old_system)
  power_off $AGENT; power_off "$SENSOR"
  rm -rf --one-file-system "${S:?}/$SENSOR/var"
  sensor_configuration '.history.size = "0" | .policy += {archiveFlows: true, flowHistoryOnDisk: true}' | configure_container "$SENSOR"
  first_boot "$SENSOR" "$system" "$MIRROR"
  wait_for 600 "the tap and the policy of 0.4.0" "$SENSOR" is_detecting 0
  wait_for 120 "the sensor to deliver to the search engine" "$SENSOR" is_delivering
  wait_for 120 "the flow history on disk" "$SENSOR" status_has 'flow history on disk .* back to'
  connect_laptop
  harmless=$(openssl rand -hex 16)
  in_office desk socat -u - "UDP-SENDTO:$WEB:7777" <<<"$harmless"
  alert
  PROGRAMS=$OLD_PROGRAMS wait_for 120 "trawlctl alerts to list the alert" "$SENSOR" lists_alert
  wait_for 120 "the archive to have it" "$SENSOR" archive_has '.events == 1'
  old_mark=$MARK old_alert=$ALERT objects=$(starter_objects)

  shut_down
  system=$(build_system embedded) started=$(date +%s)
  boot_container "$SENSOR" "$system" up "$MIRROR"
  wait_for 600 "the pods of this version" "$SENSOR" has_only_current_images
  wait_for 600 "the tap and the policy" "$SENSOR" is_detecting "$started"
  equal "the tap and the policy are the same objects" "$(starter_objects)" "$objects"
  verify
  wait_for 120 "trawlctl alerts to list the old alert" "$SENSOR" lists_alert "$old_alert"
  trawlctl capture create --for "$old_alert" --with-context --download "$S/upgraded.pcapng"
  succeeds "the old flow comes from the archive" jq -e .archive "$S/upgraded.pcapng.manifest.json"
  succeeds "it has its datagram" grep -qaF "$old_mark" "$S/upgraded.pcapng"
  succeeds "and its context the flow before it" grep -qaF "$harmless" "$S/upgraded.pcapng"

  alert; verify
  wait_for 120 "the archive to have both alerts, and a key" "$SENSOR" archive_has '.events == 2 and .encrypted'
  succeeds "the ledger is whole" in_container "$SENSOR" trawlctl audit verify --file /var/lib/trawl/audit/ledger.jsonl
  succeeds "a backup has the key" in_container "$SENSOR" sh -c 'trawl-appliance backup - | tar -t | grep archive.key'
  shut_down
  empty "the new alert is not stored in clear text" matching -rlaF "$MARK" "$S/$SENSOR/var/lib/trawl/archive"
}
starter_objects() { kube get networktap/mirror capturepolicy/alerts -o 'jsonpath={.items[*].metadata.uid}'; }

# build_old_system: /etc of 0.4.0, from a store of its own. Call it in a subshell, because it exports the settings of that store.
build_old_system() {
  set -e
  local S=$S/old PROGRAMS=$OLD_PROGRAMS
  need_old_release "$S/tree"
  prepare_stand_in >&2
  stand_in_build "$S/tree/dev/nix/stand-in/containers.nix" --attr embedded
}

has_only_current_images() {
  local image
  for image in $(kube get pods -l '!job-name' -o 'jsonpath={..spec.containers[*].image}' || echo unanswered); do
    grep -qF "$image" "$S/$SENSOR$K3S/server/manifests/trawl.yaml" || return
  done
}

check_isolation() { in_container "$SENSOR" systemctl start trawl-check-network-policies; }
# k3s may write its rules again at any moment.
notices_missing_rules() {
  in_container "$SENSOR" sh -c 'iptables-save | grep -v KUBE-POD-FW- | iptables-restore' && ! check_isolation
}

test_isolation() {
  check_isolation
  POLL_SECONDS=3 wait_for 60 "the check to miss the rules of the pods" "$SENSOR" notices_missing_rules
  wait_for_status_line 'found no rules of NetworkPolicies'
  # Any change of a policy makes k3s write all rules.
  kube annotate networkpolicy --all test=isolation
  POLL_SECONDS=3 wait_for 330 "the rules to return" "$SENSOR" check_isolation
  status_has '^ok' >/dev/null || die "the status has no line"
  ! status_has 'found no rules of NetworkPolicies' || die "the status still reports the missing rules"
}

on_exit() {
  local rc=$?
  trap - EXIT
  set +e
  [ $rc = 0 ] || { explain_container $AGENT; explain_container "$SENSOR"; }
  for name in dhcp proxy rules; do stop_process $name; done
  site_down $AGENT "$SENSOR"
  rm -rf --one-file-system "$S"
  [ $rc = 0 ] || { echo "failed in step $STEP: $STEP_TITLE"; exit $rc; }
  print_times
}

need_root
refuse_second_site
PROGRAMS=$(test_programs)
S=$(mktemp -d /var/tmp/trawl-embedded.XXXXXX)
trap on_exit EXIT
trap 'exit 130' INT TERM

step "the stand-in"; prepare_stand_in; build_system embedded >/dev/null; site_up
[ $# -gt 0 ] || set -- archive flow_history password damaged_key firewall isolation link_down renewal start_without_link dhcp_without_router rollback restore sizing proxy join upgrade
[ "$*" = upgrade ] || set -- first_boot "$@"
for name; do
  step "${name//_/ }"
  "test_$name"
  [ "$FAILED" = 0 ] || die "$FAILED checks have failed"
done
end_step
