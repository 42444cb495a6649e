# shellcheck shell=bash
# mcopy, with the recursive copy of systemd-repart sorted by name. All files get the time of SOURCE_DATE_EPOCH.
set -eu
shopt -s dotglob nullglob
[ "${*:1:5}" = '-s -p -Q -m -i' ] || exec mcopy "$@"
image=$6

# copy DIRECTORY SOURCE...
copy() {
  local source
  for source in "${@:2}"; do
    if [ -d "$source" ]; then
      mmd -i "$image" "$1/${source##*/}"
      copy "$1/${source##*/}" "$source"/*
    else
      mcopy -p -Q -i "$image" "$source" "$1/"
    fi
  done
}
copy "${!#}" "${@:7:$#-7}"
