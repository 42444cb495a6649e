# shellcheck shell=bash
# office.sh DEV_DIR STATE_DIRECTORY CABLE: mirrors the office of the demo into a cable, until standard input ends.
set -euo pipefail
# shellcheck disable=SC2034 # The libraries read S.
S=$2 CABLE=$3
for library in common process office; do
  # shellcheck source=/dev/null
  . "$1/lib/$library.sh"
done
office_ns() { echo "trawl-office-$$-$1"; }
trap 'office_down "$CABLE"' EXIT
office_up "$CABLE"
office_mirror "$CABLE"
touch "$S/office-is-up"
cat
alive office-browser && alive office-resolver && alive office-noise
