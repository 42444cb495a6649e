#!/usr/bin/env bash
# The plan of dev/schedule against this repository, and its decisions with areas made up here.
# shellcheck disable=SC2016 # the scripts in single quotes are for the inner shell
set -euo pipefail
PROGRAM=dev/tests/schedule.sh
for lib in ../lib/{common,packages} ../schedule/{plan,inputs,shards} checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
TRAWL_REPO=$(cd "$DEV_DIR/.." && pwd)
WORK=$(mktemp -d); trap 'rm -rf "$WORK"' EXIT
cd "$TRAWL_REPO"

# areas_with FILE: those that a change to this file makes due.
areas_with() (cd "$WORK/inputs" && matching -lxF "$1" -- * | xargs -r)

# each_scheduled COMMAND...: runs the command with each scheduled area as its last argument.
each_scheduled() { local area; for area in "${SCHEDULED[@]}"; do "$@" "$area"; done; }
# unless TEST AREA: prints the area if the test fails for it.
unless() { "$1" "$2" || echo "$2"; }
has_inputs() { [ -n "${INPUTS[$1]}" ]; }
fits_beside_core() { [ "${BUDGET[$1]:-$RUN_LIMIT}" -le $((RUN_LIMIT - core)) ]; }
has_only_own_area_file() { [ "$(grep '^dev/areas/' "$WORK/inputs/$1")" = "dev/areas/$1.sh" ]; }

# words_other_than PATTERN WORDS
words_other_than() { xargs -n 1 <<<"$2" | matching -vxE "$1"; }
unknown_keys() {
  grep -hE '^[a-z_]+=' dev/areas/*.sh | sed "s/['\"].*//" | grep -oE '[a-z_]+=' |
    matching -vxE '(about|tiers|budget|whole_budget|needs|packages|libraries|inputs)='
}
missing_libraries() { xargs -n 1 <<<"${LIBRARIES[*]}" | while read -r name; do [ -f "dev/lib/$name.sh" ] || echo "$name"; done; }
names_defined_twice() { grep -ohE '^([a-z0-9_]+\(\)|[A-Z0-9_]+=)' dev/areas/*.sh | sort | uniq -d; }
programs_unknown_to_nix() { git ls-files 'crates/*/src/main.rs' | matching -vxFf "$WORK/inputs/nix"; }
unfollowed_loads() {
  sort -u "$WORK"/inputs/* | grep -E '^(dev|images|vm-tests)/' | grep -v '^dev/schedule/' | xargs grep -E '^ *(\.|source) .*\.sh"?$' |
    matching -vE '\. "(\$DEV_DIR|\$\(dirname "\$\{BASH_SOURCE\[0\]\}"\))/'
}

# not_among_inputs AREA <WORDS: the words that name a file which is no input of the area.
not_among_inputs() {
  local file
  sort -u | matching -vxFf "$WORK/inputs/$1" | while read -r file; do [ ! -f "$file" ] || echo "$1: $file"; done
}

# undeclared_files AREA: the pages and manifests that its tests name, and the files that its crates include, unless they are inputs.
undeclared_files() {
  local match file
  {
    grep -E '^(dev/tests/|crates/[^/]+(/[^/]+)?/tests/.*\.rs$)' "$WORK/inputs/$1" | xargs grep -hvE '^ *(#|//)' |
      grep -oE '(crds|deploy|docs)/[a-zA-Z0-9_/.@-]+' || true
    grep '\.rs$' "$WORK/inputs/$1" | grep -vE '/src/(.*/)?tests(/|\.rs$)' | xargs -r grep -oHE 'include_(str|bytes)!\("[^"]+|^mod tests \{' |
      without_unit_tests |
      while read -r match; do file=${match%%:*}; echo "${file%/*}/${match#*\"}"; done | xargs -r realpath -m --relative-to=. || true
  } | not_among_inputs "$1"
}

# without_unit_tests: of the lines FILE:MATCH, those before a file's module of unit tests, which no scheduled area runs.
without_unit_tests() { awk -F: '$2 == "mod tests {" { tests = $1 } $1 != tests'; }

unmatched_pathspecs() {
  local word selectors=() pathspecs=()
  parse_inputs "$COMMON_INPUTS ${INPUTS[*]}"
  printf '%s\n' "${pathspecs[@]}" | sort -u |
    while read -r word; do [ -n "$(git ls-files --cached --others --exclude-standard -- "${word#:!}")" ] || echo "$word"; done
}

# undeclared_scripts AREA: the scripts that its steps run in 'ci', unless they are inputs.
undeclared_scripts() (
  SHORT=1
  eval 'run_step() { printf "%s\n" "${@#"$TRAWL_REPO/"}"; }; set_up() { :; }; run_faults() { :; }; down_all() { :; }'
  set +u
  "area_${1//-/_}" | not_among_inputs "$1"
)

# uses_without CRATE-DIRECTORY PATTERN: the tests that match, in the areas that do not have this crate as an input.
uses_without() {
  local tests
  tests=$(matching -LxF "$1/src/lib.rs" "$WORK"/inputs/* | xargs grep -hE '^(dev/tests/|crates/testing/|crates/.*/tests/).*\.(rs|sh)$' | sort -u)
  mapfile -t tests <<<"$tests"
  matching -HE "$2" "${tests[@]}" | matching -vE '^[^:]*: *(#|//)'
}

# state_after AREA FILTER: prints 'due' if this change to the graph of the crates changes the inputs of the area, or else 'unchanged'.
state_after() {
  local before after CRATE_GRAPH=$CRATE_GRAPH
  before=$(input_checksums "$1") && CRATE_GRAPH=$(jq -c "$2" <<<"$CRATE_GRAPH") && after=$(input_checksums "$1") || return
  if [ "$after" = "$before" ]; then echo unchanged; else echo due; fi
}

definitions() {
  equal "every area is in a tier" "$(printf '%s\n' "${AREAS[@]}" | sort)" "$(printf '%s\n' "${!ABOUT[@]}" | sort)"
  empty "dev/test knows every need" words_other_than 'root|go|node|helm|fluent-bit' "${NEEDS[*]}"
  empty "dev/test knows every tier" words_other_than '(gate|core|due|all|full|default|part):[0-9]+' "${TIERS[*]}"
  empty "dev/test knows every key" unknown_keys
  empty "every scheduled area has inputs" each_scheduled unless has_inputs
  empty "every library exists" missing_libraries
  succeeds "every list of packages exists" packages_of "${AREAS[@]/#/areas/}"
  empty "no two areas define the same name" names_defined_twice
}

budgets() {
  local area core=0 areas
  for area in "${GATE[@]}" "${CORE[@]}"; do core=$((core + ${BUDGET[$area]})); done
  succeeds "the gate and the core have a budget of at most 20 minutes" test "$core" -le "$CORE_LIMIT" -a "$CORE_LIMIT" -le 1200
  equal "a run has 30 minutes" "$RUN_LIMIT" 1800
  empty "every scheduled area fits beside the core" each_scheduled unless fits_beside_core
  areas=$(sed -nE 's/^area_([a-z0-9_]+)\(\).*/\1/p' dev/areas/*.sh | tr _ - | sort)
  equal "every area has a budget" "$(printf '%s\n' "${!BUDGET[@]}" "${!WHOLE_BUDGET[@]}" | sort -u)" "$areas"
}

shards() {
  local count shard area seconds areas
  mapfile -t areas < <(printf '%s\n' "${!BUDGET[@]}" "${!WHOLE_BUDGET[@]}" | sort -u)
  count=$(grep -oP "'\K\[1,[0-9, ]+]" .github/workflows/tests.yml | jq length)
  equal "each area is in one shard" "$(for shard in $(seq "$count"); do shard_areas "$shard" "$count" "${areas[@]}"; done | sort | xargs)" "${areas[*]}"
  for shard in $(seq "$count"); do
    seconds=0
    for area in $(shard_areas "$shard" "$count" "${areas[@]}"); do seconds=$((seconds + $(whole_budget "$area"))); done
    succeeds "weekly shard $shard leaves half of its six hours for compiling" test "$seconds" -le $((3 * 3600))
  done
}

inputs() {
  local area
  mkdir "$WORK/inputs"
  cache_graphs
  for area in "${SCHEDULED[@]}"; do input_files "$area" | tr '\0' '\n' >"$WORK/inputs/$area"; done
  empty "every declared input exists" unmatched_pathspecs
  empty "what an area reads is among its inputs" each_scheduled undeclared_files
  equal "a change to the chart makes the Helm areas due" "$(areas_with deploy/chart/values.yaml)" 'helm helm-tunnel publish'
  equal "a page of the manual makes only the areas due that run its commands" "$(areas_with docs/install/install.md)" 'helm helm-tunnel'
  empty "most pages make no area due" areas_with docs/detect/policies.md
  lacks "no page makes the virtual machines due" '^docs/' cat "$WORK/inputs/vm"
  check "a crate makes the areas of its dependents due" '\bvm\b' areas_with crates/formats/pcapng/src/lib.rs
  lacks "but not the others" '^crates/cluster/operator/src/' cat "$WORK/inputs/vm"
  equal "a test makes only its own area due" "$(areas_with crates/testing/testbed/tests/faults/main.rs)" cluster-faults
  refuses "a selector without a target is an error" 'no crate has test:none' crate_pathspecs test:none
}

crate_inputs() {
  local feature='with_entries(if .key | startswith("kube@") then .value.build += ["feature"] else . end)'
  equal "trawl-standalone makes no VM, Helm or cluster area due" "$(areas_with crates/node/standalone/src/main.rs)" 'debian debian-13 dev evidence nix'
  equal "nor does a web page" "$(areas_with crates/trawlctl/ui/src/live.js)" 'api-tools debian debian-13 dev hostile macos nix store'
  empty "the other areas open no page" uses_without crates/trawlctl/ui '"ui"|TestUi::|(trawlctl|TRAWLCTL).* ui\b|capture(", "| )report\b'
  empty "an area without trawl-appliance does not call it" uses_without crates/node/appliance trawl_appliance
  check "the other crates inside trawlctl make Helm due" '\bhelm helm-tunnel\b' areas_with crates/trawlctl/client/src/lib.rs
  check "such a crate counts without trawlctl" '\bdev\b' areas_with crates/trawlctl/view/src/lib.rs
  equal "of the benchmarks and the tests of promises, only Nix reads the manifests" \
    "$(cd "$WORK/inputs" && grep -E '^crates/testing/(bench|promises)/' -- * | xargs)" "$(echo nix:crates/testing/{bench,promises}/Cargo.toml)"
  empty "Nix has every program as an input" programs_unknown_to_nix
  equal "only Nix reads all of Cargo.lock" "$(areas_with Cargo.lock)" nix
  equal "a new feature of a dependency makes an area due that links it" "$(state_after notify "$feature")" due
  equal "but no other area" "$(state_after vm "$feature")" unchanged
}

script_inputs() {
  empty "the file of an area makes only that area due" each_scheduled unless has_only_own_area_file
  empty "the scripts of its steps are among its inputs" each_scheduled undeclared_scripts
  equal "a library makes the areas due that load it, also through another" "$(areas_with dev/lib/container-root.sh)" 'debian debian-13'
  equal "the module of jq that builds the chart makes its areas due" "$(areas_with dev/lib/changes.jq)" 'helm helm-tunnel publish'
  equal "a toolchain makes the areas due that run it" "$(areas_with dev/toolchain/hubble/go.mod)" 'cluster cluster-faults hubble'
  empty "scripts load their libraries in a form that the schedule follows" unfollowed_loads
}

# run SCRIPT: a new run in the checkout $REPO, which has the areas a, b and c, each with the file of its name as input.
# Prints the results of its steps, and the areas that are still due. An area fails when its file says so.
run() {
  rm -rf "$WORK/results"; mkdir "$WORK/results"; touch "$WORK/results/steps"
  env DEV_DIR="$DEV_DIR" WORK="$WORK" TRAWL_REPO="$REPO" XDG_CACHE_HOME="$WORK/cache" TRAWL_PROGRAMS='' bash -euo pipefail -c '
    for lib in lib/{common,testing,faults} schedule/{plan,inputs,due}; do . "$DEV_DIR/$lib.sh"; done
    RESULTS=$WORK/results PASSED_AREAS=$WORK/passed TRAWL_DEV_STATE=$WORK/state REVISION=abc RESUME="" SHORT=1
    SCHEDULED=(a b c) COMMON_INPUTS="" INPUTS=([a]=a [b]="b b.d" [c]=c) BUDGET=([a]=100 [b]=500 [c]=100)
    cargo() { false; }
    rustc() { echo "${COMPILER:-1}"; }
    for area in a b c; do eval "area_$area() { \${HOOK:-:}; grep -qv fails \$TRAWL_REPO/$area; report_step $area passed -; }"; done
    '"${1:-}"'
    find_due_areas; run_areas_that_fit "${DUE[@]}"
    due=$(due_areas); report_areas_not_run "$due"; print_budgets; print_due "$due"' >"$WORK/output" 2>&1 || true
  echo "$(awk '{ print $1, $2 }' "$WORK/results/steps" | paste -sd,); $(tail -n 1 "$WORK/output" | cut -d . -f 1)"
}

decisions() {
  local area no_time='RUN_LIMIT=0' time_for_small='RUN_LIMIT=400'
  REPO=$WORK/repo
  git init --quiet "$REPO"
  for area in a b c; do echo 1 >"$REPO/$area"; done
  equal "an area that never passed is due, and runs if it fits" "$(run "$time_for_small")" 'a passed,c passed,b due; still due: b'
  equal "an area that did not run is not reported as passed" "$(run)" 'b passed,a skipped,c skipped; no area is due'

  cp -r "$REPO" "$WORK/clone"; REPO=$WORK/clone
  equal "another path and new times make nothing due" "$(run)" 'a skipped,b skipped,c skipped; no area is due'
  echo 2 >"$REPO/c"
  equal "a changed input makes its area due" "$(run "$no_time")" 'a skipped,b skipped,c due; still due: c'
  check "the report names the input" 'not run: c has changed' cat "$WORK/results/steps"
  echo 1 >"$WORK/cache/trawl/areas/c.due"; echo 2 >"$REPO/a"
  equal "the longest overdue runs first" "$(run)" 'c passed,a passed,b skipped; no area is due'

  touch "$REPO/b.d"
  check "a new file is a change" '^b passed' run
  chmod +x "$REPO/b.d"
  check "so is a new mode" '^b passed' run
  git -C "$REPO" add b.d; rm "$REPO/b.d"
  check "and a deleted file" '^b passed' run
  check "another compiler makes every area due" 'still due: . . .$' run "$no_time COMPILER=2"

  echo fails >"$REPO/a"
  equal "an area that fails stays due" "$(run)" 'a FAILED,b skipped,c skipped; still due: a'
  echo 2 >"$REPO/a"; run >/dev/null
  check "a failure cancels a pass with the same inputs" 'still due: a$' run 'HOOK=false; run_areas a; RUN_LIMIT=0'
  check "an area stays due if its inputs change while it runs" '^a passed.*still due: a$' run 'edit() { echo 3 >"$TRAWL_REPO/a"; }; HOOK=edit'
  check "a pass with programs from elsewhere is not recorded" '^a passed.*still due: a$' run 'TRAWL_PROGRAMS=/elsewhere'
  check "an area whose inputs cannot be read is due" 'still due: . . .$' run "$no_time; git() { false; }"

  run "$no_time; report_time a 130; report_time b 500" >/dev/null
  equal "only an overrun is marked" "$(grep OVER "$WORK/output" | xargs)" 'a 130 s 100 s OVER BUDGET by 30 s'
}

definitions
budgets
shards
inputs
crate_inputs
script_inputs
decisions
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
