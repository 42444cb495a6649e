#!/usr/bin/env bash
# Runs the commands of docs/install/stores.md against the server that the variables of 'dev/s3 env' name. For Garage it tests the refusal,
# with an operator on the API server of TRAWL_TEST_KUBECONFIG.
set -euo pipefail
PROGRAM=dev/tests/stores.sh
for lib in lib/common lib/process lib/packages lib/tools lib/prebuilt lib/steps lib/s3 lib/s3-servers tests/checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/../$lib.sh"
done

MANUAL=$DEV_DIR/../docs/install/stores.md POLICIES=$DEV_DIR/../deploy/overlays/s3/policies
PROGRAMS=${TRAWL_PROGRAMS:-$(target_directory)/debug}
S=${S3_CREDENTIALS%/s3/credentials} PKI=$S/pki
s3_files
need_s3_server "$S3_SERVER"
S3_PORT=${S3_LISTEN#*:}
PATH=$PROGRAMS:$PATH
# From here on, S holds only what this test starts.
S=$(mktemp -d)
trap 'stop_process operator; rm -rf "$S"' EXIT
cd "$S"
cp -r "$S3_CREDENTIALS/root" admin
export SSL_CERT_FILE=$S3_CA

# block HEADING: the first block of code below that heading, with our addresses, and buckets that do not exist yet.
block() {
  awk -v heading="### $1" '$0 == heading { below = 1 } below && /^```/ { if (inside++) exit; next } inside' "$MANUAL" |
    sed -e "s|https://s3.example:9000|$S3_ENDPOINT|" -e 's|bucket: trawl-|bucket: manual-|' \
      -e "s|master.example:9333|127.0.0.1:$(s3_inner_port 0).$(s3_inner_port 1)|" | grep .
}
follow() { local commands; commands=$(block "$1") && bash -euo pipefail -c "$commands"; }
check_remarks() { follow Check 2>&1 | matching -v '^ok '; }
apply() { trawlctl store apply --server "$S3_SERVER" --credentials-dir admin "$@"; }

shipped_policies() {
  local user name printed=(--endpoint https://s3.example --captures-bucket zzz-captures --ledger-bucket zzz-ledger)
  policy() { trawlctl store policy "${printed[@]}" "$@" | sed -E 's/zzz-[a-z]+/BUCKET/'; }
  for user in runner operator gateway ledger auditor; do
    printed+=(--user "$user=${user^^}")
    empty "identities/$user.json is what trawlctl prints" diff <(policy $user) "$POLICIES/identities/$user.json"
  done
  for name in captures ledger; do
    empty "$name.json is what trawlctl prints" diff <(policy $name-bucket --server versitygw) "$POLICIES/$name.json"
    empty "seaweedfs/$name.json is what trawlctl prints" diff <(policy $name-bucket --server seaweedfs) "$POLICIES/seaweedfs/$name.json"
  done
}

wrong_usage() {
  check "the plan for MinIO has a policy for each user" 'user or role trawl-auditor' trawlctl store plan --values values.yaml --server minio
  check "the plan for SeaweedFS has a policy for each bucket" 'Policy of the bucket manual-ledger' trawlctl store plan --values values.yaml --server seaweedfs
  check "the example of trawl.yaml names its bucket" ':::trawl-ledger/' trawlctl store policy ledger --config "$POLICIES/../trawl.example.yaml"
  refuses "values are not taken for trawl.yaml" 'has no store.backend.s3' trawlctl store plan --config values.yaml --server aws
  refuses "MinIO gets no bucket policy" anonymous trawlctl store policy ledger-bucket --values values.yaml --server minio
  refuses "a principal on AWS is an ARN" 'ledger=arn:' trawlctl store policy ledger-bucket --values values.yaml
  refuses "a user is no wildcard" 'name of one user' trawlctl store plan --values values.yaml --server aws --user 'runner=*'
  refuses "one bucket does not serve both" 'a bucket each' apply --endpoint "$S3_ENDPOINT" --ledger-bucket trawl-captures
  refuses "a ledger needs object lock" 'bucket has no object lock' apply --endpoint "$S3_ENDPOINT" --captures-bucket manual-other --ledger-bucket manual-captures
}

other_statements_stay() {
  s3_curl root GET '/manual-captures?policy=' /dev/null | jq '.Statement += [.Statement[0] | .Sid = "Theirs"]' >policy.json
  s3_expect 204 root PUT '/manual-captures?policy=' policy.json
  succeeds "apply can be repeated" apply --values values.yaml
  equal "apply keeps the statements of others, and has its own once" \
    "$(s3_curl root GET '/manual-captures?policy=' /dev/null | jq -c '[.Statement[].Sid] | sort')" "$(jq -c '[.Statement[].Sid] | sort' policy.json)"
}

manual() {
  local user
  block 'Name the buckets' >values.yaml
  succeeds "the manual makes the keys" follow 'Make the keys'
  refuses "the check fails before the set-up" '^fail +runner ' follow Check
  succeeds "the manual sets up $1" follow "$1"
  # A server may learn of a new policy a moment later.
  eventually 20 follow Check || true
  succeeds "the check passes" follow Check
  empty "the check has no warning, and skips nothing" check_remarks
  check "the auditor verifies the new ledger" '^0 records in 0 chains, whole' \
    trawlctl audit verify --endpoint "$S3_ENDPOINT" --bucket manual-ledger --credentials-dir credentials/auditor
  mkdir one-key
  for user in runner operator gateway ledger auditor; do cp -r admin one-key/$user; done
  equal "one key for all users is warned of" 4 \
    "$(trawlctl store check --values values.yaml --credentials-dir one-key | grep -c '^warn .* more permissions')"
}

garage_is_refused() {
  local buckets=(--endpoint "$S3_ENDPOINT" --captures-bucket "$S3_BUCKET" --ledger-bucket "$S3_LEDGER_BUCKET") port image
  local reason='replaces existing objects despite If-None-Match: \* and has no object lock'
  refuses "apply refuses Garage" 'the server has no object lock' trawlctl store apply "${buckets[@]}" --server versitygw --credentials-dir admin
  refuses "the check names the reason for captures" '^fail +runner .*replaces existing objects' trawlctl store check "${buckets[@]}" --credentials-dir "$S3_CREDENTIALS"
  refuses "the check names the reasons for the ledger" "^fail +ledger .*$reason" trawlctl store check "${buckets[@]}" --credentials-dir "$S3_CREDENTIALS"
  refuses "audit verify names the reason" 'no versioning' trawlctl audit verify --endpoint "$S3_ENDPOINT" --bucket "$S3_LEDGER_BUCKET" --credentials-dir admin
  image=registry.example/trawl@sha256:$(printf '%064d' 0)
  cat >trawl.yaml <<YAML
apiVersion: config.trawl.cloud/v1
namespace: garage
images: {runner: "$image", reporter: "$image", sensor: "$image"}
store: {profile: local, backend: {directory: {path: "$S"}}}
audit: {s3: {endpoint: "$S3_ENDPOINT", bucket: $S3_LEDGER_BUCKET, region: $S3_REGION, allowHttp: true}}
secrets: {runner: unused}
signing: {publicKeys: [GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo=]}
YAML
  # The cluster has no webhook configuration, for which the operator would wait with a certificate of its own.
  cp "$PKI/s3-127.0.0.1.crt" tls.crt
  cp "$PKI/s3-127.0.0.1.key" tls.key
  port=$(free_port "$(s3_inner_port 1)")
  KUBECONFIG=$TRAWL_TEST_KUBECONFIG spawn operator trawl-operator --config trawl.yaml --ledger-credentials-dir admin --shutdown-delay 0 \
    --health-listen "127.0.0.1:$port" --webhook-tls-dir . --webhook-listen 127.0.0.1:0 --audit-listen 127.0.0.1:0
  reports_reason() { curl -s "http://127.0.0.1:$port/readyz" | grep -E "audit ledger.*$reason"; }
  succeeds "the operator reports the ledger as not ready, with the reasons" wait_for 60 "the reason" operator reports_reason
  check "its metric says that no lock is proved" '^trawl_audit_lock_proved 0' curl -s "http://127.0.0.1:$port/metrics"
}

case $S3_SERVER in
  versitygw) manual versitygw; other_statements_stay; shipped_policies; wrong_usage ;;
  seaweedfs) manual SeaweedFS; other_statements_stay ;;
  minio) minio_client; manual MinIO ;;
  garage) garage_is_refused ;;
esac
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
