#!/usr/bin/env bash
# images/lock and the choice of the analyzers, with a chosen date, nixpkgs and table. dev/nix-check runs it.
set -euo pipefail
PROGRAM=dev/tests/lock.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/common.sh"
. "$DEV_DIR/tests/checks.sh"

work=$(mktemp -d); trap 'rm -rf "$work"' EXIT
cd "$work"
install -D -t images "$DEV_DIR"/../images/{lock,{analyzer-series,analyzers,software,zeek}.nix}
git init --quiet zeek && echo of-zeek >zeek/name && git -C zeek add name
git -C zeek -c user.name=test -c user.email=test@example.org commit --quiet --message source
git -C zeek tag v9.0.1
cat >images/analyzer-series.json <<JSON
{"date": "2026-11-21", "analyzers": {"Suricata": [{"minimum": "8.0.9", "source": {"hash": "of-suricata"}}],
  "Zeek": [{"minimum": "8.0.11"}, {"minimum": "9.0.1",
    "source": {"url": "file://$work/zeek", "ref": "refs/tags/v9.0.1", "rev": "$(git -C zeek rev-parse HEAD)"}}]}}
JSON
install -D /dev/stdin bin/date <<SH
#!/bin/sh
exec $(type -P date) --date "\$TODAY 12:00Z" "\$@"
SH
install /dev/stdin bin/nix <<'SH'
#!/bin/sh
[ "$1 $2" = '--extra-experimental-features nix-command flakes' ] || { echo 'flakes are disabled' >&2; exit 1; }
shift 2
[ -z "$OFFLINE" ] || { echo 'unable to download' >&2; exit 1; }
[ "$*" != 'flake update' ] || exec cp flake.nix flake.lock
exec nix-instantiate --eval --strict --json images/software.nix \
  --arg nixpkgs "{ lib.trivial.release = \"$RELEASE\"; lastModified = $(TODAY=$LOCKED date +%s) - 43200; }" \
  --arg analyzers "{ suricata.package.version = \"$SURICATA\"; zeek.package = { ${ZEEK:+version = \"$ZEEK\";} }; }"
SH

# lock COMMAND VARIABLE=VALUE...: prints the output and the exit code on one line.
lock() {
  local rc=0
  env PATH="$work/bin:$PATH" TODAY=2026-12-31 LOCKED=2026-12-20 RELEASE=26.11 SURICATA=8.0.10 ZEEK=9.0.1 OFFLINE='' "${@:2}" \
    images/lock "$1" 2>&1 | tr '\n' ' ' || rc=$?
  echo "exit $rc"
}

check "a lock of 30 days passes" 'recent enough.*exit 0' lock check LOCKED=2026-12-01
check "a lock of 31 days is refused" '31 days old.*exit 1' lock check LOCKED=2026-11-30
check "a lock without a date is refused" 'age is unknown.*exit 1' lock check LOCKED=1970-01-01
check "a clock in the past is refused" 'correct the clock.*exit 1' lock check TODAY=2020-01-01
check "a release passes on its last day" 'exit 0' lock check RELEASE=26.05
check "a release of May ends with December" 'ended on 2026-12-31.*exit 1' lock check RELEASE=26.05 TODAY=2027-01-01
check "a release of November ends with June" 'ended on 2027-06-30.*exit 1' lock check TODAY=2027-07-01 LOCKED=2027-06-30
check "an old Suricata is refused" 'Suricata is version 8.0.8.*analyzers.suricata.package.*exit 1' lock check SURICATA=8.0.8
check "Suricata 8.0.9 passes" 'exit 0' lock check SURICATA=8.0.9
check "Zeek without a version is refused" 'Zeek is version unknown.*exit 1' lock check ZEEK=''
while read -r version verdict; do
  case $verdict in
    'is supported') expected='exit 0' ;;
    'is newer') expected="Zeek is version $version, which is newer.*exit 1" ;;
    *) expected="Zeek is version $version.*exit 1" ;;
  esac
  check "Zeek $version is judged as by doctor: $verdict" "$expected" lock check ZEEK="$version"
done < <(tail -n +2 "$DEV_DIR/../crates/trawlctl/client/src/doctor/version-cases.txt")
lacks "a table of 90 days gets no warning" 'lock: warning' lock check TODAY=2027-02-19 LOCKED=2027-02-19
check "an older table does, and passes" 'warning.*up to 2026-11-21.*exit 0' lock check TODAY=2027-02-20 LOCKED=2027-02-20
check "a flake that does not evaluate is refused" 'unable to download exit 1' lock check OFFLINE=1
check "an unknown command prints the usage" 'usage.*exit 2' lock chekc

while read -r today from to; do
  echo "url = \"github:NixOS/nixpkgs/nixos-$from\";" >flake.nix
  rm -f flake.lock
  lock update TODAY="$today" >/dev/null
  check "on $today an update of $from locks $to" "NixOS/nixpkgs/nixos-$to\";" cat flake.lock
done <<'TABLE'
2026-11-30 26.05 26.05
2026-12-01 26.05 26.11
2027-05-31 26.05 26.11
2027-06-01 26.11 27.05
2027-06-01 unstable unstable
2020-01-01 26.05 26.05
TABLE
check "a failed update is reported" 'update failed.*exit 1' lock update OFFLINE=1
check "and leaves flake.nix as it was" nixos-26.05 cat flake.nix

# chosen SURICATA ZEEK: the versions and sources that the flake takes if nixpkgs has these versions.
chosen() {
  HOME=$work XDG_CACHE_HOME=$work nix-instantiate --store "$work/store" --read-write-mode --eval --strict --json --expr "builtins.mapAttrs
    (_: { version, src, ... }: [ version (if src ? rev then builtins.readFile (src + \"/name\") else src) ]) (import ./images/analyzers.nix {
    suricata = { version = \"$1\"; src = \"nixpkgs\"; overrideAttrs = new: new; }; zeek = { version = \"$2\"; src = \"nixpkgs\"; };
    fetchurl = source: source.hash; stdenv.mkDerivation = recipe: recipe; })" | jq -r 'flatten | join(" ")'
}
while read -r suricata zeek expected; do
  equal "the flake takes $expected for $suricata and $zeek" "$(chosen "$suricata" "$zeek")" "$expected"
done <<'TABLE'
8.0.3 7.2.2 8.0.9 of-suricata 9.0.1 of-zeek
8.0.9 8.2.2 8.0.9 nixpkgs 9.0.1 of-zeek
8.0.10 8.0.11 8.0.10 nixpkgs 8.0.11 nixpkgs
9.0.0 9.0.2 9.0.0 nixpkgs 9.0.2 nixpkgs
TABLE
# shellcheck disable=SC2016 # for jq
empty "each source in the real table is of its minimum" jq '.analyzers[] | map(select(.source))
  | select(length != 1 or (.[0] | .minimum as $version | .source | .ref // .url | rtrimstr(".tar.gz") | endswith($version) | not))' "$DEV_DIR/../images/analyzer-series.json"
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
