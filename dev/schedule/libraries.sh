# shellcheck shell=bash
# Finds the libraries that shell scripts load. Runs in the root of the repository.

# library_graph: lines of a script and a file that it loads, or that it names in dev/lib. A path must begin with DEV_DIR or
# with the directory of BASH_SOURCE, and its only other variable can be that of a loop 'for lib in'.
library_graph() {
  local script pattern
  [ -z "${LIBRARY_GRAPH:-}" ] || { echo "$LIBRARY_GRAPH"; return; }
  { grep -rsIE 'for lib in |BASH_SOURCE|DEV_DIR' .ci dev images vm-tests || true; } | awk -F : '
    { script = directory = $1; sub(/\/[^\/]*$/, "", directory) }
    match($0, /for lib in [^;]+/) {
      names = substr($0, RSTART + 11, RLENGTH - 11)
      if (gsub(/ /, ",", names)) names = "{" names "}"
    }
    { sub(/\$\(dirname "\$\{BASH_SOURCE\[0\]\}"\)/, directory); gsub(/\$DEV_DIR/, "dev"); sub(/\$lib\./, names ".") }
    match($0, /(\. "|"dev\/lib\/)[-a-zA-Z0-9_.\/{},]+"/) { split(substr($0, RSTART, RLENGTH), quoted, "\""); print script, quoted[2] }' |
    while read -r script pattern; do
      # This expands the braces. The pattern has no other special character.
      eval "set -- $pattern"
      for pattern; do echo "$script $pattern"; done
    done | xargs -r realpath -ms --relative-to=. | paste -d ' ' - -
}

# with_libraries <FILES: these files, and all that they load. Each name is on a line.
with_libraries() {
  GRAPH=$(library_graph) awk '
    function visit(file,    count, loaded) {
      if (seen[file]++) return
      print file
      for (count = split(loads[file], loaded); count > 0; count--) visit(loaded[count])
    }
    BEGIN { for (n = split(ENVIRON["GRAPH"], words); n > 0; n -= 2) loads[words[n - 1]] = loads[words[n - 1]] " " words[n] }
    { visit($0) }'
}
