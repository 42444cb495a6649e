#!/usr/bin/env bash
# Runs deploy/systemd/archive-key with the real systemd-creds, on swtpm and without a TPM. All files are temporary.
#   usage: dev/tests/archive-key.sh
set -euo pipefail
PROGRAM=dev/tests/archive-key.sh
for lib in lib/common lib/process tests/checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/../$lib.sh"
done
need_root
S=$(mktemp -d)
trap 'stop_process tpm; rm -rf "$S"' EXIT
CREDENTIAL=$S/etc/trawl.archive-key KEY=$S/run/archive.key
export TRAWL_KEY_CREDENTIAL=$CREDENTIAL TRAWL_KEY_FILE=$KEY TRAWL_KEY_OWNER=nobody SYSTEMD_CREDENTIAL_SECRET=$S/host-key
export SYSTEMD_TPM2_DEVICE=swtpm:path=$S/socket TPM2TOOLS_TCTI=swtpm:path=$S/socket

# shellcheck disable=SC2120 # the checks pass arguments
archive_key() { "$DEV_DIR/../deploy/systemd/archive-key" "$@" 2>&1; }
has_backed_up_key() { archive_key && cmp "$KEY" "$S/backup"; }

reboot_without_tpm() {
  stop_process tpm
  rm -rf "$S"/{run,socket,socket.ctrl}
}

reboot_with_tpm() {
  reboot_without_tpm
  start_tpm
}

start_tpm() {
  mkdir -p "$S/tpm-state"
  spawn tpm swtpm socket --tpm2 --tpmstate "dir=$S/tpm-state" --flags not-need-init,startup-clear \
    --server "type=unixio,path=$S/socket" --ctrl "type=unixio,path=$S/socket.ctrl"
  wait_for 30 swtpm tpm tpm2_getrandom --hex 1
}

extend_all_pcrs() {
  local pcr
  for pcr in {0..16} 23; do tpm2_pcrextend "$pcr:sha256=$(sha256sum <<<"$pcr" | cut -c1-64)"; done
}

test_tpm() {
  reboot_with_tpm
  check "a machine with a TPM uses it" 'encrypted with the TPM' archive_key
  equal "only the daemon's user reads the key" "$(stat -c '%U %a %s' "$KEY")" 'nobody 400 32'
  equal "the credential is private, and the only file on disk" "$(find "$S/etc" -type f -printf '%f %m')" 'trawl.archive-key 600'
  cp "$KEY" "$S/backup"
  cp "$CREDENTIAL" "$S/first"
  reboot_with_tpm
  extend_all_pcrs
  succeeds "the key outlives a reboot and changed PCRs" has_backed_up_key
  reboot_without_tpm
  refuses "a copy of the disk does not give the key" 'cannot decrypt' archive_key
}

test_cleared_tpm() {
  reboot_with_tpm
  tpm2_clear
  refuses "a cleared TPM is an error that names the remedy" 'cannot decrypt .* BACKUP' archive_key
  empty "it leaves no key" find "$S/run" -type f -size +0
  refuses "a backup replaces no credential" 'first move it' archive_key "$S/backup"
  succeeds "the credential is unchanged" cmp "$CREDENTIAL" "$S/first"
  rm "$CREDENTIAL"
  refuses "a file of another size is no backup" 'not a key of 32 bytes' archive_key "$S/first"
  check "the backup is encrypted anew" 'encrypted with the TPM' archive_key "$S/backup"
  reboot_with_tpm
  succeeds "the restored key outlives a reboot" has_backed_up_key
  rm "$CREDENTIAL"
  # Without the kernel's resource manager, only a restart frees the sessions of earlier commands.
  stop_process tpm
  start_tpm
  succeeds "a deleted credential is made again from the key in memory" has_backed_up_key
}

test_host_key() {
  reboot_without_tpm
  rm "$CREDENTIAL"
  check "a machine without a TPM uses the host key" 'encrypted with the host key' archive_key
  equal "its key is a new one" "$(cmp -s "$KEY" "$S/backup" || echo differs)" differs
  cp "$KEY" "$S/backup"
  reboot_with_tpm
  succeeds "the key outlives a reboot with a new TPM" has_backed_up_key
}

test_replaced_key() {
  reboot_without_tpm
  mv "$CREDENTIAL" "$CREDENTIAL.replaced"
  cp "$S/first" "$CREDENTIAL.replaced.~1~"
  mv "$S/backup" "$S/replaced"
  head -c 32 /dev/urandom >"$S/backup"
  succeeds "a backup is restored beside a credential that cannot be decrypted" archive_key "$S/backup"
  reboot_without_tpm
  succeeds "it is the key after a reboot" has_backed_up_key
  equal "the daemon also gets the replaced key" "$(cat "$S"/run/replaced-* | base64)" "$(base64 "$S/replaced")"
  equal "only its user reads that" "$(stat -c '%U %a' "$S"/run/replaced-*)" 'nobody 400'
}

test_tpm
test_cleared_tpm
test_host_key
test_replaced_key
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
