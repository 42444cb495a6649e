# shellcheck shell=bash
# The container archives as a disk image carries them, and as k3s imports them.

for archive in $archives; do
  [ ! -L "$archive" ] || { echo "$archive is a link, so a disk image has it twice"; exit 1; }
  read -r name digest < <(tar -xOf "$archive" ./index.json | jq -r '.manifests[] | "\(.annotations["io.containerd.image.name"]) \(.digest)"')
  [[ $name =~ ^[a-z/]+:[a-z0-9]+$ ]] || { echo "k3s reports $name as failed, because it has no tag"; exit 1; }
  # The name that k3s adds must be the one in the manifests.
  grep -x "[A-Z]*_IMAGE=${name%:*}@$digest" "$directory/images.env"
done
