#!/usr/bin/env bash
# Checks on Linux that trawlctl compiles for macOS. Linking needs Apple's frameworks, and is left to the workflow 'tests'.
set -euo pipefail
PROGRAM=dev/tests/macos.sh
for lib in common packages prebuilt; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/../lib/$lib.sh"
done
TARGET=aarch64-apple-darwin RUST_VERSION=1.96.0 ZIG_VERSION=0.15.2

has_micromamba || die "micromamba is not in PATH; it installs Rust for macOS from conda-forge"
cd "$DEV_DIR/.."
rust=$(prebuilt rust=$RUST_VERSION rust-std-$TARGET=$RUST_VERSION)
# Zig ships the headers of Apple's C library, which ring needs.
zig=$(prebuilt zig=$ZIG_VERSION)
RUSTC=$rust/rustc CC_aarch64_apple_darwin=clang AR_aarch64_apple_darwin=llvm-ar \
  CFLAGS_aarch64_apple_darwin="-isystem $zig/../lib/zig/libc/include/any-macos-any" \
  cargo check --locked --package trawlctl --target $TARGET --target-dir "$(target_directory)/macos"
