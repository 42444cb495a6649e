# shellcheck shell=bash
# Divides areas among machines. Callers have loaded plan.sh.

# shard_areas SHARD COUNT AREA...: prints the areas of one of COUNT shards, whose budgets are about equal. SHARD counts from 1.
shard_areas() {
  local area
  for area in "${@:3}"; do echo "$(whole_budget "$area") $area"; done | LC_ALL=C sort -k 1,1nr -k 2 |
    awk -v shard="$1" -v count="$2" '{
      shortest = 1
      for (n = 2; n <= count; n++) if (seconds[n] < seconds[shortest]) shortest = n
      seconds[shortest] += $1
      if (shortest == shard) print $2
    }'
}
