# shellcheck shell=bash
about="a release is signed, pushed to a registry, and installed from there up to a verified download; needs micromamba"
tiers='due:150'
budget=240
needs='root go helm'
packages='@release @installation docker-registry'
libraries='installation'
inputs='@installation @release dev/lib/changes.jq dev/publish dev/tests/publish.sh'

area_publish() {
  set_up "publish: programs" test_programs
  set_up "publish: cluster" start_cluster publish --dns
  run_step publish "$DEV_DIR/tests/publish.sh"
}
