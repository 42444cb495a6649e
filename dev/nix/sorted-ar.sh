# shellcheck shell=bash
# ar, with the members of `ar rcs` sorted by name. The build script of libxdp-sys passes them in directory order, which differs
# between file systems and decides their places in the program.
if [ $# -gt 2 ] && [ "$1" = rcs ]; then
  mapfile -t members < <(printf '%s\n' "${@:3}" | LC_ALL=C sort)
  set -- "$1" "$2" "${members[@]}"
fi
exec ar "$@"
