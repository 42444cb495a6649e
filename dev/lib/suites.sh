# shellcheck shell=bash
# Packages of other Debian suites than the machine's. They are downloaded and unpacked, never installed. Callers have
# loaded packages.sh.

SUITE_LISTS=${XDG_CACHE_HOME:-$HOME/.cache}/trawl/suites

# use_suite SUITE [BACKPORTS]: sets APT to options that read these Debian suites alone, from lists of our own.
use_suite() {
  local d=$SUITE_LISTS/$1${2:++$2} mirror suite
  mirror=$(debian_mirror) || exit
  mkdir -p "$d/lists/partial" "$d/archives/partial"
  : >"$d/status"
  for suite; do echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main"; done >"$d/sources.list"
  APT=(-o Dir::Etc::SourceList="$d/sources.list" -o Dir::Etc::SourceParts=/dev/null -o Dir::State::Lists="$d/lists"
    -o Dir::State::status="$d/status" -o Dir::Cache="$d" -o Acquire::Languages=none -o APT::Sandbox::User=root
    -o Acquire::Retries=3 -o APT::Update::Post-Invoke-Success::= -o Debug::NoLocking=true)
  apt-get -qq "${APT[@]}" update >&2 || die "cannot read the packages of $*; apt's message is above"
}

# unpack DIR PACKAGE...: downloads the packages of the suite in use and unpacks them below DIR.
unpack() {
  local to=$1 deb; shift
  mkdir -p "$to.debs" "$to"
  (cd "$to.debs" && apt-get -qq "${APT[@]}" download "$@" >&2) || die "cannot download $*; apt's message is above"
  for deb in "$to.debs"/*.deb; do dpkg-deb -x "$deb" "$to" || die "cannot unpack $deb"; done
  rm -rf "$to.debs"
}

# unpack_with_dependencies DIR PACKAGE...: the same, with all that they depend on.
unpack_with_dependencies() {
  local plan packages
  plan=$(apt-get "${APT[@]}" --simulate --no-install-recommends install "${@:2}") || die "cannot resolve ${*:2}: $plan"
  mapfile -t packages < <(awk '$1 == "Inst" { print $2 "=" substr($3, 2) }' <<<"$plan")
  unpack "$1" "${packages[@]}"
}
