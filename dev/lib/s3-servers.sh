# shellcheck shell=bash
# How each S3 server is started, and how it gets its users and their rights. SERVER_start needs the certificate S3_CERTIFICATE.
# All but versitygw come from conda-forge, listen on the loopback interface only, and send no telemetry.

SEAWEEDFS_VERSION=4.18 MINIO_VERSION=2025.01.20.14.49.07 MC_VERSION=2025.08.13.08.35.41 GARAGE_VERSION=2.2.0

# need_s3_server SERVER: puts its programs into PATH.
need_s3_server() {
  local directory
  if [ "$1" = versitygw ]; then
    require_go
    need_tools versitygw
    PATH=${TOOL[versitygw]%/*}:$PATH
    return
  fi
  has_micromamba || die "$1 comes from conda-forge: install micromamba"
  case $1 in
    seaweedfs) directory=$(prebuilt seaweedfs=$SEAWEEDFS_VERSION) ;;
    minio) directory=$(prebuilt minio-server=$MINIO_VERSION minio-client=$MC_VERSION) ;;
    garage) directory=$(prebuilt garage=$GARAGE_VERSION) ;;
  esac || die "installing $1 failed; micromamba's message is above"
  # First, because Midnight Commander is also called mc.
  PATH=$directory:$PATH
}

# s3_inner_port 0..9: for the parts of a server that talk to each other.
s3_inner_port() { echo $((S3_PORT + 1000 + $1)); }

# s3_put_bucket_policies [DIRECTORY/]: versitygw and SeaweedFS hold their users apart by the policies of the buckets.
s3_put_bucket_policies() {
  local file=$S3_DIR/request
  s3_policy "${1:-}captures" "$S3_BUCKET" >"$file"
  s3_expect 204 root PUT "/$S3_BUCKET?policy=" "$file"
  s3_policy "${1:-}ledger" "$S3_LEDGER_BUCKET" >"$file"
  s3_expect 204 root PUT "/$S3_LEDGER_BUCKET?policy=" "$file"
}

versitygw_start() {
  mkdir -p "$S3_DIR"/{iam,versions}
  ROOT_ACCESS_KEY_ID=$(s3_key_id root) ROOT_SECRET_ACCESS_KEY=$(s3_secret root) \
    spawn s3 "${TOOL[versitygw]}" --port "$S3_LISTEN" --region "$S3_REGION" --cert "$S3_CERTIFICATE.crt" --key "$S3_CERTIFICATE.key" \
    --iam-dir "$S3_DIR/iam" --iam-cache-ttl 2 --quiet --health /health posix --versioning-dir "$S3_DIR/versions" "$S3_DIR/data"
}

versitygw_set_up() {
  local user role file=$S3_DIR/request
  for user in "${S3_USERS[@]:1}"; do
    role=user
    [ "$user" != admin ] || role='admin'
    ! s3_curl root PATCH /list-users /dev/null 2>/dev/null | grep -q "$(s3_key_id "$user")" || continue
    printf '<Account><Access>%s</Access><Secret>%s</Secret><Role>%s</Role></Account>' "$(s3_key_id "$user")" "$(s3_secret "$user")" "$role" >"$file"
    s3_expect 201 root PATCH /create-user "$file"
  done
  s3_make_buckets
  s3_put_bucket_policies
}

seaweedfs_start() {
  local user part port=0 ports=()
  for user in "${S3_USERS[@]}"; do
    jq -n --rawfile id "$S3_DIR/credentials/$user/access-key-id" --rawfile secret "$S3_DIR/credentials/$user/secret-access-key" --arg user "$user" \
      '{name: $id, credentials: [{accessKey: $id, secretKey: $secret}], actions: [select($user | IN("root", "admin")) | "Admin"]}'
  done | jq -s '{identities: .}' >"$S3_DIR/identities.json"
  for part in master.port master.port.grpc volume.port volume.port.grpc filer.port filer.port.grpc s3.port.grpc; do
    ports+=("-$part=$(s3_inner_port $port)")
    port=$((port + 1))
  done
  spawn s3 weed -logtostderr server -ip=127.0.0.1 -ip.bind=127.0.0.1 -dir="$S3_DIR/data" "${ports[@]}" -master.telemetry=false -master.peers=none \
    -master.volumeSizeLimitMB=1024 -volume.max=1000 -volume.minFreeSpace=100MiB -volume.preStopSeconds=0 \
    -filer.localSocket="$S3_DIR/filer.sock" -s3 -s3.localSocket="$S3_DIR/s3.sock" -s3.port="${S3_LISTEN#*:}" -s3.port.iceberg=0 \
    -s3.config="$S3_DIR/identities.json" -s3.cert.file="$S3_CERTIFICATE.crt" -s3.key.file="$S3_CERTIFICATE.key"
}

seaweedfs_set_up() {
  s3_make_buckets
  s3_put_bucket_policies seaweedfs/
}

minio_start() {
  mkdir -p "$S3_DIR/certificates"
  cp "$S3_CERTIFICATE.crt" "$S3_DIR/certificates/public.crt"
  cp "$S3_CERTIFICATE.key" "$S3_DIR/certificates/private.key"
  MINIO_ROOT_USER=$(s3_key_id root) MINIO_ROOT_PASSWORD=$(s3_secret root) MINIO_SITE_REGION=$S3_REGION \
    MINIO_UPDATE=off MINIO_BROWSER=off MINIO_CALLHOME_ENABLE=off \
    spawn s3 minio server --quiet --address "$S3_LISTEN" --certs-dir "$S3_DIR/certificates" "$S3_DIR/data"
}

# minio_client: makes mc know the server as 'store'.
minio_client() {
  export MC_CONFIG_DIR=$S3_DIR/mc SSL_CERT_FILE=$PKI/ca.crt MC_HOST_store
  MC_HOST_store=https://$(s3_key_id root):$(s3_secret root)@${S3_ENDPOINT#https://}
}

# MinIO applies the policy of a bucket to anonymous callers only, so each user gets a policy of its own.
minio_set_up() (
  local user policy bucket
  minio_client
  s3_make_buckets
  for user in "${S3_USERS[@]:1}"; do
    printf '%s\n%s\n' "$(s3_key_id "$user")" "$(s3_secret "$user")" | mc admin user add store
    policy=consoleAdmin
    if [ "$user" != admin ]; then
      policy=$user bucket=$S3_BUCKET
      [[ $user != ledger && $user != auditor ]] || bucket=$S3_LEDGER_BUCKET
      s3_policy "identities/$user" "$bucket" >"$S3_DIR/request"
      mc admin policy create store "$policy" "$S3_DIR/request"
    fi
    mc admin policy attach store "$policy" --user "$(s3_key_id "$user")"
  done >/dev/null
)

garage_start() {
  cat >"$S3_DIR/garage.toml" <<TOML
metadata_dir = "$S3_DIR/metadata"
data_dir = "$S3_DIR/data"
db_engine = "sqlite"
replication_factor = 1
rpc_bind_addr = "127.0.0.1:$(s3_inner_port 0)"
rpc_public_addr = "127.0.0.1:$(s3_inner_port 0)"
rpc_secret = "$(s3_secret root)"
[s3_api]
api_bind_addr = "$S3_LISTEN"
s3_region = "$S3_REGION"
TOML
  spawn s3 garage --config "$S3_DIR/garage.toml" server
}

# Garage has no policies: a key may read, write or own a bucket.
garage_set_up() {
  local user bucket
  local -x GARAGE_CONFIG_FILE=$S3_DIR/garage.toml RUST_LOG=error
  ! garage bucket info "$S3_LEDGER_BUCKET" >/dev/null 2>&1 || return 0
  {
    garage layout assign --zone dev --capacity 1G "$(garage node id --quiet | cut -d@ -f1)"
    garage layout apply --version 1
    for bucket in "$S3_BUCKET" "$S3_LEDGER_BUCKET"; do garage bucket create "$bucket"; done
    for user in "${S3_USERS[@]}"; do
      garage key import --yes -n "$user" "$(s3_key_id "$user")" "$(s3_secret "$user")"
      for bucket in "$S3_BUCKET" "$S3_LEDGER_BUCKET"; do garage bucket allow --read --write --owner --key "$user" "$bucket"; done
    done
  } >/dev/null
}
