#!/usr/bin/env bash
# The samples for a SIEM in deploy/logging: observations go through a real rsyslog into a real OpenSearch, and what it stores
# is compared with Elastic's definition of ECS.
set -euo pipefail
PROGRAM=dev/tests/siem.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/common.sh"
. "$DEV_DIR/lib/packages.sh"
. "$DEV_DIR/lib/prebuilt.sh"
. "$DEV_DIR/tests/checks.sh"

OPENSEARCH_VERSION=3.5.0
ECS_VERSION=9.4.0

install_packages siem
require_node
has_micromamba || die "micromamba is not in PATH; it installs OpenSearch"
programs=$(prebuilt opensearch=$OPENSEARCH_VERSION)
ecs=$TOOL_CACHE/ecs-$ECS_VERSION
[ -e "$ecs/package-lock.json" ] || npm install --prefix "$ecs" --ignore-scripts --no-audit --no-fund "@elastic/ecs@$ECS_VERSION" >&2

cd "$DEV_DIR/.."
work=$(mktemp -d); trap 'jobs -p | xargs -r kill; wait; rm -rf "$work"' EXIT
(cd "$ecs" && node -p 'JSON.stringify(require("@elastic/ecs").EcsFlat)') >"$work/ecs.json"

# OpenSearch does not run as root, and another user cannot read root's cache.
start_opensearch() {
  local home=$work/prefix/libexec/opensearch user=()
  cp -al "${programs%/bin}" "$work/prefix" 2>/dev/null || { rm -rf "$work/prefix"; cp -a "${programs%/bin}" "$work/prefix"; }
  mkdir -p "$work/server/tmp" "$home/plugins"
  cp -r "$home/config" "$work/server/config"
  printf '%s\n' -Xms512m -Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC "-Djava.io.tmpdir=$work/server/tmp" >"$work/options"
  grep -E 'javaagent|add-opens|add-modules' "$home/config/jvm.options" | cat "$work/options" - >"$work/server/config/jvm.options"
  if [ "$(id -u)" = 0 ]; then
    chmod 755 "$work" && chown -R 65534:65534 "$work/server"
    user=(setpriv --reuid=65534 --regid=65534 --clear-groups)
  fi
  env -C "$home" OPENSEARCH_JAVA_HOME="$work/prefix/lib/jvm" OPENSEARCH_PATH_CONF="$work/server/config" OPENSEARCH_TMPDIR="$work/server/tmp" \
    "${user[@]}" bin/opensearch -Epath.data="$work/server/data" -Epath.logs="$work/server/logs" -Enetwork.host=127.0.0.1 -Ehttp.port=0 \
    -Etransport.port=0 -Enode.portsfile=true -Ediscovery.type=single-node -Ecluster.routing.allocation.disk.threshold_enabled=false \
    >"$work/opensearch.log" 2>&1 &
  local process=$!
  started_or_ended() { [ -s "$work/server/logs/http.ports" ] || [ ! -e "/proc/$process" ]; }
  wait_for 300 OpenSearch '' started_or_ended
  [ -s "$work/server/logs/http.ports" ] || die "OpenSearch ended: $(tail -n 20 "$work/opensearch.log")"
  SIEM_URL=http://$(head -n 1 "$work/server/logs/http.ports")
  wait_for 60 "its cluster" '' request '_cluster/health?wait_for_status=yellow'
}
request() { curl -sS --fail-with-body --noproxy '*' "$SIEM_URL/$1" "${@:2}"; }
install_sample() { request "$1" -X PUT -H 'Content-Type: application/yaml' --data-binary "@deploy/logging/$2"; }

start_opensearch
succeeds "the pipeline is accepted" install_sample _ingest/pipeline/trawl-ecs ecs-pipeline.yaml
succeeds "the template is accepted" install_sample _index_template/trawl ecs-template.yaml
[ "$FAILED" = 0 ] || exit 1

jq -c -f dev/tests/siem-examples.jq docs/observation.schema.json >"$work/examples"
# variant ID TYPE FILTER: the example of this type with a change.
variant() { jq -c "select(.observation_type == \"$2\") | .id = \"$1\" | $3" "$work/examples"; }
hostile='{{{trawl.id}}} <b>"\ {"index":{}} 2026-01-01'
{
  cat crates/testing/fixtures/stored/b9d0b08/observations.jsonl "$work/examples"
  variant hostile dns ".details.dns.query = $(jq -n --arg text "$hostile" '$text')"
  variant huge file '.details.file.total_bytes = "SIZE"' | sed 's/"SIZE"/18446744073709551615/'
  variant other-types log '.details.log.fields = {key: {nested: 1}}'
  variant cve signature '.details.signature.metadata = {cve: ["CVE_2021_44228"], mitre_technique_id: ["T1190"], a: ["b"], "a.b": ["c"]}'
  variant icmp6 connection '.flow.protocol = "icmp6" | .details.connection.duration_seconds = 1.5'
  variant tls13 tls '.details.tls = {version: "TLSv13"}'
} >"$work/observations"

pod=$work/log/pods/trawl-system_trawl-tap-1_2 now=$(date -u +%FT%T.%NZ)
mkdir -p "$pod"/{sensor,zeek} "$work/spool/rsyslog"
{
  echo "$now stderr F $(variant own-log dns .)"
  { cat "$work/observations" "$work/observations"; variant last dns .; } | sed "s/^/$now stdout F /"
} >"$pod/sensor/0.log"
echo "$now stdout F $(variant forged dns .)" >"$pod/zeek/0.log"
sed "s|/var/|$work/|" deploy/logging/rsyslog.conf >"$work/rsyslog.conf"
SIEM_URL=$SIEM_URL SIEM_USER=trawl SIEM_PASSWORD=secret no_proxy='*' /usr/sbin/rsyslogd -n -iNONE -f "$work/rsyslog.conf" &

has_last() { request 'trawl-*/_refresh' && request 'trawl-*/_count?q=event.id:last' | grep '"count":1,'; }
wait_for 120 "the last observation" '' has_last
request 'trawl-*/_refresh' >/dev/null
request 'trawl-*/_search?size=10000' | jq '[.hits.hits[]._source]' >"$work/stored"
stored() { jq -c ".[] | select(.event.id == \"$1\") | $2" "$work/stored"; }
found() { request 'trawl-*/_count' -G --data-urlencode "q=$1" | jq .count; }

refused_records() {
  local refused=$work/spool/rsyslog/trawl-refused.json
  [ ! -e "$refused" ] || jq -c '.reply.items[].index.error // empty' "$refused"
}
fields_outside_ecs() {
  request 'trawl-*/_mapping/field/*' | jq -r --slurpfile ecs "$work/ecs.json" '
    .[].mappings[] | select(.full_name | test("^(_|trawl\\.)") | not) | select(.mapping[].type != $ecs[0][.full_name].type) | .full_name'
}
values_outside_ecs() {
  jq -r --slurpfile ecs "$work/ecs.json" '
    ($ecs[0][] | select(.allowed_values)) as $field | .[] | [getpath($field.flat_name | split(".")) // empty] | flatten
    | . - [$field.allowed_values[].name] | .[]' "$work/stored"
}
lost_values() {
  jq -r --slurpfile stored "$work/stored" '
    def values: [.. | scalars | tostring];
    .id as $id | ($stored[0][] | select(.event.id == $id) | values) as $kept | values - $kept | .[]' "$work/examples"
}
unknown_renamed_fields() {
  sed -n 's/.*rename: {field: trawl\.\([^,]*\),.*/\1/p' deploy/logging/ecs-pipeline.yaml | grep -v '\.metadata\.' |
    matching -vxFf <(jq -r 'paths | map(strings) | join(".")' "$work/examples")
}

empty "no record is refused" refused_records
empty "every observation is stored once, and nothing else" \
  diff <(jq -r '.[].event.id' "$work/stored" | sort) <({ jq -r .id "$work/observations"; echo last; } | sort -u)
empty "every field outside trawl is one of ECS, with its type" fields_outside_ecs
empty "every field with a list of allowed values keeps to it" values_outside_ecs
empty "no field of the schema is lost" lost_values
empty "every field that the pipeline renames exists in the schema" unknown_renamed_fields
equal "the version of ECS is the one compared with" "$(stored last .ecs.version)" "\"$ECS_VERSION\""
equal "an alert names its rule, CVE and technique" "$(stored cve '[.event.kind, .message == .rule.name, .vulnerability.id, .threat.technique.id]')" \
  '["alert",true,["CVE-2021-44228"],["T1190"]]'
equal "units and names are those of ECS" "$(stored icmp6 '[.event.duration, .network.transport]')$(stored tls13 .tls.version)" '[1500000000,"ipv6-icmp"]"1.3"'
equal "text stays text" "$(stored hostile .dns.question.name | jq -r .)" "$hostile"
equal "addresses are found by their network" "$(found 'source.ip:"10.0.0.0/16" AND event.id:last')" 1
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
