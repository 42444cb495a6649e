# shellcheck shell=bash
about="only compiles the tests of all areas"
tiers='gate:20'
budget=10 whole_budget=60
packages='@base @build @lint'
libraries='../../vm-tests/lib/initramfs'

build_tests() { cargo build --workspace --locked --bins --tests; }
build_steps() { "$1" build build_tests; }

area_build() {
  build_steps run_step
  run_step "build: static programs" static_programs
}
