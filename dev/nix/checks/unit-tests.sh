# shellcheck shell=bash
# Each line of /tests/list has a program of /tests, and the directory of its crate.
set -euo pipefail

# Without build users, a build owns the directories that Nix makes for the mounts. /var/tmp may be one of them.
read -r _ directory </tests/list
directory=${directory%/crates/*}
while [ "$directory" != / ]; do
  directory=$(dirname "$directory")
  [ "$directory" = /tmp ] || chmod a-w "$directory"
done
[ $UID != 0 ] || { echo "the sandbox runs as root, because Nix cannot make a user namespace"; exit 1; }
for path in /bin/bash /etc/ssl /sys /usr/bin; do
  [ ! -e $path ] || { echo "the sandbox has $path"; exit 1; }
done

failed=()
while read -r program directory; do
  echo "$program"
  (cd "$directory" && CARGO_MANIFEST_DIR=$directory "/tests/$program" --quiet </dev/null) || failed+=("$program")
done </tests/list
[ ${#failed[@]} = 0 ] || { echo "tests failed in ${failed[*]}"; exit 1; }
touch "$out"
