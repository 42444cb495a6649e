# shellcheck shell=bash
# Which areas of dev/test run when, and how long each may take. dev/tests/schedule.sh checks these tables.

# Seconds for the gate and the core together, and for a whole run of the tier 'ci'.
CORE_LIMIT=1200 RUN_LIMIT=1800

GATE=(lint build unit)
# 'ci' always runs these after the gate.
CORE=(kernel api smoke)
# 'ci' runs these when they are due.
SCHEDULED=(evidence cluster cluster-faults helm helm-tunnel hostile kernel-load api-tools vm nix search siem notify debian publish store switch hubble dev)

# Seconds that an area may take in 'ci', on two cores, with nothing to compile or download.
declare -A BUDGET=(
  [lint]=40 [build]=10 [unit]=240
  [kernel]=320 [api]=390 [smoke]=200
  [evidence]=160 [hostile]=90 [kernel-load]=200 [api-tools]=180
  [cluster]=530 [cluster-faults]=510 [helm]=520 [helm-tunnel]=260 [publish]=240
  [vm]=280 [nix]=140 [search]=120 [siem]=50 [notify]=50 [debian]=135 [store]=200 [switch]=130 [hubble]=90 [dev]=50
)
# The same for the areas that have slow parts, when they run whole, and for those that only 'full' runs.
declare -A WHOLE_BUDGET=(
  [build]=60 [unit]=300 [kernel]=900 [api]=900 [cluster]=2400 [helm]=990 [vm]=2400 [nix]=900 [debian]=400 [store]=600 [dev]=1200
  [sources]=600 [logging]=60 [fuzz]=900 [cilium]=300 [upgrade]=600 [helm-upgrade]=1500 [operations]=1500 [slow]=2400 [faults]=4200
  [embedded]=2400 [appliance]=7800 [install]=1800 [same-hash]=5400 [ui-load]=4200 [browser]=600 [updates]=600
  [debian-upgrade]=300 [portable]=120 [macos]=60 [clean-root]=7200
)

# whole_budget AREA: prints the seconds that the area may take with its slow parts.
whole_budget() { echo "${WHOLE_BUDGET[$1]:-${BUDGET[$1]}}"; }

# The inputs of a scheduled area are Git pathspecs, and these selectors:
#   bin:NAME       the crate of this program and the crates that it depends on; bin:* stands for all programs
#   test:NAME      the integration tests of this name in every crate, and the crates that they depend on
#   example:NAME   the same for an example
# The manifest of any crate can turn on a feature for all.
COMMON_INPUTS='Cargo.lock *Cargo.toml rust-toolchain.toml .config dev/lib dev/test dev/tool dev/toolchain dev/tests/checks.sh'
# What the crates include or read from outside their own directories.
INCLUDED='crds deploy/base deploy/samples images/examples crates/adapters/analyzer/config'
INSTALLATION="bin:* $INCLUDED deploy images dev/analyzers dev/cluster"
CLUSTER_INPUTS="$INSTALLATION :!deploy/chart test:cluster dev/manifests dev/s3 dev/hubble docs/reference/metrics.md"
RELEASE='dev/release images/parts.sh dev/sbom dev/licenses dev/licenses.d'
HELM_INPUTS="$INSTALLATION $RELEASE dev/tests/helm.sh dev/tests/helm-pods.sh docs/install/install.md docs/install/upgrade.md docs/operate/troubleshooting.md docs/detect/notifications.md"
declare -A INPUTS=(
  [cluster]=$CLUSTER_INPUTS
  [cluster-faults]="$CLUSTER_INPUTS test:faults"
  [helm]="$HELM_INPUTS dev/tests/chart*.sh"
  [helm-tunnel]=$HELM_INPUTS
  [publish]="$INSTALLATION $RELEASE dev/publish dev/tests/publish.sh"
  [evidence]="test:evidence bin:trawl-captured $INCLUDED images"
  [hostile]="test:hostile $INCLUDED dev/analyzers"
  [kernel-load]="test:kernel $INCLUDED deploy/systemd deploy/captured-seccomp.json dev/analyzers"
  [api-tools]="test:api $INCLUDED deploy :!deploy/chart dev/control-plane docs/operate/audit.md"
  [vm]='bin:trawl-captured bin:trawl-traffic vm-tests/attach vm-tests/lib vm-tests/nics vm-tests/run vm-tests/zero-copy'
  [nix]="$INSTALLATION :!deploy/chart *.nix flake.lock nixos-modules dev/nix dev/nix-check dev/tests/lock.sh .github dev/sbom deny.toml docs/reference/nixos-options.md"
  [search]="test:search $INCLUDED deploy/components/search images/oci.sh dev/tests/search-engine.sh"
  [siem]='deploy/logging crates/testing/fixtures/stored docs/observation.schema.json dev/tests/siem*'
  [notify]="test:notify $INCLUDED"
  [debian]="bin:trawl-captured bin:trawl-notify bin:trawl-standalone bin:trawl-traffic bin:trawlctl $INCLUDED deploy/debian deploy/systemd dev/analyzers
    $RELEASE dev/tests/debian.sh dev/tests/one-machine.sh docs/install/one-machine.md CHANGELOG.md"
  [store]="bin:* test:store $INCLUDED deploy/overlays/s3 dev/control-plane dev/s3 dev/tests/stores.sh docs/install/stores.md"
  [switch]="test:switch $INCLUDED dev/tests/routeros-*"
  [hubble]="test:hubble $INCLUDED dev/hubble"
  [dev]="bin:trawl-captured bin:trawl-standalone example:view $INCLUDED deploy/components/monitoring dev/analyzers dev/demo
    .ci dev/schedule/due.sh dev/tests/rules.sh dev/tests/runner.sh dev/tests/shared-tree.sh"
)
