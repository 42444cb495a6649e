# shellcheck shell=bash
# Makes the Debian packages from deploy/debian, deploy/systemd and compiled programs. Runs in the root of the repository.
# The same programs and the same commit give the same packages.

DEBIAN_MAINTAINER='Trawl maintainers <maintainers@trawl.invalid>'

# add_program ROOT PROGRAM
add_program() {
  [ -x "$2" ] || die "$2 is missing: build it first, or leave --binaries out"
  mkdir -p "$1/usr/bin"
  strip --remove-section=.comment -o "$1/usr/bin/${2##*/}" "$2"
}

# add_own_help ROOT NAME: the manual pages and the completion scripts that a program writes itself.
add_own_help() {
  local program=$1/usr/bin/$2 share=$1/usr/share
  mkdir -p "$share"/{man/man1,bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
  "$program" man --directory "$share/man/man1" >/dev/null
  "$program" completion bash >"$share/bash-completion/completions/$2"
  "$program" completion zsh >"$share/zsh/vendor-completions/_$2"
  "$program" completion fish >"$share/fish/vendor_completions.d/$2.fish"
}

# add_plain_help ROOT NAME SUMMARY: for a program that writes neither, both come from its --help.
add_plain_help() {
  {
    printf '%s\n' ".TH $2 1" '.SH NAME' "$2 \\- $3" '.SH DESCRIPTION' .nf
    COLUMNS=72 "$1/usr/bin/$2" --help | sed -e 's/\\/\\e/g; s/-/\\-/g' -e "s/'/\\\\(aq/g" -e 's/^\./\\\&./'
    printf '%s\n' .fi '.SH SEE ALSO' '.BR trawl\-captured (1),' '.BR trawlctl (1)'
  } >"$1/usr/share/man/man1/$2.1"
  echo "complete -F _longopt $2" >"$1/usr/share/bash-completion/completions/$2"
}

# fill_trawl ROOT BINARIES. The library that a feed preloads is inside the programs.
fill_trawl() {
  add_program "$1" "$2/trawl-captured"
  add_program "$1" "$2/trawl-standalone"
  add_program "$1" "$2/trawl-notify"
  add_own_help "$1" trawl-captured
  add_plain_help "$1" trawl-standalone 'capture the packets around the alerts of Suricata'
  add_plain_help "$1" trawl-notify 'send notifications of captures and of a blind sensor'
  install -D -m 0644 -t "$1/lib/systemd/system" deploy/systemd/*.service
  install -D -m 0755 -t "$1/usr/libexec/trawl" deploy/systemd/{archive-key,suricata-rotation}
  install -D -m 0644 deploy/systemd/logrotate.conf "$1/lib/systemd/system/logrotate.service.d/trawl.conf"
  install -D -m 0644 deploy/systemd/trawl.sysusers "$1/usr/lib/sysusers.d/trawl.conf"
  cat deploy/samples/capturepolicy-suricata.yaml - deploy/samples/capturepolicy-low-severity.yaml <<<--- |
    install -D -m 0644 /dev/stdin "$1/usr/share/trawl/policy.yaml"
  mkdir -p "$1/etc/trawl"
}

# fill_trawlctl ROOT BINARIES
fill_trawlctl() {
  add_program "$1" "$2/trawlctl"
  add_own_help "$1" trawlctl
}

# add_documents ROOT PACKAGE VERSION SBOM
add_documents() {
  local doc=$1/usr/share/doc/$2
  install -D -m 0644 -t "$doc" deploy/debian/copyright
  find "$1/usr/bin" -type f -printf '%f\0' | xargs -0 dev/licenses | gzip -9n >"$doc/licenses.txt.gz"
  gzip -9n <CHANGELOG.md >"$doc/changelog.gz"
  gzip -9n <"$4" >"$doc/trawl.cdx.json.gz"
  printf '%s (%s) stable; urgency=medium\n\n  * See changelog.gz.\n\n -- %s  %s\n' \
    "$2" "$3" "$DEBIAN_MAINTAINER" "$(date -uR -d "@$SOURCE_DATE_EPOCH")" | gzip -9n >"$doc/changelog.Debian.gz"
  gzip -9n "$1"/usr/share/man/man1/*.1
}

# needed_libraries ROOT: the packages whose libraries the programs load, as a value of Depends.
needed_libraries() (
  # dpkg-shlibdeps insists on the control file of a source package.
  cd "$1/.." && mkdir -p debian && touch debian/control
  dpkg-shlibdeps -O "$1"/usr/bin/* | sed -n 's/^shlibs:Depends=//p' | grep .
)

# add_control ROOT PACKAGE VERSION
add_control() {
  local libraries size sums
  size=$(du -sk --apparent-size "$1" | cut -f1)
  sums=$(cd "$1" && find . -type f ! -path './etc/*' -printf '%P\0' | sort -z | xargs -0 md5sum)
  cp -r "deploy/debian/$2" "$1/DEBIAN"
  echo "$sums" >"$1/DEBIAN/md5sums"
  libraries=$(needed_libraries "$1") || die "dpkg-shlibdeps found no packages for the libraries of $2"
  sed -i -e "s/@VERSION@/$3/; s/@ARCHITECTURE@/$(dpkg --print-architecture)/; s/@MAINTAINER@/$DEBIAN_MAINTAINER/" \
    -e "s/@SIZE@/$size/; s/@LIBRARIES@/$libraries/" "$1/DEBIAN/control"
}

# make_packages OUT WORK BINARIES VERSION SBOM
make_packages() (
  # For dpkg, a tilde marks a pre-release.
  local package root version=${4/-/\~}-1
  umask 022
  SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
  export SOURCE_DATE_EPOCH LC_ALL=C.UTF-8
  for package in trawl trawlctl; do
    root=$2/packages/$package
    "fill_$package" "$root" "$3"
    add_documents "$root" $package "$version" "$5"
    add_control "$root" $package "$version"
    chmod -R u=rwX,go=rX "$root"
    dpkg-deb --root-owner-group -Zxz --build "$root" "$1" >/dev/null
  done
)
