#!/usr/bin/env bash
# The real VictoriaLogs with exactly the arguments of deploy/components/search, confined as in its pod. Needs root.
set -euo pipefail
PROGRAM=dev/tests/search-engine.sh
for lib in ../lib/common ../../images/oci checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
need_root
if [ $# = 0 ]; then
  engine=$("$DEV_DIR/tool" victoria-logs) kubectl=$("$DEV_DIR/tool" kubectl)
  exec unshare --net --mount "$0" "$engine" "$kubectl"
fi

WORK=$(mktemp -d) PID='' URL=https://127.0.0.1:9428 PASSWORD=of-the-test
ROOT=$WORK/root
stop() { [ -z "$PID" ] || { kill "$PID" && wait "$PID"; } || true; PID=''; }
trap 'rm -rf "$WORK"' EXIT
KUBECONFIG=/dev/null "$2" patch --local -f "$DEV_DIR/../deploy/components/search/engine.yaml" --type merge -p '{}' -o json |
  jq 'select(.kind == "Deployment").spec.template.spec.containers[0]' >"$WORK/container.json"

# start [VARIABLES]: VARIABLES is a JSON object that replaces values of the container's environment.
start() {
  local arguments
  stop
  # shellcheck disable=SC2016 # references to variables, as the kubelet expands them
  mapfile -t arguments < <(jq -r --argjson changed "${1:-null}" '((.env | from_entries) + $changed) as $env
    | .args[] | gsub("[$][(](?<name>[A-Z_]+)[)]"; $env[.name])' "$WORK/container.json")
  chroot --userspec 65532:65532 "$ROOT" /usr/bin/victoria-logs "${arguments[@]}" >>"$WORK/log" 2>&1 &
  PID=$!
  eventually 60 request --fail "$URL/health" || die "the engine does not start: $(<"$WORK/log")"
}
request() { curl -gsS --noproxy '*' --cacert "$WORK/tls/tls.crt" --max-time 20 "$@"; }
status() { request -o /dev/null -w '%{http_code}' "$@"; }
as_trawl() { request -u "trawl:$PASSWORD" "$@"; }
insert() { as_trawl -H 'Content-Type: application/stream+json' --data-binary "$1" "$URL/insert/jsonline"; }
finds() { as_trawl -d "query=$1" "$URL/select/logsql/query" | grep -F "$1"; }

ip link set lo up
umask 022
make_root "$ROOT" "$1"
mkdir "$ROOT"/{data,search,tls}
install -d -o 65532 -g 65532 "$WORK/data" "$WORK/search" "$WORK/tls"
openssl req -x509 -newkey ed25519 -nodes -subj /CN=engine -addext subjectAltName=IP:127.0.0.1,IP:::1 \
  -keyout "$WORK/tls/tls.key" -out "$WORK/tls/tls.crt" 2>/dev/null
chmod a+r "$WORK/tls/tls.key"
mount --bind -o ro "$ROOT" "$ROOT"
trap 'stop; umount -R "$ROOT"; rm -rf "$WORK"' EXIT
for volume in data search tls; do mount --bind "$WORK/$volume" "$ROOT/$volume"; done

start
equal "without its file the engine takes no empty password" "$(status -u trawl: "$URL/select/logsql/query?query=*")" 401
printf %s $PASSWORD >"$WORK/search/password"
start
for path in $(jq -r '[.[] | objects.httpGet.path // empty] | unique[]' "$WORK/container.json"); do
  equal "the probe $path needs no password" "$(status "$URL$path")" 200
done
equal "it listens on IPv6 too" "$(status 'https://[::1]:9428/health')" 200
equal "it takes no password in plain HTTP" "$(status -u "trawl:$PASSWORD" 'http://127.0.0.1:9428/select/logsql/query?query=*')" 400
equal "except on the loopback, from its expiry" "$(ss -Hltn 'sport = 9429' | awk '{print $4}') $(status http://127.0.0.1:9429/health)" '127.0.0.1:9429 200'
for path in 'select/logsql/query?query=*' insert/jsonline select/vmui/ metrics flags debug/pprof/ internal/force_flush internal/partition/list; do
  equal "/$path is refused without the password" "$(status -X POST "$URL/$path") $(status -X POST -u trawl:wrong "$URL/$path")" '401 401'
done
for path in internal/insert internal/select/query delete/run_task; do
  check "/$path is disabled" 'are disabled' as_trawl -X POST "$URL/$path"
done

insert '{"_msg": "private-stored"}'
succeeds "with the password, a row is stored and found" eventually 30 finds private-stored
insert '{"_msg": "private-too-old", "_time": "1901-01-01T00:00:00Z"}'
insert '{"_msg": "private-malformed' >/dev/null
check "a bad query is answered with its error" 'cannot parse' as_trawl -d 'query=private-term | (' "$URL/select/logsql/query"

# This is how stored days look to an engine whose clock has fallen back to 1970.
insert "{\"_msg\": \"private-ahead\", \"_time\": \"$(date -u -d '70 years' +%FT%TZ)\"}"
start
succeeds "a start with the clock in the past deletes no day" test -n "$(find "$WORK/data/partitions" -maxdepth 1 -name "$(date -u -d '70 years' +%Y)*")"
# And to one whose clock has jumped ahead.
insert '{"_msg": "private-behind", "_time": "2001-01-01T00:00:00Z"}'
start
succeeds "nor does a start with the clock ahead" finds private-behind

start '{"KEEP_FREE": "1000TiB"}'
check "short of free space, it refuses new rows" 'read-only' insert '{"_msg": "private-refused"}'
succeeds "and still finds those from before its restart" finds private-stored
stop
lacks "its log has no rows and no search terms" private cat "$WORK/log"
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
