# shellcheck shell=bash
# systemd and udev have nothing to say about our files. They exit with 0 for a misspelt key, so any message is a failure.

silent() {
  local messages
  messages=$("$@" 2>&1) && [ -z "$messages" ] || { echo "$*: $messages"; exit 1; }
}

mkdir -p /run/systemd /etc/systemd
for system in $systems $initrdFiles; do
  export SYSTEMD_UNIT_PATH=$system/systemd/system:
  for unit in "$system"/systemd/system/*.{service,timer}; do
    [ ! -e "$unit" ] || silent systemd-analyze verify --man=no --recursive-errors=no "$unit"
  done
  # trawl-first-boot moves the files of a restore into the server's directory.
  while read -r unit; do
    grep -q '^After=.*trawl-first-boot' "$unit" || { echo "$unit can run during a restore"; exit 1; }
  done < <(grep -ls /var/lib/rancher/k3s/server "$system"/systemd/system/*.service)
  rules=$system/udev/rules.d/99-local.rules
  [ ! -s "$rules" ] || silent udevadm verify --no-summary "$rules"
  # Exposure from 0 to 100.
  captured=$system/systemd/system/trawl-captured.service
  [ ! -e "$captured" ] || systemd-analyze security --offline=yes --threshold=25 "$captured"
done
