# shellcheck shell=bash
# Removes the sandboxes of pods that were created while the clock was ahead; the kubelet then starts these pods again.
# It takes the sandbox or container with the latest date for the current one, also when that has long ended.
set -euo pipefail

# An agent starts containerd only when its server has answered, and a server may need several attempts.
until sandboxes=$(k3s crictl pods --output json 2>/dev/null) && containers=$(k3s crictl ps --all --output json); do
  [ "$(systemctl is-active k3s.service)" != inactive ] || exit 0
  sleep 5
done
jq -r '(.items // .containers // [])[] | select((.createdAt | tonumber) / 1e9 > now + 60) | .podSandboxId // .id' \
  <<<"$sandboxes$containers" | sort -u | xargs --no-run-if-empty k3s crictl --timeout 2m rmp --force
