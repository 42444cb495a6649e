# shellcheck shell=bash
# The demo's way from an alert to the packets of another connection. Callers have sourced office.sh, conversation.sh and analyst.sh.

# show_command ARGUMENT...: runs trawlctl as the analyst, and shows the command with its output.
show_command() {
  echo "  \$ trawlctl $*"
  as_analyst "$@" 2>&1 | sed 's/^/  | /'
}

# show_records FLAG...: shows the newest records of a search; fails unless it finds some.
show_records() {
  POLL_SECONDS=1 wait_for 60 "the records of 'search $*'" '' has_records "$@"
  show_command search "$@" --limit 2
}
has_records() { [ -n "$(as_analyst search "$@" --limit 1 -o json 2>"$S/search.err")" ]; }

# alerting_host: prints the source of the newest severe alert; fails while there is none.
alerting_host() { as_analyst alerts --severity 1 -o json | jq -ers 'last.flow.source.ip'; }

# record_browsing: tcpdump records the desk's requests to the web server, for the proof.
record_browsing() {
  spawn web-tcpdump nsenter --net="/run/netns/$(office_ns desk)" tcpdump -i eth0 -B 16384 -s 4096 -U -w "$S/web.pcap" "host $WEB and tcp port 80"
  wait_for 10 "tcpdump of the desk's browsing, for the proof" web-tcpdump test -s "$S/web.pcap"
  BROWSING_SINCE=$(date -u -d '+2 seconds' +%FT%TZ)
}

# newest_web_connection HOST: prints the record of a request that record_browsing has seen; fails while there is none.
newest_web_connection() {
  as_analyst search --since "$BROWSING_SINCE" --address "$1" --peer "$WEB" --port 80 --type connection -o json 2>"$S/search.err" |
    jq -ecs 'map(select(.flow.destination.port == 80)) | last'
}

# holds_web_connection CAPTURE PORT: fails unless it has the desk's connection from this port from SYN to FIN, and nothing else.
holds_web_connection() {
  local flags
  stop_reference web-tcpdump
  tcpdump -r - -w - <"$1" >"$S/connection.pcap" 2>/dev/null
  same_conversation "$S/web.pcap" "$S/connection.pcap" "host $DESK and host $WEB and tcp port $2 and tcp port 80" "$DESK"
  for flags in syn fin; do
    [ "$(count_frames "$S/connection.pcap" "tcp[tcpflags] & tcp-$flags != 0")" != 0 ] || die "the capture has no $flags packet"
  done
  echo "  The desk made $(count_frames "$S/web.pcap" 'tcp[tcpflags] == tcp-syn') such requests meanwhile. The file has one, from SYN to FIN."
}
