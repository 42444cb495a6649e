# shellcheck shell=bash
# The inputs that several areas share. An area names a list as @NAME.

. "$DEV_DIR/../images/parts.sh"

# The runner of every area. The libraries that these files load do not count.
COMMON_INPUTS='dev/test dev/lib/common.sh dev/lib/packages.sh dev/lib/testing.sh'

declare -A SHARED_INPUTS=(
  # What the crates include or read from outside their own directories.
  [included]='crds deploy/base deploy/samples images/analyzer-series.json'
  [images]=${RELEASED_IMAGES[*]/#/bin:trawl-}
  [release]='dev/release dev/sbom dev/licenses dev/licenses.d LICENSE'

  [kubernetes]='dev/tool dev/toolchain/kubernetes/go.*'
  [control-plane]='@kubernetes dev/control-plane'
  [hubble]='dev/hubble dev/toolchain/hubble'
  [s3]='dev/s3 dev/toolchain/versitygw deploy/overlays/s3'
  [search-engine]='dev/tool dev/toolchain/victoria-logs'

  [installation]='@images bin:trawl-traffic bin:trawlctl without:trawl-ui crds deploy :!deploy/debian :!deploy/systemd
    @kubernetes dev/cluster dev/toolchain/kube-router dev/analyzers images/analyzer-series.json images/pack'
  # Of the tests in trawl-testbed, only 'search' calls trawl-appliance.
  [cluster-tests]='@installation :!deploy/chart test:cluster without:trawl-appliance @hubble @s3 @search-engine
    dev/manifests dev/lib/office.sh docs/reference/metrics.md'
  [debian-tests]='bin:trawl-captured bin:trawl-notify bin:trawl-standalone bin:trawl-traffic bin:trawlctl @included @release deploy/debian
    deploy/systemd dev/analyzers dev/tests/debian.sh docs/install/one-machine.md docs/install/own-suricata.md CHANGELOG.md'
  [helm-tests]='@installation @release @search-engine dev/lib/changes.jq dev/tests/helm.sh
    docs/install/install.md docs/install/upgrade.md docs/operate/troubleshooting.md docs/detect/notifications.md'
)
