# shellcheck shell=bash
# Turns the declared inputs of an area into files and their checksums. Callers have loaded plan.sh, and set TRAWL_REPO.

# crate_pathspecs SELECTOR...: the directories of the selected crates and of their dependencies, without the tests and
# examples that are not selected.
crate_pathspecs() {
  cargo metadata --manifest-path "$TRAWL_REPO/Cargo.toml" --format-version 1 --no-deps --offline | jq -r '
    def selector: "\(.kind[0]):\(.name)";
    def is_named($name): $name == selector or $name == "\(.kind[0]):*";
    def is_selected: any(is_named($ARGS.positional[]); .);
    (.workspace_root + "/") as $root | INDEX(.packages[]; .name) as $crates
    | def needs($has_tests): .dependencies[] | select(.path and ($has_tests or .kind != "dev")).name;
      def with_dependencies: (. + [$crates[.[]] | needs(false)] | unique) as $more | if $more == . then . else $more | with_dependencies end;
    [.packages[].targets[]] as $targets
    | ($ARGS.positional[] | . as $selector | select(any($targets[]; is_named($selector)) | not) | "no crate has \(.)\n" | halt_error),
      ([.packages[] | . as $crate | .targets[] | select(is_selected) | (.kind[0] != "bin") as $has_tests | $crate | .name, needs($has_tests)]
        | with_dependencies[] | $crates[.].manifest_path | ltrimstr($root) | rtrimstr("/Cargo.toml") | ., ":!\(.)/fuzz"),
      ($targets[] | select((.kind[0] | IN("test", "example")) and (is_selected | not)).src_path | ltrimstr($root)
        | ":!\(.)", ":!\(rtrimstr("/main.rs") | rtrimstr(".rs"))/")
  ' --args "$@"
}

# input_files AREA: the files of the work tree, committed or not, each ended by NUL.
input_files() {
  local word words selectors=() pathspecs=() crates file
  read -rd '' -a words <<<"$COMMON_INPUTS ${INPUTS[$1]}" || true
  for word in "${words[@]}"; do
    if [[ $word =~ ^(bin|test|example): ]]; then selectors+=("$word"); else pathspecs+=("$word"); fi
  done
  if [ ${#selectors[@]} -gt 0 ]; then
    crates=$(crate_pathspecs "${selectors[@]}") || return
    mapfile -t -O ${#pathspecs[@]} pathspecs <<<"$crates"
  fi
  git -C "$TRAWL_REPO" ls-files -z --cached --others --exclude-standard -- "${pathspecs[@]}" | LC_ALL=C sort -zu |
    while IFS= read -rd '' file; do [ ! -f "$TRAWL_REPO/$file" ] || printf '%s\0' "$file"; done
}

# input_checksums AREA: one line for each fact, with the name of the input after two spaces. Paths and times play no part.
input_checksums() (
  cd "$TRAWL_REPO" || exit
  # shellcheck disable=SC2016 # for the inner shell
  input_files "$1" | xargs -0 -r sh -ec 'sha256sum -- "$@"; for file; do [ ! -x "$file" ] || echo "executable  $file"; done' - || exit
  echo "$(rustc --version)  rustc"
)
