# shellcheck shell=bash
# The version of this checkout, for scripts that may run without Rust.

trawl_version() { sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"$/\1/p' "$DEV_DIR/../Cargo.toml"; }

# newest_changes: the first section of the changelog, without its heading.
newest_changes() { awk '/^## / { section++; next } section == 1' "$DEV_DIR/../CHANGELOG.md"; }
