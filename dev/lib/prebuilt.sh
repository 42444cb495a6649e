# shellcheck shell=bash
# Programs that conda-forge has built, installed with micromamba into the cache of the dev scripts.

TOOL_CACHE=${XDG_CACHE_HOME:-$HOME/.cache}/trawl
# The oldest minor version that docs/install/install.md claims.
PREBUILT_KUBERNETES=1.33.4
COREDNS_VERSION=1.8.4
NEXTEST_VERSION=0.9.132
HELM_VERSION=4.2.0
# shellcheck disable=SC2034 # for dev/tests/helm-api.sh
HELM_3_VERSION=3.19.0

has_micromamba() { [ -n "$(type -P micromamba)" ]; }

# prebuilt PACKAGE=VERSION...: installs them once, and prints the directory of their programs.
prebuilt() (
  local prefix=$TOOL_CACHE/conda-${1/=/-}
  if [ ! -e "$prefix/complete" ]; then
    mkdir -p "$TOOL_CACHE"
    exec 7<"$TOOL_CACHE"
    flock 7
    if [ ! -e "$prefix/complete" ]; then
      say "installing $* from conda-forge into $prefix"
      rm -rf "$prefix"
      micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$@" >&2 7<&- || exit
      touch "$prefix/complete"
    fi
  fi
  echo "$prefix/bin"
)

# need_nextest: puts cargo-nextest into PATH. Without micromamba it is compiled once.
need_nextest() {
  local directory=$TOOL_CACHE/cargo-nextest@$NEXTEST_VERSION/bin
  [ -z "$(type -P cargo-nextest)" ] || return 0
  if has_micromamba; then
    directory=$(prebuilt cargo-nextest=$NEXTEST_VERSION) || die "installing cargo-nextest failed; micromamba's message is above"
  elif [ ! -x "$directory/cargo-nextest" ]; then
    say "compiling cargo-nextest once; with micromamba in PATH it would be downloaded"
    env -u CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=false cargo install --quiet --locked --debug --root "${directory%/bin}" cargo-nextest@$NEXTEST_VERSION ||
      die "compiling cargo-nextest failed; cargo's message is above"
  fi
  PATH=$PATH:$directory
}

# need_helm: puts Helm into PATH.
need_helm() {
  local directory
  [ -z "$(type -P helm)" ] || return 0
  has_micromamba || die "helm is not in PATH: install Helm 3.17 or newer, or micromamba"
  directory=$(prebuilt kubernetes-helm=$HELM_VERSION) || die "installing Helm failed; micromamba's message is above"
  PATH=$PATH:$directory
}
