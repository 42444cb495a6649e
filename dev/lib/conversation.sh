# shellcheck shell=bash
# Proves what a capture file holds, against what the sender's own interface saw.

# frames FILE FILTER...: one line of text per frame: its first line's decoding and all its bytes, without time.
frames() {
  local file=$1; shift
  tcpdump -r "$file" -nn -t -S -xx "$@" 2>/dev/null | awk '/^\t0x/ { sub(/^\t0x[0-9a-f]+: */, ""); gsub(/ /, ""); hex = hex $0; next }
    { if (hex != "") print hex; hex = "" } END { if (hex != "") print hex }'
}
count_frames() { frames "$@" | wc -l; }

# same_conversation REFERENCE CAPTURE FILTER ADDRESS: fails with the reason unless the capture holds the frames of the
# reference that match FILTER and nothing else. Frames of one direction must be in the same order; between the
# directions the order depends on where one stands: the sender acknowledges a frame after the switch has seen the next.
same_conversation() {
  local reference=$1 capture=$2 filter=$3 address=$4 direction all foreign
  all=$(count_frames "$capture") && foreign=$(count_frames "$capture" not \( "$filter" \)) ||
    { say "tcpdump cannot read $capture with the filter '$filter'"; return 1; }
  [ "$all" != 0 ] || { say "the capture holds no packet"; return 1; }
  [ "$foreign" = 0 ] || { say "the capture holds $foreign packets that do not match '$filter'"; return 1; }
  for direction in src dst; do
    if ! diff <(frames "$reference" "($filter) and $direction host $address") \
      <(frames "$capture" "$direction host $address") >"$S/difference"; then
      say "the packets with $direction host $address differ: $(count_frames "$reference" "($filter) and $direction host $address") at the sender, $(count_frames "$capture" "$direction host $address") in the capture"
      say "first difference: $(sed -n 2p "$S/difference" | cut -c1-160)"
      return 1
    fi
    printf '  %-3s host %s: %5d packets at the sender, %5d in the capture, equal byte for byte and in order\n' "$direction" "$address" \
      "$(count_frames "$reference" "($filter) and $direction host $address")" "$(count_frames "$capture" "$direction host $address")"
  done
}

# tcpdump_counts PROCESS: prints how many packets a running tcpdump has written, and how many the kernel has received for it.
tcpdump_counts() {
  local log=$S/logs/$1.log pid size
  pid=$(pid_of "$1") && size=$(stat -c %s "$log") && kill -USR1 "$pid" || return
  for _ in {1..600}; do
    tail -c +$((size + 1)) "$log" | sed -nE 's/.* ([0-9]+) packets? captured, ([0-9]+) packets? received.*/\1 \2/p' | grep . && return
    sleep 0.05
  done
  return 1
}

# drain_tcpdump PROCESS: waits until tcpdump has written the packets that have arrived so far. It gets them once a second,
# and counts none as dropped that it leaves in the kernel's buffer.
drain_tcpdump() {
  local counts arrived written idle=0
  counts=$(tcpdump_counts "$1") || return
  arrived=${counts#* }
  # The kernel also counts what came before the filter was set, so on a quiet link the two numbers may never meet.
  while ((${counts% *} < arrived && idle < 10)); do
    written=${counts% *}
    sleep 0.25
    counts=$(tcpdump_counts "$1") || return
    idle=$((${counts% *} == written ? idle + 1 : 0))
  done
}

# stop_reference PROCESS: stops a tcpdump, and fails if it has lost packets.
stop_reference() {
  local lost
  ! alive "$1" || drain_tcpdump "$1" || die "the reference may not be whole: $1 does not report its packets"
  stop_process "$1"
  lost=$(sed -n 's/^\([0-9]*\) packets dropped by kernel/\1/p' "$S/logs/$1.log")
  [ "$lost" = 0 ] || die "the reference is not whole: $1 lost ${lost:-an unknown number of} packets"
}

# holds_upload CAPTURE: fails unless it has the whole of office_upload, whose handshake is older than the alert.
holds_upload() {
  stop_reference sender-tcpdump
  tcpdump -r - -w - "$UPLOAD" <"$1" >"$S/upload.pcap" 2>/dev/null
  same_conversation "$S/sender.pcap" "$S/upload.pcap" "$UPLOAD" "$DESK"
  grep -qF 'trawl trigger packet: matched by' "$1" || die "the packet that raised the alert is not marked"
}
