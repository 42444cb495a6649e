# shellcheck shell=bash
# For the areas that run a demo.

# demo [cluster | embedded]: with the programs that the tests have compiled.
demo() {
  cargo build --workspace --bins && dev/demo "$@" --binaries "$(target_directory)/debug"
}
