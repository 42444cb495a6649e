# Every change gets the tier 'ci', and main gets the tier 'full' once a week. Clusters need root, network namespaces and
# mounts: hence the privileges.
name: tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 1 * * 6"
  workflow_dispatch:

permissions:
  contents: read

env:
  TIER: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 'ci' || 'full' }}

jobs:
  macos:
    runs-on: macos-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      - run: cargo run --locked --package trawlctl -- --version

  # The analyzers that users get: the programs of the chart's default images.
  analyzers:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: debian:12
      options: --privileged --cgroupns=host --init --volume /mnt:/var/tmp
    env:
      TRAWL_ANALYZER_IMAGES: chart
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends build-essential bzip2 ca-certificates curl git skopeo
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: dtolnay/rust-toolchain@stable
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: bash .ci/run zeek cuts evidence updates connections

  all:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ (github.event_name == 'push' || github.event_name == 'pull_request') && 90 || 360 }}
    # A job may take six hours, which is too little for all of 'full'.
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request') && '[1]' || '[1, 2, 3, 4, 5, 6]') }}
    container:
      image: debian:12
      # containerd lays its images over each other, which a container's own root does not allow.
      # With cgroup v2, only the host's top cgroup may both hold processes and pass controllers on.
      options: --privileged --cgroupns=host --init --volume /mnt:/var/tmp
    steps:
      - run: apt-get update && apt-get install --yes --no-install-recommends build-essential bzip2 ca-certificates curl git
      - uses: actions/checkout@v4
        with:
          # The test of an upgrade builds an old commit.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v5
        with:
          go-version-file: dev/toolchain/kubernetes/go.mod
          cache: false
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - uses: dtolnay/rust-toolchain@stable
        with:
          components: clippy, rustfmt
      # The newest stable Rust builds and tests, and a pinned one lints.
      - run: dev/lint-rust install
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # Debian has no Fluent Bit, so this is the package of its makers.
      - if: env.TIER == 'full'
        run: |
          curl -fsS -o /etc/apt/keyrings/fluent-bit.asc https://packages.fluentbit.io/fluentbit.key
          echo 'deb [signed-by=/etc/apt/keyrings/fluent-bit.asc] https://packages.fluentbit.io/debian/bookworm bookworm main' \
            >/etc/apt/sources.list.d/fluent-bit.list
          apt-get update && apt-get install --yes --no-install-recommends fluent-bit
          echo /opt/fluent-bit/bin >>"$GITHUB_PATH"
      # Kubernetes, etcd and the S3 server: keyed by what decides their bytes.
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/trawl/*
            !~/.cache/trawl/ci
          key: tools-${{ env.TIER }}-${{ matrix.shard }}-${{ hashFiles('dev/toolchain/**', 'dev/lib/tools.sh', 'dev/lib/prebuilt.sh') }}
      - if: env.TIER == 'full'
        run: bash .ci/run full --shard ${{ matrix.shard }}/${{ strategy.job-total }}
      - if: env.TIER == 'ci'
        run: bash .ci/run ci
      # A hosted runner compiles everything, which leaves 'ci' no time for the areas that are due.
      - if: env.TIER == 'ci'
        run: bash .ci/run due
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: results-${{ matrix.shard }}
          path: ~/.cache/trawl/ci/target/dev-test
