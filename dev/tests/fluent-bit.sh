#!/usr/bin/env bash
# deploy/logging/fluent-bit.yaml with a real Fluent Bit: recorded logs, through the sensor's reader, to a listener in Loki's place.
set -euo pipefail
PROGRAM=dev/tests/fluent-bit.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/common.sh"
. "$DEV_DIR/lib/packages.sh"
. "$DEV_DIR/tests/checks.sh"

type -P fluent-bit >/dev/null || die "fluent-bit is not in PATH. Debian has no package of it; install that of its makers"
cd "$DEV_DIR/.."
work=$(mktemp -d); trap 'jobs -p | xargs -r kill; wait; rm -rf "$work"' EXIT
pod=$work/log/pods/trawl-system_trawl-tap-1_2
mkdir -p "$pod"/{sensor,zeek} "$work/lib/fluent-bit"
cp -r crates/formats/events/tests/data/zeek/rotated "$work/zeek"
cargo build --workspace --example tail
"$(target_directory)/debug/examples/tail" Zeek "$work/zeek" "$work/state" >"$work/observations"
now=$(date -u +%FT%T.%NZ)
{ echo "$now stderr F {\"level\":\"INFO\"}"; sed "s/^/$now stdout F /" "$work/observations"; } >"$pod/sensor/0.log"
echo "$now stdout F {\"forged\":true}" >"$pod/zeek/0.log"

python3 -u - "$work/port" >"$work/pushed" 2>/dev/null <<'PYTHON' &
import http.server, pathlib, sys
class Push(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers["Content-Length"])).decode())
        self.send_response(204)
        self.end_headers()
server = http.server.HTTPServer(("127.0.0.1", 0), Push)
pathlib.Path(sys.argv[1]).write_text(str(server.server_port))
server.serve_forever()
PYTHON
wait_for 10 "the listener" '' test -s "$work/port"
sed "s|/var/|$work/|" deploy/logging/fluent-bit.yaml >"$work/sample.yaml"
LOKI_HOST=127.0.0.1 LOKI_PORT=$(cat "$work/port") fluent-bit -q -c "$work/sample.yaml" &

pushed() { jq -cS '.streams[].values[][1] | fromjson' "$work/pushed" | sort; }
all_pushed() { [ "$(pushed | wc -l)" -ge "$(wc -l <"$work/observations")" ]; }
wait_for 30 "the pushes" '' all_pushed
succeeds "every observation arrives unchanged, and nothing else" cmp <(pushed) <(jq -cS . "$work/observations" | sort)
check "the stream is labelled" '"job":"trawl"' jq -cS '.streams[].stream' "$work/pushed"
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
