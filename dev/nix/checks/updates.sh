# shellcheck shell=bash
# The published versions, through the real systemd-sysupdate. Only the places of server, disk and ESP are changed.

cp --sparse=always --no-preserve=mode "$disk"/*_1.raw disk
truncate --size=32G disk
unshare --map-root-user systemd-repart --definitions="$initrdFiles/repart.d" --offline=yes --dry-run=no disk
mkdir -p esp/EFI/Linux transfers /etc/systemd /run /var/tmp
cp "$disk"/*.efi esp/EFI/Linux/
cp "$toplevel/os-release" /etc/
cp "$(jq -er .image.updateKeyring "$toplevel/trawl/appliance.json")" /etc/systemd/import-pubring.pgp
for transfer in "$toplevel"/sysupdate.d/*; do
  sed -e 's|//192.0.2.1/|//127.0.0.1:8000/|; /^PathRelativeTo=esp/d' -e "s|=auto|=$PWD/disk|; s|=/EFI|=$PWD/esp/EFI|" "$transfer" >"transfers/${transfer##*/}"
done
python3 -m http.server --bind 127.0.0.1 2>/dev/null &
trap 'kill $!' EXIT
curl --silent --retry 20 --retry-connrefused --retry-delay 1 127.0.0.1:8000 >/dev/null

update() { ln -sfn "$1" updates; /usr/lib/systemd/systemd-sysupdate --definitions=transfers update; }
# installed VERSION: it is in the second slot, which its kernel image names, and the running version is untouched.
installed() {
  local uuids
  uuids=$(systemd-repart --definitions="$initrdFiles/repart.d" --json=short disk |
    jq -er --arg version "$1" 'sort_by(.offset) | select([.[2:6][]["label"]] == ["hash_1", "store_1", "hash_\($version)", "store_\($version)"]) | .[5].uuid + .[4].uuid')
  grep -F "usrhash=${uuids//-/}" esp/EFI/Linux/*"_$1+2-0.efi"
  ls esp/EFI/Linux/*_1.efi
}

cp -r --no-preserve=mode "$good" forged
sed -i 1d forged/SHA256SUMS
sed -n 1p "$good/SHA256SUMS" >>forged/SHA256SUMS
if update forged; then echo "a list with a wrong signature was accepted"; exit 1; fi
update "$good"
installed 2
update "$broken"
installed 3

# Tests images/publish: it leaves a planted file out of SHA256SUMS, refuses to replace a version, signs an empty list
# when all versions are deleted, and refuses a forged list.
export GNUPGHOME=keys
mkdir -m 0700 keys new
gpg --batch --passphrase '' --quick-generate-key Test ed25519 sign never
touch new/a_1.{efi,hash,store}
bash "$publish" site new
touch site/a_9.efi
bash "$publish" site new
[ "$(cut -c67- site/SHA256SUMS | xargs)" = 'a_1.efi a_1.hash a_1.store' ]
echo other >new/a_1.efi
if bash "$publish" site new; then echo "a version was replaced"; exit 1; fi
rm site/a_1.*
bash "$publish" site
bash "$publish" site
[ ! -s site/SHA256SUMS ]
(cd site && sha256sum a_9.efi >SHA256SUMS)
if bash "$publish" site; then echo "a forged list was signed"; exit 1; fi
