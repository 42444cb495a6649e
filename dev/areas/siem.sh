# shellcheck shell=bash
about="the samples for a SIEM, through rsyslog into OpenSearch; needs micromamba and Node.js"
tiers='due:120'
budget=50
needs='root node'
packages='@base rsyslog rsyslog-elasticsearch'
inputs='deploy/logging crates/testing/fixtures/stored/*/observations.jsonl docs/observation.schema.json dev/tests/siem*'

area_siem() { run_step siem "$DEV_DIR/tests/siem.sh"; }
