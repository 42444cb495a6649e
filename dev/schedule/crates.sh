# shellcheck shell=bash
# Finds the crates that an area runs. Runs in the root of the repository.
#
# Cargo.lock and the manifests change often, and any manifest can turn on a feature for the whole workspace. So an area
# depends on what cargo resolves from them: the version and the features of each crate that it links.

# crate_graph: one JSON object with the crates by name. The name of a crate from a registry includes its version.
crate_graph() {
  [ -z "${CRATE_GRAPH:-}" ] || { echo "$CRATE_GRAPH"; return; }
  cargo metadata --format-version 1 --locked --quiet --filter-platform "$(rustc --print host-tuple)" | jq -c '
    (.workspace_root + "/") as $root | INDEX(.packages[]; .id) as $packages
    | def key: $packages[.] | if .source then "\(.name)@\(.version)" else .name end;
    [.resolve.nodes[] | $packages[.id] as $package | {key: (.id | key), value: ({
      needs: [.deps[] | select(any(.dep_kinds[]; .kind != "dev")).pkg | key],
      build: [$package.source, .features]
    } + if $package.source then {} else {
      tests_need: [.deps[].pkg | key],
      # A build of single packages has only the features that their own dependencies ask for.
      requests: [$package.dependencies[] | [.name, .uses_default_features, .features[]]],
      directory: ($package.manifest_path | ltrimstr($root) | rtrimstr("/Cargo.toml")),
      targets: [$package.targets[] | {crate: $package.name, kind: .kind[0], name, path: (.src_path | ltrimstr($root))}]
    } end)}] | from_entries'
}

# query_crates FILTER SELECTOR...: the filter of jq gets the names of the selected crates and of their dependencies.
query_crates() {
  crate_graph | jq -r '
    def selectors: "\(.kind):\(.name)", "\(.kind):\(.crate)/\(.name)";
    def is_selected: [selectors] | . - $ARGS.positional != .;
    . as $crates | [.[].targets[]?] as $targets | ($ARGS.positional | map(select(startswith("without:"))[8:])) as $unused
    | def visit($name): if has($name) then . else reduce ($crates[$name].needs - $unused)[] as $next (.[$name] = true; visit($next)) end;
    (($ARGS.positional - [$targets[] | selectors, "without:\(.crate)"])[] | "no crate has \(.)\n" | halt_error),
    ([$targets[] | select(is_selected) | .crate, $crates[select(.kind != "bin").crate].tests_need[]] - $unused
      | reduce .[] as $name ({}; visit($name)) | keys | '"$1)" --args "${@:2}"
}

# crate_pathspecs SELECTOR...: the directories of these crates, without the other crates inside them, without unit tests, and
# without the tests and examples that are not selected.
crate_pathspecs() {
  # shellcheck disable=SC2016 # for jq
  query_crates '[$crates[.[]].directory // empty] as $used | ([$crates[].directory // empty] - $used) as $others
    | ($used[] | . as $directory | ., ":!\(.)/fuzz", ":!\($others[] | select(startswith($directory + "/")))"),
      ($targets[] | select((.kind | IN("test", "example")) and (is_selected | not)).path
        | ":!\(.)", ":!\(rtrimstr("/main.rs") | rtrimstr(".rs"))/")' "$@" || return
  printf '%s\n' rust-toolchain.toml ':!crates/*/src/'{,'*/'}tests{.rs,'/*'}
  [[ $* != *test:* ]] || echo .config/nextest.toml
}

# crate_checksums SELECTOR...: how cargo builds each of these crates, and the rest of the workspace's manifest.
crate_checksums() {
  # shellcheck disable=SC2016 # for jq
  query_crates '.[] | "\($crates[.] | [.build, .needs, .requests])  \(.)"' "$@" || return
  awk '/^\[/ { table = $0 } /^members *=/, /\]/ { next } table !~ /^\[workspace\.(dependencies|lints)/ && !/^(#|$)/' Cargo.toml |
    sha256sum | sed 's/-$/Cargo.toml/'
}
