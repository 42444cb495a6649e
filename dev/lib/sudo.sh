# shellcheck shell=bash
# For scripts that compile as root on behalf of a user, whose Rust is in that user's home.

# become_root ARGUMENT...: starts the script again through sudo, with the user's PATH and with root's own caches.
become_root() {
  [ "$(id -u)" != 0 ] && command -v sudo >/dev/null || { need_root; return; }
  say "this installs packages and makes network namespaces, so it continues with sudo"
  exec sudo --preserve-env --set-home env -u CARGO_HOME -u XDG_CACHE_HOME -u XDG_RUNTIME_DIR "PATH=$PATH:/usr/sbin:/sbin" "$0" "$@"
}

is_owned_by_sudo_user() { [ -d "$1" ] && [ "$(stat -c %u "$1")" = "${SUDO_UID:-}" ]; }

# return_build_to_user: makes the sudo user the owner of root's files in the directories of cargo and rustup, and of
# Git's index, which 'git describe' and 'git status' write anew. Call it on exit.
return_build_to_user() {
  local path paths=()
  ! is_owned_by_sudo_user "$DEV_DIR" || paths+=("$DEV_DIR"/../{target,.git/index} "${CARGO_TARGET_DIR:-}")
  ! is_owned_by_sudo_user "${RUSTUP_HOME:-}" || paths+=("$RUSTUP_HOME")
  for path in "${paths[@]}"; do
    [ ! -e "$path" ] || chown --recursive --no-dereference --from=0 "$SUDO_UID:$SUDO_GID" "$path" || true
  done
}
