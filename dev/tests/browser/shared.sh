# shellcheck shell=bash
# What browser.sh and browser-local.sh share: the modules of Node.js, and the suspects in the office.

TESTS=$DEV_DIR/tests/browser

# Outside the clone, once for each version of the lock file.
install_modules() {
  MODULES=$TOOL_CACHE/browser-$(sha256sum <"$TESTS/package-lock.json" | cut -c1-16)
  [ ! -e "$MODULES/complete" ] || return 0
  mkdir -p "$MODULES"
  cp "$TESTS"/package{,-lock}.json "$MODULES"
  npm --prefix "$MODULES" ci --ignore-scripts --no-audit --no-fund
  touch "$MODULES/complete"
}

run_tests() {
  WORK=$S DESK_NETNS=/run/netns/$(office_ns desk) NODE_PATH=$MODULES/node_modules \
    node --test --test-timeout=600000 --test-reporter=spec "$TESTS/$1"
}

# The alerts of office.rules that start no capture, at uneven intervals. The two external addresses are the file server's.
start_suspect() {
  local address
  for address in 203.0.113.66 203.0.113.140; do in_office files ip addr add "$address/32" dev eth0; done
  in_office desk ip route add 203.0.113.0/24 dev eth0
  cat >"$S/suspect.sh" <<SCRIPT
knock() { socat -u /dev/null "TCP:\$1,connect-timeout=1"; }
for ((round = 0; ; round++)); do
  ((round % 5)) || socat -u - UDP-SENDTO:203.0.113.66:4444 <<<beacon
  ((round % 23)) || knock 203.0.113.140:445
  ((round % 40 > 9)) || knock $FILES:\$((22 + round % 2))
  ((RANDOM % 4)) || busybox nslookup -type=a home.dyndns.example $WEB
  sleep 2
done
SCRIPT
  office_program suspect desk bash "$S/suspect.sh"
}

# The servers of an intruder.
start_implant() {
  mkdir "$S/implant"
  office_program implant-web files busybox httpd -f -p 203.0.113.66:80 -h "$S/implant"
  office_program implant-dns files dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --user=root --no-resolv \
    --no-hosts --listen-address="$FILES" --bind-interfaces --address=/cdn-update.example/203.0.113.66
}

stop_suspects() { local name; for name in suspect implant-web implant-dns; do stop_process "office-$name"; done; }

# A lookup with HTML, a character that reverses text, and an escape sequence.
ask_hostile_name() {
  printf '\0\1\1\0\0\1\0\0\0\0\0\0\43%s\342\200\256\33[2j\7hostile\7example\0\0\1\0\1' '<img src=x onerror=alert(2)>' >"$S/query"
  in_office desk socat -u "FILE:$S/query" "UDP-SENDTO:$WEB:53"
}
