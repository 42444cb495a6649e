# A tag builds and publishes every part of a release. A part that fails does not hold the others back.
name: release

on:
  push:
    tags: ["v*"]
  # Builds all, and publishes nothing.
  workflow_dispatch:

permissions:
  contents: write
  packages: write
  # cosign signs with the identity of the workflow.
  id-token: write

jobs:
  part:
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        # Debian 12 has the oldest libraries that the packages support.
        include:
          - {part: cluster, builds: cluster, runner: ubuntu-latest, container: "docker.io/library/debian:12"}
          - {part: debian, builds: debian, runner: ubuntu-latest, container: "docker.io/library/debian:12"}
          - {part: trawlctl-x86_64-linux, builds: trawlctl, runner: ubuntu-latest, container: "docker.io/library/debian:12"}
          - {part: trawlctl-aarch64-linux, builds: trawlctl, runner: ubuntu-24.04-arm, container: "docker.io/library/debian:12"}
          - {part: trawlctl-aarch64-darwin, builds: trawlctl, runner: macos-latest, container: ""}
          - {part: appliance, builds: appliance, runner: ubuntu-latest, container: ""}
    uses: ./.github/workflows/release-part.yml
    with:
      part: ${{ matrix.part }}
      builds: ${{ matrix.builds }}
      runner: ${{ matrix.runner }}
      container: ${{ matrix.container }}
