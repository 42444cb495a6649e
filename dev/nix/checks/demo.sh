# shellcheck shell=bash
# `nix run .#demo` gives advice that works without a checkout. A build does not run as root.

refuses() {
  if "$demo" "${@:2}" 2>message || ! grep -F "$1" message; then echo "the demo does not advise '$1'"; exit 1; fi
}
refuses "sudo $demo"
refuses 'dev/demo cluster' cluster
refuses 'dev/demo embedded' embedded
"$demo" --help | grep usage
