#!/usr/bin/env bash
# The RouterOS stand-in is believed because clients that others wrote agree with it: each configures a mirror, all read it,
# and the first reverts it.
set -euo pipefail
PROGRAM=dev/tests/routeros-clients.sh
for lib in lib/common lib/process lib/packages tests/checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/../$lib.sh"
done

LIBRARY='routeros-client==0.8.2 --hash=sha256:6d4eb4905cd283d1a8ac045d19febbf4c158809f73dcbb43f2875e2b316aaab0'
CLIENTS=(with_curl with_openssh with_library_rest with_library_ssh)
SWITCH=/interface/ethernet/switch

S=$(mktemp -d)
trap 'stop_process routeros; rm -rf "$S"' EXIT
(cd "$DEV_DIR/.." && cargo build --quiet --workspace --bin trawl-testbed --test switch)
/usr/bin/python3 -m pip install --quiet --no-deps --root-user-action=ignore --target "$S/python" -r <(echo "$LIBRARY")
spawn routeros "$(target_directory)/debug/trawl-testbed" routeros --directory "$S" --rest-port 0 --ssh-port 0
wait_for 20 "the stand-in" routeros test -s "$S/secrets.json"
read -r REST_PORT SSH_PORT < <(jq -r '[.items[].stringData.address | split(":")[1]] | join(" ")' "$S/secrets.json")
ssh-keyscan -t rsa -p "$SSH_PORT" 127.0.0.1 >"$S/scanned" 2>/dev/null

# rest PATH [OPTION...]
rest() { curl -sS -m 10 --noproxy '*' --cacert "$S/ca.crt" -u "trawl:$(cat "$S/password")" "https://127.0.0.1:$REST_PORT/rest$1" "${@:2}"; }
console() { ssh -n -F none -o BatchMode=yes -o UserKnownHostsFile="$S/known_hosts" -i "$S/id_ed25519" -p "$SSH_PORT" trawl@127.0.0.1 "$1"; }
library() { PYTHONPATH=$S/python SSL_CERT_FILE=$S/ca.crt no_proxy='*' /usr/bin/python3 "$DEV_DIR/tests/routeros-library.py" "$S" "$@"; }

# Each client sets TARGET and FLAG if it is given them, then prints the target and both directions of ether2.
with_curl() {
  if [ $# = 2 ]; then
    rest $SWITCH/set -f --json "{\".id\": \"*0\", \"mirror-target\": \"$1\"}" >/dev/null
    rest $SWITCH/port/ether2 -fX PATCH --json "{\"mirror-ingress\": \"$2\", \"mirror-egress\": \"$2\"}" >/dev/null
  fi
  { rest $SWITCH; rest "$SWITCH/port?name=ether2"; } | jq -r '.[0] | ."mirror-target", ."mirror-ingress", ."mirror-egress" | strings' | xargs
}
with_openssh() {
  [ $# = 0 ] || console "$SWITCH set switch1 mirror-target=$1; $SWITCH/port set ether2 mirror-egress=$2 mirror-ingress=$2"
  console ":put [$SWITCH get switch1 mirror-target]; :put [$SWITCH/port get [find name=ether2] mirror-ingress]; :put [$SWITCH/port/get ether2 mirror-egress]" |
    tr -d '\r' | xargs
}
with_library_rest() { library rest "$REST_PORT" "$@"; }
with_library_ssh() { library ssh "$SSH_PORT" "$@"; }

for writer in "${CLIENTS[@]}"; do
  succeeds "configure $writer" "$writer" ether3 yes
  for reader in "${CLIENTS[@]}"; do equal "  read $reader" "$("$reader")" "ether3 true true"; done
  equal "  revert $writer" "$("$writer" none no)" "none false false"
done

status() { rest "$@" -w ' %{http_code}'; }
check "a wrong password is a 401" 'Unauthorized.* 401$' status $SWITCH -u trawl:wrong
check "an unknown menu is a 400" 'no such command or directory \(nothing\).* 400$' status /interface/nothing
check "an unknown id is a 404" '"Not Found"} 404$' status "$SWITCH/*FF"
check "an unknown port is named" 'input does not match any value of mirror-target' status "$SWITCH/*0" -X PATCH --json '{"mirror-target": "x"}'
check "PATCH by name blames the name" 'invalid resource identifier' status $SWITCH/switch1 -X PATCH --json '{"mirror-source": "ether1"}'
check "PUT is a 201" '"mirror":"true".* 201$' status $SWITCH/rule -X PUT --json '{"mirror": true}'
check "DELETE is a 204" '^ 204$' status "$SWITCH/rule/*1" -X DELETE
check "a port cannot be deleted" ' 406$' status "$SWITCH/port/*2" -X DELETE
check "HEAD is a 501" ' 501$' status $SWITCH --head
check "a failed script is a 200" '"ret":"bad command name.* 200$' status /execute --json '{"script": "/nothing"}'
equal "a query is a stack" "$(rest $SWITCH/port/print --json '{".query": ["name=ether1", "name=ether2", "#|"]}' | jq length)" 2
equal "an error of the console ends with CRLF and status 0" "$(console "$SWITCH set x rspan=yes"; echo $?)" $'no such item\r\n0'
equal "a port leaves the bridge as the guide says" \
  "$(console '/interface/bridge/port disable [find interface=ether1]; :put [/interface/bridge/port get [find interface=ether1] disabled]')" $'true\r'

echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
