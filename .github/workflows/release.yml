# A tag builds the images and trawlctl, and publishes them with its release, so that users need not compile.
name: release

on:
  push:
    tags: ["v*"]
  # Builds all, and publishes nothing.
  workflow_dispatch:

permissions:
  contents: read

jobs:
  images:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/nix
      - name: nixpkgs and the analyzers are patched
        run: images/lock check
        continue-on-error: ${{ github.ref_type != 'tag' }}
      - name: The tag names the version
        if: github.ref_type == 'tag'
        run: test "v$(nix eval --raw .#trawl.version)" = "$GITHUB_REF_NAME"
      - name: The embedded image boots and captures
        run: nix build --no-link --print-build-logs .#checks.x86_64-linux.vm-test-embedded
      - run: nix shell --inputs-from . nixpkgs#zstd --command images/collect files
      - uses: actions/upload-artifact@v4
        with:
          name: images
          path: files
          compression-level: 0

  # By cargo, because a program that Nix has built runs only with its store.
  trawlctl:
    strategy:
      matrix:
        include:
          - {runner: ubuntu-22.04, system: x86_64-linux}
          - {runner: macos-latest, system: aarch64-darwin}
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install --yes libpcap-dev
      - run: cargo build --release --locked --package trawlctl && target/release/trawlctl --version
      - run: tar -czf trawlctl-${{ matrix.system }}.tar.gz -C target/release trawlctl
      - uses: actions/upload-artifact@v4
        with:
          name: trawlctl-${{ matrix.system }}
          path: trawlctl-*.tar.gz

  publish:
    if: github.ref_type == 'tag'
    needs: [images, trawlctl]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - run: sha256sum -- * >"$RUNNER_TEMP/SHA256SUMS" && mv "$RUNNER_TEMP/SHA256SUMS" .
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes -- *
        env:
          GH_TOKEN: ${{ github.token }}
