#!/usr/bin/env bash
# The alerts, checked and unit-tested with promtool of Debian's prometheus package, which is unpacked and not installed.
set -euo pipefail
PROGRAM=dev/tests/rules.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/common.sh"
. "$DEV_DIR/lib/tools.sh"
. "$DEV_DIR/tests/checks.sh"

# promtool: from PATH, or from the package.
find_promtool() {
  local kept=$TOOL_CACHE/promtool
  if type -P promtool; then return; fi
  if [ ! -x "$kept" ]; then
    mkdir -p "$TOOL_CACHE"
    (
      cd "$work"
      apt-get -qq download prometheus >&2 || { apt-get -qq update >&2 && apt-get -qq download prometheus >&2; } ||
        die "cannot download the package prometheus, which has promtool"
      dpkg -x prometheus_*.deb unpacked
    ) || exit
    mv "$work/unpacked/usr/bin/promtool" "$kept"
  fi
  echo "$kept"
}

work=$(mktemp -d); trap 'rm -rf "$work"' EXIT
# apt fetches as a user of its own.
chmod 755 "$work"; ! id _apt >/dev/null 2>&1 || chown _apt "$work"
promtool=$(find_promtool)
rules=$DEV_DIR/../deploy/components/monitoring
# The object around the rules is the operator's, what is in it is Prometheus'.
sed '1,/^spec:/d; s/^  //' "$rules/rules.yaml" >"$work/rules.yml"
cp "$rules/rules.test.yaml" "$work/"
check "promtool accepts the alerts" 'SUCCESS: [1-9][0-9]* rules' "$promtool" check rules "$work/rules.yml"
check "the alerts fire when they should and not otherwise" 'SUCCESS' "$promtool" test rules "$work/rules.test.yaml"
jq -s '{groups: [{name: "panels", rules: [.[].panels[].targets[].expr | gsub("[$]__[a-z_]+"; "5m")]
  | to_entries | map({record: "panel\(.key)", expr: .value})}]}' "$rules"/dashboards/*.json >"$work/panels.yml"
check "promtool accepts the queries of the dashboards" 'SUCCESS: [1-9][0-9]* rules' "$promtool" check rules "$work/panels.yml"
sed 's/> 0.001/> 0.00001/' -i "$work/rules.yml"
refuses "their tests notice a changed threshold" 'alertname: ' "$promtool" test rules "$work/rules.test.yaml"
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
