# One part of a release. The job that runs the build scripts of other projects may neither sign nor publish.
name: release-part

on:
  workflow_call:
    inputs:
      part: {type: string, required: true, description: Names the list of checksums.}
      builds: {type: string, required: true, description: "A part of dev/release, or appliance."}
      runner: {type: string, required: true}
      container: {type: string, required: true}

defaults:
  run:
    shell: bash

env:
  PART: ${{ inputs.part }}
  BUILDS: ${{ inputs.builds }}

jobs:
  build:
    runs-on: ${{ inputs.runner }}
    container: ${{ inputs.container }}
    timeout-minutes: 300
    permissions:
      contents: read
    steps:
      - if: inputs.container
        run: |
          apt-get update && apt-get install --yes --no-install-recommends ca-certificates curl git
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: The scripts need GNU's tools
        if: runner.os == 'macOS'
        run: |
          brew install bash coreutils findutils gnu-tar
          printf '%s\n' "$(brew --prefix)"/{bin,opt/{coreutils,findutils,gnu-tar}/libexec/gnubin} >>"$GITHUB_PATH"
      - uses: actions/checkout@v4
      - name: The tag names the version
        if: github.event_name == 'push'
        run: test "v$(dev/release --version)" = "$GITHUB_REF_NAME"

      - if: inputs.container
        run: dev/packages release
      - if: inputs.builds == 'cluster'
        uses: azure/setup-kubectl@v4
        with:
          version: v1.33.4
      - if: inputs.builds != 'appliance'
        uses: dtolnay/rust-toolchain@stable
      - if: inputs.builds != 'appliance'
        run: dev/release "--$BUILDS" --registry "ghcr.io/$(tr '[:upper:]' '[:lower:]' <<<"$GITHUB_REPOSITORY")" --out release

      - if: inputs.builds == 'appliance'
        uses: ./.github/actions/nix
      - name: nixpkgs and the analyzers are patched
        id: lock
        if: inputs.builds == 'appliance'
        run: images/lock check
        continue-on-error: ${{ github.event_name != 'push' }}
      - name: The embedded image boots and captures
        if: inputs.builds == 'appliance'
        run: nix build --no-link --print-build-logs .#checks.x86_64-linux.vm-test-embedded
      - if: inputs.builds == 'appliance'
        run: nix shell --inputs-from . nixpkgs#zstd --command images/collect release

      - uses: actions/upload-artifact@v4
        with:
          name: ${{ inputs.part }}
          path: release
          compression-level: 0
          if-no-files-found: error
      - name: A tag would publish no appliance with this lock
        if: steps.lock.outcome == 'failure'
        run: exit 1

  # The runner has gh, helm and skopeo.
  publish:
    if: github.event_name == 'push'
    needs: build
    runs-on: ubuntu-latest
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: ${{ inputs.part }}
          path: release
      - uses: sigstore/cosign-installer@v4.0.0
        with:
          cosign-release: v3.0.4
      - run: dev/publish sign release "$PART"
      - if: inputs.builds == 'cluster'
        run: |
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          dev/publish registry release
      - run: dev/publish github release
