# shellcheck shell=bash
# For scripts that compile as root on behalf of a user, whose Rust is in that user's home.

# become_root ARGUMENT...: starts the script again through sudo, with the user's PATH and with root's own caches.
become_root() {
  [ "$(id -u)" != 0 ] && command -v sudo >/dev/null || { need_root; return; }
  say "this installs packages and makes network namespaces, so it continues with sudo"
  exec sudo --preserve-env --set-home env -u CARGO_HOME -u XDG_CACHE_HOME -u XDG_RUNTIME_DIR "PATH=$PATH:/usr/sbin:/sbin" "$0" "$@"
}

# return_build_to_user: cargo cannot build for the user in a target directory that belongs to root.
return_build_to_user() {
  local directory
  [ -n "${SUDO_UID:-}" ] && [ "$(stat -c %u "$DEV_DIR")" = "$SUDO_UID" ] || return 0
  for directory in "$DEV_DIR/../target" ${CARGO_TARGET_DIR:+"$CARGO_TARGET_DIR"}; do
    [ ! -d "$directory" ] || chown --recursive --no-dereference --from=0 "$SUDO_UID:$SUDO_GID" "$directory" || true
  done
}
