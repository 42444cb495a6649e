# shellcheck shell=bash
about="the Nix files, as far as that is possible without a binary cache"
tiers='due:100'
budget=140 whole_budget=900
needs='root go'
packages='@base @build @nix'
# The checks read what each program includes, and the licence of each crate.
inputs='@images bin:crdgen bin:trawl-appliance bin:trawl-notify bin:trawl-standalone bin:trawl-testbed bin:trawl-traffic bin:trawlctl
  Cargo.lock *Cargo.toml deny.toml *.nix flake.lock nixos-modules images crds deploy :!deploy/chart .github @kubernetes dev/analyzers
  dev/demo dev/linters/rust-version dev/nix dev/nix-check dev/sbom dev/tests/lock.sh README.md docs/install/appliance.md
  docs/reference/nixos-options.md'

area_nix() {
  if [ -n "$SHORT" ]; then
    run_step "nix: without mutations" "$DEV_DIR/nix-check" --no-mutations --except sources
  else
    run_step nix "$DEV_DIR/nix-check" --except sources
  fi
}
