# shellcheck shell=bash
# The sensor's log reader beside Fluent Bit: each tails the same file in memory, parses it, and writes JSON lines to a pipe.

TAIL_LINES=400000 TAIL_ROUNDS=5

# cpu_seconds COMMAND...: of one run on one core, which must print every line.
cpu_seconds() {
  local TIMEFORMAT='%U %S' lines
  rm -rf "$WORK/logs" "$WORK/state"; cp -r "$WORK/input" "$WORK/logs"
  lines=$({ time taskset -c 0 "$@" 2>"$WORK/errors"; } 2>"$WORK/time" | wc -l)
  [ "$lines" = $TAIL_LINES ] || die "$1 printed $lines of $TAIL_LINES lines: $(tail -n 3 "$WORK/errors")"
  awk '{ print $1 + $2 }' "$WORK/time"
}

median() { printf '%s\n' "$@" | sort -g | sed -n "$((($# + 1) / 2))p"; }

# tail_row PROGRAM ANALYZER FILE: repeats the recorded lines of standard input, each time with another port.
tail_row() {
  local ours=() theirs=() round
  rm -rf "$WORK/input"; mkdir "$WORK/input"
  awk -v lines=$TAIL_LINES '{ all[NR] = $0 } END {
    for (n = 0; n < lines; n++) {
      line = all[n % NR + 1]
      if (match(line, /(src_port|orig_p)":/)) {
        rest = substr(line, RSTART + RLENGTH); sub(/^[0-9]+/, "", rest)
        line = substr(line, 1, RSTART + RLENGTH - 1) (1024 + n % 60000) rest
      }
      print line
    } }' >"$WORK/input/$3"
  for ((round = 0; round < TAIL_ROUNDS; round++)); do
    ours+=("$(cpu_seconds "$1" "$2" "$WORK/logs" "$WORK/state")")
    ! type -P fluent-bit >/dev/null || theirs+=("$(cpu_seconds fluent-bit -q -f 0.1 -R "$WORK/parsers.conf" -i tail -p path="$WORK/logs/$3" \
      -p read_from_head=on -p exit_on_eof=on -p parser=json -p buffer_chunk_size=1M -p buffer_max_size=1M -o stdout -p format=json_lines)")
  done
  awk -v name="$3" -v lines=$TAIL_LINES -v bytes="$(stat -c %s "$WORK/input/$3")" -v ours="$(median "${ours[@]}")" -v theirs="$(median "${theirs[@]:-0}")" '
    function speed(seconds) { return seconds ? sprintf("%d klines/s, %d MB/s", lines / seconds / 1e3, bytes / seconds / 1e6) : "not measured" }
    BEGIN { printf "| %s | %s | %s | %s |\n", name, speed(ours), speed(theirs), theirs ? sprintf("%.2f", theirs / ours) : "-" }'
}

bench_tail() {
  local program data=crates/formats/events/tests/data log
  type -P fluent-bit >/dev/null || say "fluent-bit is not in PATH, and Debian has no package of it: measuring the sensor alone"
  cargo build --release -p trawl-sensor --example tail --locked
  program=$(target_directory)/release/examples/tail
  WORK=$(mktemp -d -p /dev/shm); trap 'rm -rf "$WORK"' EXIT
  printf '[PARSER]\n    name json\n    format json\n' >"$WORK/parsers.conf"
  printf '| log | sensor, per core | Fluent Bit | ratio |\n|---|---|---|---|\n'
  sed -n '1,5p; 7,9p' $data/eve/eve.json | tail_row "$program" Suricata eve.json
  for log in conn dns http; do tail_row "$program" Zeek $log.log <$data/zeek/json-epoch/$log.log; done
}
