# shellcheck shell=bash
# What a port of a real switch carries besides conversations: the switch's own protocols, and a printer with a bad NIC.

SWITCH_MAC=02:00:00:00:fe:01 PRINTER_MAC=02:00:00:00:fe:40
NOISE_FILTER="ether src $SWITCH_MAC or ether src $PRINTER_MAC"
# Every frame is sent at least once in this many seconds.
NOISE_ROUND=10
# NAME|SECONDS BETWEEN TWO|FRAME. The damaged frames are ICMP echo requests from 192.0.2.40 to 192.0.2.255.
NOISE=(
  "STP|2|01:80:c2:00:00:00 $SWITCH_MAC 0027 424203 0000 02 02 3c 8000 $SWITCH_MAC 00000000 8000 $SWITCH_MAC 8001 0000 1400 0200 0f00 00"
  "LLDP|10|01:80:c2:00:00:0e $SWITCH_MAC 88cc 0207 04 $SWITCH_MAC 0407 05 657468657231 0602 0078 0a06 737769746368 0000"
  "IPv6 neighbour solicitation|5|33:33:ff:00:00:01 $PRINTER_MAC 86dd 60000000 0020 3a ff fe800000000000000000000000000040
    ff0200000000000000000001ff000001 8700 7c1a 00000000 fe800000000000000000000000000001 0101 $PRINTER_MAC"
  "truncated IPv4 packet|10|ff:ff:ff:ff:ff:ff $PRINTER_MAC 0800 4500 03e8 0001 0000 4001 f1ec c0000228 c00002ff 0800 f7ff 00000000"
  "IPv4 header length of 16|10|ff:ff:ff:ff:ff:ff $PRINTER_MAC 0800 4400 001c 0002 0000 4001 f6b7 c0000228 c00002ff 0800 f7ff 00000000"
  "wrong IPv4 checksum|10|ff:ff:ff:ff:ff:ff $PRINTER_MAC 0800 4500 001c 0003 0000 4001 0bad c0000228 c00002ff 0800 f7ff 00000000"
)

# noise_frame ENTRY: prints its frame in hexadecimal digits, padded to the 60 bytes that Ethernet asks for.
noise_frame() {
  local hex=${1##*|}
  printf -v hex '%-120s' "${hex//[^0-9a-f]/}"
  echo "${hex// /0}"
}

# send_noise INTERFACE [SECOND]: sends the frames that are due in this second. In second 0, all are.
send_noise() {
  local entry period hex
  for entry in "${NOISE[@]}"; do
    IFS='|' read -r _ period _ <<<"$entry"
    [ $((${2:-0} % period)) = 0 ] || continue
    hex=$(noise_frame "$entry")
    # socat makes a frame of each write, and the printf of bash would end a write at every byte 0x0a.
    basenc --base16 --decode <<<"${hex^^}" | socat -u - "INTERFACE:$1" || return
  done
}

# keep_sending_noise INTERFACE: until it is terminated. A frame that a full queue refuses is lost, as on a switch.
keep_sending_noise() {
  local second
  trap 'kill $!; exit' TERM
  for ((second = 0; ; second++)); do
    sleep 1 &
    send_noise "$1" "$second"
    wait
  done
}

# holds_noise CAPTURE: fails unless it has every frame of the noise, byte for byte. Callers have loaded conversation.sh.
holds_noise() {
  local captured entry count
  captured=$(frames - "$NOISE_FILTER" <"$1")
  for entry in "${NOISE[@]}"; do
    count=$(grep -cxF "$(noise_frame "$entry")" <<<"$captured") || { say "the capture has no ${entry%%|*}"; return 1; }
    printf '  %3d × %s\n' "$count" "${entry%%|*}"
  done
}
