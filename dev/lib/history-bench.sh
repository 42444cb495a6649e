# shellcheck shell=bash
# The history on disk: the highest rate that it keeps, and reading it beside the rings of tcpdump and dumpcap.

HISTORY_SECONDS=600 HISTORY_SIZE=512 HISTORY_RATE='' HISTORY_PARENT=/var/tmp
FLOWS=20000 STEP_SECONDS=10
SEARCH_ROUNDS=7 SEARCH_BYTES=1000000000 SEARCH_SECONDS=40 SEARCH_RING_MIB=2048

inside() { ip netns exec "$NAMESPACE" "$@"; }
# start COMMAND...: in the namespace and in the background; $! is its own process.
start() { ip netns exec "$NAMESPACE" "$@" >>"$WORK/log" 2>&1 & CHILDREN+=($!); }
stop_children() { kill -INT "${CHILDREN[@]}" 2>/dev/null || true; kill "${CHILDREN[@]}" 2>/dev/null || true; wait; CHILDREN=(); }
attachment() { "$CAPTURED" status --socket "$WORK/socket" | jq -r ".attachments[0] | $1"; }
send() { inside "$TRAFFIC" send -i far0 --size "$HISTORY_SIZE" --json "$@"; }
cpu_of() { awk -v tick="$(getconf CLK_TCK)" '{ printf "%.0f", ($14 + $15) / tick }' "/proc/$1/stat"; }

# start_captured MIB [--exclusive]
start_captured() {
  rm -rf "$WORK/history"
  start "$CAPTURED" serve --socket "$WORK/socket" --socket-group 0 --history 256Mi --disk-history "$1Mi" --disk-history-dir "$WORK/history"
  DAEMON=$!
  sleep 1
  start "$CAPTURED" attach --socket "$WORK/socket" -i near0 "${@:2}"
  sleep 3
}

# record_at RATE SECONDS: succeeds when the generator reached the rate and every packet of it is on disk.
record_at() {
  local before sent stored
  before=$(attachment .diskHistory.packets)
  send --flows $FLOWS --rate "$1" --duration "$2s" >"$WORK/sent"
  sleep 3
  sent=$(jq .packets "$WORK/sent") stored=$(($(attachment .diskHistory.packets) - before))
  say "$1 packets/s for $2 s: sent $sent, stored $stored; in all lost $(attachment '"\(.counters.droppedRing) in the ring, \(.counters.droppedNic) before it, \(.diskHistory.lost) by the history"')"
  [ "$stored" = "$sent" ] && [ $((sent * 100)) -ge $(($1 * $2 * 98)) ]
}

# The last lossless one of rates that are a quarter apart.
highest_rate() {
  local rate=100000 passed=0
  while record_at $rate $STEP_SECONDS; do passed=$rate rate=$((rate * 5 / 4)); done
  echo $passed
}

# time_cold COMMAND...: for a command that writes found.pcap, with none of the rings in the page cache. Prints the packets
# that it found, its seconds, its seconds of CPU, and the MB that it read.
time_cold() {
  rm -f "$WORK/found.pcap"
  find "$WORK" -type f -size +1M -exec sync {} \; -exec dd if={} iflag=nocache count=0 status=none \;
  /usr/bin/time -o "$WORK/time" -f '%e %U %S %I' "$@" >>"$WORK/log" 2>&1 || die "$1 failed: $(tail -n 3 "$WORK/log")"
  awk -v packets="$(capinfos -TMcr "$WORK/found.pcap" | cut -f2)" '{ print packets, $1, $2 + $3, $4 * 512 / 1e6 }' "$WORK/time"
}

# print_row WHAT TOOL FILE: the medians of the lines that time_cold wrote into a file, and the range of the times.
print_row() {
  local column medians=() times
  for column in 1 2 3 4; do
    medians+=("$(cut -d' ' -f$column "$3" | sort -g | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }')")
  done
  times=$(cut -d' ' -f2 "$3" | sort -g | awk 'NR == 1 { least = $1 } END { if (NR > 1) printf " (%.2f to %.2f)", least, $1 }')
  printf '| %s | %s | %d | %.2f s%s | %.2f s | %.0f MB |\n' "$1" "$2" "${medians[0]}" "${medians[1]}" "$times" "${medians[2]}" "${medians[3]}"
}
print_table_head() { printf '\n| what | ring | packets | time | CPU | read |\n|---|---|---|---|---|---|\n'; }

# measure WHAT TOOL COMMAND...: one row, of one run.
measure() {
  time_cold "${@:3}" >"$WORK/run"
  print_row "$1" "$2" "$WORK/run"
}

# compare WHAT FILTER FROM UNTIL: of a peer's ring only the files that were written in that time are read, by tcpdump.
compare() {
  local peer files
  measure "$1" Trawl "$CAPTURED" history export --dir "$WORK/history" --from "$(date -Iseconds -d "@$3")" --to "$(date -Iseconds -d "@$4")" -f "$2" -o "$WORK/found.pcap"
  for peer in "${PEERS[@]}"; do
    files=$WORK/$peer.files
    find "$WORK/$peer" -type f -printf '%T@ %p\n' | sort -n | awk -v from="$3" -v until="$4" '$1 >= from && last < until { print $2 } { last = $1 }' >"$files"
    measure "$1" "$peer" tcpdump -Z root -V "$files" -w "$WORK/found.pcap" "$2"
  done
}

# send_needle SECONDS: a short flow, so long from now.
send_needle() { sleep "$1"; send --sender packet --qdisc --stream 1 --match 1/1 --count 1000 --rate 1000 >/dev/null; }

sustained() {
  local ring_mib=$((FREE_MIB * 3 / 4)) reach
  start_captured $ring_mib --exclusive
  [ -n "$HISTORY_RATE" ] || HISTORY_RATE=$(highest_rate)
  stop_children
  start_captured $ring_mib --exclusive
  record_at "$HISTORY_RATE" "$HISTORY_SECONDS" || say "packets were lost, or the generator fell below the rate"
  reach=$(attachment '.diskHistory.recorded | (.untilNs - .fromNs) / 1e9 | floor')
  echo "Mirror ($(attachment .mode)), $HISTORY_RATE packets/s of $HISTORY_SIZE bytes for $HISTORY_SECONDS s: $(jq .packets "$WORK/sent") sent," \
    "$(attachment '.diskHistory | "\(.packets) stored, \(.lost) lost by the history; \(.bytes / 1048576 | floor) of \(.budgetBytes / 1048576) MiB, index \(.indexBytes / 1024 | floor) KiB"')," \
    "reaches $reach s back; captured used $(cpu_of "$DAEMON") s of CPU."
  stop_children
}

beside_peers() {
  local ring_mib=$((FREE_MIB / 4)) rate began needle tcpdump dumpcap
  # As much as three rings keep for the whole time. dumpcap needs 32 bytes for each packet.
  rate=$(((ring_mib << 20) * 9 / 10 / (HISTORY_SIZE + 32) / HISTORY_SECONDS))
  [ "$rate" -le $((HISTORY_RATE / 4)) ] || rate=$((HISTORY_RATE / 4))
  mkdir "$WORK"/{tcpdump,dumpcap}
  start_captured $ring_mib
  start tcpdump -i near0 -Z root -B 262144 -C 268 -W $((ring_mib / 256 + 1)) -w "$WORK/tcpdump/ring"; tcpdump=$!
  start dumpcap -q -i near0 -B 256 -b filesize:268000 -b files:$((ring_mib / 256 + 1)) -w "$WORK/dumpcap/ring"; dumpcap=$!
  sleep 3
  began=$(date +%s) needle=$((HISTORY_SECONDS / 10))
  send_needle $needle &
  send --sender packet --qdisc --flows $FLOWS --rate $rate --duration "${HISTORY_SECONDS}s" >"$WORK/sent"
  sleep 3
  echo
  echo "Node interface, $rate packets/s for $HISTORY_SECONDS s into three rings of $ring_mib MiB at once: $(jq .packets "$WORK/sent") sent and a flow of 1000," \
    "$(attachment '"\(.diskHistory.packets) stored, \(.diskHistory.lost) lost by the history, \(.counters.droppedRing) in the ring"'). CPU for writing: Trawl $(cpu_of "$DAEMON") s, tcpdump $(cpu_of $tcpdump) s, dumpcap $(cpu_of $dumpcap) s."
  stop_children
  print_table_head
  PEERS=(tcpdump dumpcap)
  compare "a short flow, time unknown" 'udp port 9999' "$began" $((began + HISTORY_SECONDS + 2))
  compare "the same, minute known" 'udp port 9999' $((began + needle - 30)) $((began + needle + 30))
  compare "a flow that lasts all the time" 'udp port 20007' "$began" $((began + HISTORY_SECONDS + 2))
  compare "no index for the filter, one minute" 'udp[2:2] = 9999' $((began + needle - 30)) $((began + needle + 30))
}

# prepare_link BINARIES: the programs, which are built if no directory has them, a directory, and a veth pair in a namespace.
prepare_link() {
  local binaries=$1
  install_packages bench
  if [ -z "$binaries" ]; then
    cargo build --release -p trawl-captured -p trawl-traffic --bins --locked
    binaries=$(target_directory)/release
  fi
  CAPTURED=$binaries/trawl-captured TRAFFIC=$binaries/trawl-traffic
  WORK=$(mktemp -d -p "$HISTORY_PARENT") NAMESPACE=trawl-bench-$$ CHILDREN=()
  export XDG_STATE_HOME=$WORK/state
  trap 'stop_children; ip netns del $NAMESPACE; rm -rf "$WORK"' EXIT
  trap 'exit 130' INT TERM
  FREE_MIB=$(df --output=avail -m "$WORK" | tail -n 1)
  ip netns add "$NAMESPACE"
  inside sh -ec 'echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6; ip link add near0 type veth peer name far0; ip link set near0 up; ip link set far0 up'
  say "load $(cut -d' ' -f1 /proc/loadavg), $FREE_MIB MiB free in $HISTORY_PARENT"
}

# read_history_options BENCHMARK OPTION...
read_history_options() {
  local benchmark=$1
  shift
  while [ $# -gt 0 ]; do
    case $1 in
      --seconds) HISTORY_SECONDS=$2 ;;
      --sizes) HISTORY_SIZE=$2 ;;
      --rate) HISTORY_RATE=$2 ;;
      --directory) HISTORY_PARENT=$2 ;;
      --rounds) [ "$benchmark" = find ] || usage_error "$1 is not for $benchmark"; SEARCH_ROUNDS=$2 ;;
      *) usage_error "$1 is not for $benchmark" ;;
    esac
    shift 2
  done
}

bench_history() {
  read_history_options history "$@"
  prepare_link ''
  sustained
  beside_peers
}

# search_in_turns WHAT FILTER FROM UNTIL: a row for each ring.
search_in_turns() {
  local round ring export=(history export --from "$(date -Iseconds -d "@$3")" --to "$(date -Iseconds -d "@$4")" -f "$2" -o "$WORK/found.pcap")
  rm -f "$WORK"/*.runs
  for ((round = 0; round < SEARCH_ROUNDS; round++)); do
    time_cold "$CAPTURED" "${export[@]}" --dir "$WORK/history" >>"$WORK/Trawl.runs"
    time_cold tcpdump -Z root -V "$WORK/tcpdump.files" -w "$WORK/found.pcap" "$2" >>"$WORK/tcpdump.runs"
  done
  for ring in Trawl tcpdump; do print_row "$1" "$ring" "$WORK/$ring.runs"; done
}

# bench_find BINARIES OPTION...
bench_find() {
  local binaries=$1 began until
  shift
  read_history_options find "$@"
  prepare_link "$binaries"
  mkdir "$WORK/tcpdump"
  start tcpdump -i near0 -Z root -B 262144 -C 268 -w "$WORK/tcpdump/ring"
  start_captured $SEARCH_RING_MIB
  sleep 3
  began=$(date +%s)
  send_needle $((SEARCH_SECONDS / 2)) &
  send --sender packet --qdisc --flows $FLOWS --count $((SEARCH_BYTES / HISTORY_SIZE)) --rate $((SEARCH_BYTES / HISTORY_SIZE / SEARCH_SECONDS)) >"$WORK/sent"
  until=$(($(date +%s) + 1))
  sleep 3
  echo "$(jq .packets "$WORK/sent") packets of $HISTORY_SIZE bytes and a flow of 1000 sent, $(attachment .diskHistory.packets) stored; medians of $SEARCH_ROUNDS rounds."
  stop_children
  find "$WORK/tcpdump" -type f | sort -V >"$WORK/tcpdump.files"
  print_table_head
  search_in_turns "no index for the filter" 'udp[2:2] = 9999' "$began" "$until"
  search_in_turns "a flow that lasts all the time" 'udp port 20007' "$began" "$until"
  search_in_turns "a short flow" 'udp port 9999' "$began" "$until"
}
