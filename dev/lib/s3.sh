# shellcheck shell=bash
# A real S3 server with versioning, TLS, a bucket of captures and one of audit records with object lock, and one user per
# duty with the shipped policies. s3-servers.sh has what differs between servers.

S3_BUCKET=trawl-artifacts S3_LEDGER_BUCKET=trawl-ledger S3_REGION=us-east-1
S3_USERS=(root admin runner operator gateway ledger auditor)

s3_files() {
  local scheme=https
  S3_DIR=$S/s3
  S3_SERVER=$(cat "$S3_DIR/server" 2>/dev/null) || S3_SERVER=versitygw
  S3_LISTEN=$(cat "$S3_DIR/listen" 2>/dev/null) || S3_LISTEN=
  # Garage has no TLS.
  [ "$S3_SERVER" != garage ] || scheme=http
  S3_ENDPOINT=$scheme://$S3_LISTEN
}

s3_key_id() { cat "$S3_DIR/credentials/$1/access-key-id"; }
s3_secret() { cat "$S3_DIR/credentials/$1/secret-access-key"; }

# s3_default_listen: in a cluster the host's end of the node's link, so that pods and host reach it by one name.
s3_default_listen() {
  if [ "$(cat "$S/kind" 2>/dev/null)" = cluster ]; then echo "$HOST_IP:$S3_PORT"; else echo "127.0.0.1:$S3_PORT"; fi
}

s3_credentials() {
  local user d
  for user in "${S3_USERS[@]}"; do
    d=$S3_DIR/credentials/$user
    [ ! -s "$d/secret-access-key" ] || continue
    (
      umask 077
      mkdir -p "$d"
      # No newline at the end: these files become the content of Secrets as they are.
      printf 'trawl%s%s' "$user" "$(openssl rand -hex 6)" >"$d/access-key-id"
      # Garage takes keys in its own form only.
      [ "$S3_SERVER" != garage ] || printf 'GK%s' "$(openssl rand -hex 12)" >"$d/access-key-id"
      printf %s "$(openssl rand -hex 32)" >"$d/secret-access-key"
    )
  done
}

# s3_curl USER METHOD PATH [BODY-FILE] [CURL-ARGUMENT...]: one signed request. The secret goes in on standard
# input, for an argument list is readable by every user of the machine. Canonical queries need 'key=' in full.
# SeaweedFS delays the first write to a bucket until it has run for more than 10 s.
s3_curl() {
  local user=$1 method=$2 path=$3 body=${4:-/dev/null} d
  shift 3; [ $# = 0 ] || shift
  d=$S3_DIR/credentials/$user
  local upload=()
  [ "$body" = /dev/null ] || upload=(--data-binary "@$body" -H 'Content-Type: application/octet-stream')
  printf 'user = "%s:%s"\n' "$(cat "$d/access-key-id")" "$(cat "$d/secret-access-key")" |
    curl -sS --noproxy '*' -K - --max-time 30 --cacert "$PKI/ca.crt" --aws-sigv4 "aws:amz:$S3_REGION:s3" -X "$method" \
      -H "x-amz-content-sha256: $(sha256sum "$body" | cut -c1-64)" "${upload[@]}" "$@" "$S3_ENDPOINT$path"
}

# s3_expect CODE USER METHOD PATH [BODY-FILE]: fails with the server's own words on any other answer.
s3_expect() {
  local want=$1 answer=$S3_DIR/answer got; shift
  [ "$2" != HEAD ] || set -- "$1" HEAD "$3" "${4:-/dev/null}" --head
  got=$(s3_curl "$1" "$2" "$3" "${4:-/dev/null}" -o "$answer" -w '%{http_code}' "${@:5}") || true
  [ "$got" = "$want" ] || die "S3 $2 $3 as $1 gave ${got:-no answer} instead of $want: $(head -c 300 "$answer" 2>/dev/null)"
}

# s3_policy FILE BUCKET: a policy that an installation is told to use, with our names in it.
s3_policy() {
  local user words=(-e "s/BUCKET/$2/")
  for user in runner operator gateway ledger auditor; do
    words+=(-e "s/${user^^}/$(s3_key_id "$user")/")
  done
  sed "${words[@]}" "$DEV_DIR/../deploy/overlays/s3/policies/$1.json"
}

s3_make_buckets() {
  local file=$S3_DIR/request
  [ "$(s3_curl root HEAD "/$S3_BUCKET" /dev/null --head -o /dev/null -w '%{http_code}')" = 200 ] || s3_expect 200 root PUT "/$S3_BUCKET"
  printf '<VersioningConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Status>Enabled</Status></VersioningConfiguration>' >"$file"
  s3_expect 200 root PUT "/$S3_BUCKET?versioning=" "$file"
  # Object lock is given to a bucket when it is made, and brings versioning with it.
  [ "$(s3_curl root HEAD "/$S3_LEDGER_BUCKET" /dev/null --head -o /dev/null -w '%{http_code}')" = 200 ] ||
    s3_expect 200 root PUT "/$S3_LEDGER_BUCKET" /dev/null -H 'x-amz-bucket-object-lock-enabled: true'
}

# s3_verify: the rights as they are, by real requests; a policy that is not enforced must not pass for one.
s3_verify() {
  local key=/$S3_BUCKET/dev-check-$RANDOM$RANDOM file=$S3_DIR/request
  echo "rights check" >"$file"
  s3_expect 200 runner PUT "$key" "$file"
  s3_expect 403 runner GET "$key"
  s3_expect 403 runner DELETE "$key"
  s3_expect 403 runner GET "/$S3_BUCKET?list-type=2"
  s3_expect 403 gateway PUT "$key" "$file"
  s3_expect 403 gateway DELETE "$key"
  s3_expect 403 operator PUT "$key" "$file"
  s3_expect 200 gateway GET "$key"
  s3_expect 200 operator GET "$key"
  cmp -s "$file" "$S3_DIR/answer" || die "the S3 server gave back other bytes than were stored"
  s3_expect 200 operator HEAD "$key"
  s3_expect 200 operator GET "/$S3_BUCKET?list-type=2"
  # Without this right many servers answer 403, and not 404, for an object that is not there.
  s3_expect 200 gateway GET "/$S3_BUCKET?list-type=2"
  s3_expect 404 gateway HEAD "$key-absent"
  s3_expect 403 runner GET "/$S3_BUCKET?versions="
  # On MinIO the right to list objects includes their versions.
  [ "$S3_SERVER" = minio ] || s3_expect 403 gateway GET "/$S3_BUCKET?versions="
  s3_expect 204 operator DELETE "$key"
  s3_expect 404 operator GET "$key"
  local kept; kept=$(s3_versions "$key")
  # The bytes and the marker that hides them: without versioning the tests of deletion would prove nothing.
  [ "$(wc -w <<<"$kept")" = 2 ] || die "a deleted object should be two versions in a bucket with versioning, not: $kept"
  local version
  for version in $kept; do
    s3_expect 403 runner DELETE "$key?versionId=$version"
    s3_expect 403 gateway DELETE "$key?versionId=$version"
    s3_expect 204 operator DELETE "$key?versionId=$version"
  done
  kept=$(s3_versions "$key")
  [ -z "$kept" ] || die "versions are still there after their deletion as operator: $kept"
}

# s3_verify_ledger: who may do what there, and that a locked record cannot be deleted, not even by its bucket's owner.
s3_verify_ledger() {
  local key=/$S3_LEDGER_BUCKET/dev-check-$RANDOM$RANDOM file=$S3_DIR/request user version until locked=403
  echo "ledger check" >"$file"
  until=$(date -u -d '+1 minute' +%Y-%m-%dT%H:%M:%SZ)
  for user in runner operator gateway auditor; do s3_expect 403 "$user" PUT "$key" "$file"; done
  s3_expect 200 ledger PUT "$key" "$file" -H 'x-amz-object-lock-mode: COMPLIANCE' -H "x-amz-object-lock-retain-until-date: $until"
  for user in runner operator gateway; do s3_expect 403 "$user" GET "$key"; done
  s3_expect 200 auditor GET "$key"
  s3_expect 403 auditor DELETE "$key"
  s3_expect 403 ledger DELETE "$key"
  s3_expect 200 auditor GET "/$S3_LEDGER_BUCKET?prefix=${key##*/}&versions="
  version=$(grep -oE '<VersionId>[^<]+' "$S3_DIR/answer" | cut -d'>' -f2)
  for user in ledger auditor; do s3_expect 403 "$user" DELETE "$key?versionId=$version"; done
  [ "$S3_SERVER" != minio ] || locked=400
  s3_expect $locked root DELETE "$key?versionId=$version"
}

# s3_versions PATH: the identifiers of its versions and delete markers, as the operator sees them.
s3_versions() {
  s3_expect 200 operator GET "/$S3_BUCKET?prefix=${1#"/$S3_BUCKET/"}&versions="
  { grep -oE '<VersionId>[^<]+' "$S3_DIR/answer" || true; } | cut -d'>' -f2
}

s3_start() {
  mkdir -p "$S3_DIR/data"
  pki_ca
  pki_server "s3-${S3_LISTEN%:*}" trawl-dev-s3 "DNS:localhost,IP:127.0.0.1,IP:${S3_LISTEN%:*}"
  S3_CERTIFICATE=$PKI/s3-${S3_LISTEN%:*}
  "${S3_SERVER}_start"
}

s3_healthy() {
  case $S3_SERVER in
    # It knows no key yet.
    garage) curl -s --noproxy '*' --max-time 2 "$S3_ENDPOINT" ;;
    *) s3_curl root GET / /dev/null --fail ;;
  esac
}

s3_stop() {
  [ -d "$S/s3" ] || return 0
  stop_process s3 5
  rm -rf --one-file-system "$S/s3"
}
