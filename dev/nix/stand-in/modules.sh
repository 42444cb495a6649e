# shellcheck shell=bash

# copy_modules ROOT NAME...: kernel modules with their dependencies, unpacked. A name that is built in adds nothing.
copy_modules() {
  local root=$1 release file; shift
  release=$(ls /kernel/lib/modules)
  mkdir -p "$root/lib/modules/$release"
  cp "/kernel/lib/modules/$release"/modules.{builtin,builtin.modinfo,order} "$root/lib/modules/$release/"
  modprobe --dirname /kernel --set-version "$release" --all --show-depends "$@" | awk '$1 == "insmod" { print $2 }' | sort -u >"$TMPDIR/modules"
  while read -r file; do
    file=${file#/kernel}
    mkdir -p "$root${file%/*}"
    xz -dc "/kernel$file" >"$root${file%.xz}"
  done <"$TMPDIR/modules"
  depmod --basedir "$root" "$release"
}
