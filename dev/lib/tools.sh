# shellcheck shell=bash
# Finds or builds the Go programs of dev/toolchain: one go.mod per group, one cache directory per build recipe.

# shellcheck source=prebuilt.sh
. "$DEV_DIR/lib/prebuilt.sh"

KUBERNETES_TOOLS=(etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy kubectl)
# DWARF would triple memory and time of the link and these are not debugged here; two jobs keep the peak below 2.5 GB.
GO_BUILD_FLAGS=(-p 2 -trimpath -gcflags=all=-dwarf=false)

tool_group() {
  case $1 in
    etcd | kube-apiserver | kube-controller-manager | kube-scheduler | kubelet | kube-proxy | kubectl) echo kubernetes ;;
    hubble-relay | hubble-peer | cilium-agent) echo hubble ;;
    versitygw | kube-router | k3s | victoria-logs) echo "$1" ;;
    *) die "no tool named '$1'; there are ${KUBERNETES_TOOLS[*]} kube-router k3s versitygw victoria-logs hubble-relay hubble-peer cilium-agent" ;;
  esac
}

# module_version GROUP MODULE: the version pinned in its go.mod.
module_version() { awk -v m="$2" '$1 == "require" { sub(/^require /, "") } $1 == m && $2 ~ /^v/ { print $2; exit }' "$DEV_DIR/toolchain/$1/go.mod"; }

tool_version() {
  case $1 in
    etcd) module_version kubernetes go.etcd.io/etcd/server/v3 ;;
    versitygw) module_version versitygw github.com/versity/versitygw ;;
    victoria-logs) module_version victoria-logs github.com/VictoriaMetrics/VictoriaLogs ;;
    kube-router) module_version kube-router github.com/cloudnativelabs/kube-router/v2 ;;
    k3s) module_version k3s github.com/k3s-io/k3s ;;
    hubble-* | cilium-agent) module_version hubble github.com/cilium/cilium ;;
    *) module_version kubernetes k8s.io/kubernetes ;;
  esac
}

# reported_version NAME PATH: what the binary itself says.
reported_version() {
  case $1 in
    kubectl) timeout 10 "$2" version --client ;;
    *) timeout 10 "$2" --version ;;
  esac 2>/dev/null | grep -oE 'v?[0-9]+\.[0-9]+\.[0-9]+[-+.a-z0-9]*' | head -1 | sed 's/^v*/v/'
}

linker_flags() {
  local flags="-s -w" version package major minor
  if [ "$1" = kubernetes ]; then
    version=$(tool_version kubelet); major=${version#v}; major=${major%%.*}; minor=${version#v*.}; minor=${minor%%.*}
    for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
      flags+=" -X $package.gitVersion=$version -X $package.gitMajor=$major -X $package.gitMinor=$minor"
      flags+=" -X $package.gitTreeState=archive -X $package.gitCommit=unknown"
    done
  elif [ "$1" = hubble ]; then
    flags+=" -X 'github.com/cilium/cilium/pkg/version.ciliumVersion=$(tool_version cilium-agent | tr -d v) unknown -'"
  elif [ "$1" = k3s ]; then
    version=$(tool_version k3s); package=github.com/k3s-io/k3s/pkg/version
    # k3s refuses to start unless it is told which Go has built it.
    flags+=" -X $package.Version=${version%%-*}+k3s0 -X $package.UpstreamGolang=$(go env GOVERSION)"
  fi
  echo "$flags"
}

# build_settings GROUP: variables for go build. k3s needs cgo for SQLite, and has containerd only with the tag ctrd.
# VictoriaLogs compresses with libzstd in the build of its makers, and so needs cgo too.
build_settings() {
  case $1 in
    k3s) echo CGO_ENABLED=1 GOFLAGS=-tags=ctrd,no_cri_dockerd ;;
    victoria-logs) echo CGO_ENABLED=1 GOFLAGS=-tags=netgo,osusergo ;;
    *) echo CGO_ENABLED=0 ;;
  esac
}

# cache_dir GROUP: named by a hash of everything that decides the bytes of the binaries.
cache_dir() {
  local d=$DEV_DIR/toolchain/$1
  echo "$TOOL_CACHE/$1-$({ cat "$d/go.mod" "$d/go.sum"; [ "$1" != hubble ] || cat "$d"/peer/*.go; go version; echo "${GO_BUILD_FLAGS[*]} $(linker_flags "$1") $(build_settings "$1")"; } | sha256sum | cut -c1-16)"
}

tool_package() {
  case $1 in
    etcd) echo go.etcd.io/etcd/server/v3 ;;
    versitygw) echo github.com/versity/versitygw/cmd/versitygw ;;
    victoria-logs) echo github.com/VictoriaMetrics/VictoriaLogs/app/victoria-logs ;;
    kube-router) echo github.com/cloudnativelabs/kube-router/v2/cmd/kube-router ;;
    k3s) echo github.com/k3s-io/k3s/cmd/server ;;
    hubble-relay) echo github.com/cilium/cilium/hubble-relay ;;
    hubble-peer) echo ./peer ;;
    cilium-agent) echo github.com/cilium/cilium/daemon ;;
    *) echo "k8s.io/kubernetes/cmd/$1" ;;
  esac
}

# is_prebuilt NAME: whether it comes from conda-forge. etcd never does, since conda-forge's is too old for Kubernetes.
is_prebuilt() {
  [ "$1" != etcd ] && [ "$(tool_group "$1")" = kubernetes ] && [ "${TRAWL_KUBERNETES:-prebuilt}" = prebuilt ] && has_micromamba
}

# find_tool NAME: prints the path of a usable binary, or fails.
find_tool() {
  local found cached
  if [ -n "${TRAWL_BIN_DIR:-}" ] && [ -x "$TRAWL_BIN_DIR/$1" ]; then
    echo "$TRAWL_BIN_DIR/$1"; return 0
  fi
  if is_prebuilt "$1"; then
    found=$(prebuilt kubernetes-{server,node,client}="$PREBUILT_KUBERNETES") ||
      die "installing Kubernetes $PREBUILT_KUBERNETES failed; set TRAWL_KUBERNETES=source to build it from Go modules"
    echo "$found/$1"; return 0
  fi
  if found=$(type -P "$1") && [ "$(reported_version "$1" "$found")" = "$(tool_version "$1")" ]; then
    echo "$found"; return 0
  fi
  cached=$(cache_dir "$(tool_group "$1")")/$1
  [ -x "$cached" ] && echo "$cached"
}

# build_tools GROUP NAME...: builds what is still missing; a second run waits for the first and finds its work done.
build_tools() (
  local group=$1 target name flags start work i=0
  local -a wanted=() settings
  shift; target=$(cache_dir "$group"); mkdir -p "$target"
  exec 7<"$target"
  flock -n 7 || { say "another run builds the $group tools; waiting for it"; flock 7; }
  for name; do [ -x "$target/$name" ] || wanted+=("$name"); done
  [ ${#wanted[@]} -gt 0 ] || exit 0
  if [[ " ${wanted[*]} " == *' kube-apiserver '* ]]; then
    say "the first build of Kubernetes $(tool_version kubelet) takes about 10 minutes on 2 cores; it is kept in $target"
  fi
  work=$(mktemp -d "$target/.build.XXXXXX"); trap 'rm -rf "$work"' EXIT
  cd "$DEV_DIR/toolchain/$group" || exit
  flags=$(linker_flags "$group")
  read -ra settings <<<"$(build_settings "$group")"
  for name in "${wanted[@]}"; do
    i=$((i + 1)); start=$(now_ms)
    say "building $name $(tool_version "$name") ($i of ${#wanted[@]})"
    env GOFLAGS='' "${settings[@]}" go build "${GO_BUILD_FLAGS[@]}" -buildvcs=false -mod=readonly -ldflags "$flags" -o "$work/$name" "$(tool_package "$name")" 7<&- 9<&- ||
      die "building $name failed; the compiler's message is above"
    mv "$work/$name" "$target/$name"
    say "built $name in $(seconds_since "$start")"
  done
)

# need_tools NAME...: makes sure that each can be found, and puts their paths into TOOL[name].
declare -gA TOOL
need_tools() {
  local name group
  local -A missing=()
  [[ ${TRAWL_KUBERNETES:-prebuilt} =~ ^(prebuilt|source)$ ]] || die "TRAWL_KUBERNETES='$TRAWL_KUBERNETES': use prebuilt or source"
  for name; do
    group=$(tool_group "$name") || exit
    find_tool "$name" >/dev/null || missing[$group]+=" $name"
  done
  for group in "${!missing[@]}"; do
    # shellcheck disable=SC2086 # a list of names
    build_tools "$group" ${missing[$group]} || exit
  done
  for name; do TOOL[$name]=$(find_tool "$name"); done
}
