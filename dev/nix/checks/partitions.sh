# shellcheck shell=bash disable=SC2016 # variables of jq
# The first boot of the image, with the real systemd-repart.

# first_boot GIB: prints the partitions.
first_boot() {
  cp --sparse=always --no-preserve=mode "$disk"/*_1.raw disk
  truncate --size="$1G" disk
  unshare --map-root-user systemd-repart --definitions="$initrdFiles/repart.d" --offline=yes --dry-run=no --empty=refuse --json=short disk
}
holds() { jq -e --arg hash "$(grep -o '[0-9a-f]\{64\}' "$disk"/*.efi)" "$2" partitions >/dev/null || { echo "check failed: $1"; exit 1; }; }

if first_boot $((minDiskGiB - 1)); then echo "a smaller disk than minDiskGiB is enough"; exit 1; fi
first_boot "$minDiskGiB" 2>messages | jq 'sort_by(.offset)' >partitions
if grep -i 'unknown\|ignoring' messages; then exit 1; fi

holds "the order of the partitions" '[.[]["label"]] == ["trawl-esp", "TRAWL-CONF", "hash_1", "store_1", "_empty", "_empty", "trawl-state"]'
holds "both slots have the same size" '[.[2:4][].raw_size] == [.[4:6][].raw_size]'
holds "usrhash names the slot" '.[3].uuid + .[2].uuid | gsub("-"; "") == $hash'
# The size of a block is in the superblock of dm-verity.
block=$(od -An -tu4 -j64 -N4 "$disk"/*.hash.raw)
holds "the hashes of a full store fit" ".[2].raw_size > .[3].raw_size / ($block / 32 - 1)"
mtype -i "disk@@$(jq '.[1].offset' partitions)" ::trawl.example.json | jq -e .name
