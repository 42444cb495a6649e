# shellcheck shell=bash
# The versions of Kubernetes and Cilium that a commit has passed its tests with.

# tested_file: fails with local changes, which no commit has.
tested_file() {
  [ -z "$(git -C "$DEV_DIR" status --porcelain)" ] && echo "$(target_directory)/tested/$(git -C "$DEV_DIR" rev-parse 'HEAD^{tree}')"
}

# record_tested_versions: asks the running API server, and the program that runs as Hubble Relay.
record_tested_versions() {
  local file
  file=$(tested_file 2>/dev/null) || return 0
  mkdir -p "${file%/*}"
  {
    "$TRAWL_KUBECTL" version -o json | jq -r '"Kubernetes " + .serverVersion.gitVersion'
    "$("$DEV_DIR/tool" hubble-relay)" version | grep -oE '[0-9]+\.[0-9]+\.[0-9]+' | sed -n '1s/^/Hubble of Cilium v/p'
  } >>"$file"
}

# tested_versions: one line of Markdown.
tested_versions() {
  local file
  if file=$(tested_file) && [ -s "$file" ]; then
    echo "Tested against $(sort -ru "$file" | paste -sd, | sed 's/,/, /g')."
  else
    echo "Tested against no version of Kubernetes or Cilium: 'dev/test cluster' has not passed on this commit."
  fi
}
