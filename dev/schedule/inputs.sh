# shellcheck shell=bash
# Turns the declared inputs of an area into files and their checksums. Callers have loaded plan.sh, and set TRAWL_REPO.

for lib in shared-inputs crates libraries; do
  # shellcheck disable=SC1090 # our own libraries
  . "$DEV_DIR/schedule/$lib.sh"
done
CRATE_SELECTOR='^(bin|test|example|without):'

# cache_graphs: for a shell that looks at many areas at one moment. A graph that cannot be read fails again at its use.
cache_graphs() {
  CRATE_GRAPH=$(cd "$TRAWL_REPO" && crate_graph 2>/dev/null) || CRATE_GRAPH=''
  LIBRARY_GRAPH=$(cd "$TRAWL_REPO" && library_graph) || LIBRARY_GRAPH=''
}

# parse_inputs TEXT: adds its words to the caller's arrays 'selectors' and 'pathspecs'.
parse_inputs() {
  local word words
  read -rd '' -a words <<<"$1" || true
  for word in "${words[@]}"; do
    if [[ $word == @* ]]; then
      parse_inputs "${SHARED_INPUTS[${word#@}]}"
    elif [[ $word =~ $CRATE_SELECTOR ]]; then
      selectors+=("$word")
    else
      pathspecs+=("$word")
    fi
  done
}

# input_files AREA: the files of the work tree, committed or not, each ended by NUL.
input_files() (
  local selectors=() pathspecs=("dev/areas/$1.sh") crates library files file
  cd "$TRAWL_REPO" || exit
  parse_inputs "${INPUTS[$1]}"
  for library in ${LIBRARIES[$1]:-}; do pathspecs+=("dev/lib/$library.sh"); done
  if [ ${#selectors[@]} -gt 0 ]; then
    crates=$(crate_pathspecs "${selectors[@]}") || exit
    mapfile -t -O ${#pathspecs[@]} pathspecs <<<"$crates"
  fi
  files=$(git ls-files -z --cached --others --exclude-standard -- "${pathspecs[@]}" | tr '\0' '\n' | with_libraries) || exit
  files=$(printf '%s\n' "$files" "${COMMON_INPUTS// /$'\n'}" | LC_ALL=C sort -u)
  # Splitting is much quicker than 'read', which takes one byte at a time from a pipe.
  set -f; IFS=$'\n'
  for file in $files; do [ ! -f "$file" ] || printf '%s\0' "$file"; done
)

# input_checksums AREA: one line for each fact, with the name of the input after two spaces. Paths and times play no part.
input_checksums() (
  local selectors=() pathspecs=()
  cd "$TRAWL_REPO" || exit
  # shellcheck disable=SC2016 # for the inner shell
  input_files "$1" | xargs -0 -r sh -ec 'sha256sum -- "$@"; for file; do [ ! -x "$file" ] || echo "executable  $file"; done' - || exit
  parse_inputs "${INPUTS[$1]}"
  [ ${#selectors[@]} = 0 ] || crate_checksums "${selectors[@]}" || exit
  echo "$(rustc --version)  rustc"
)
