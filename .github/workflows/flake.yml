# The flake with the real nixpkgs: every change evaluates it, and all checks are built once a week.
name: flake

on:
  push:
  pull_request:
  schedule:
    - cron: "43 1 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  evaluate:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: cachix/install-nix-action@v31
      # One process for each output, because all NixOS systems together may not fit into the runner's memory.
      # `nix flake check --no-build` also cannot put the sources that crane reads into the store.
      - name: Every output evaluates on every system
        run: |
          names() { nix eval --no-update-lock-file --raw ".#$1" --apply 'set: toString (builtins.attrNames set)'; }
          evaluate() { echo "$1"; nix eval ".#$1" --apply 'output: output.drvPath or output.program'; }
          systems=$(names packages)
          for system in $systems; do
            evaluate "formatter.$system"
            for kind in apps checks devShells packages; do
              outputs=$(names "$kind.$system")
              for output in $outputs; do evaluate "$kind.$system.$output"; done
            done
          done

  build:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/nix
      # One at a time, because a VM test takes up to 13 GiB of memory, which only the runners of public repositories have.
      - name: Every check passes
        run: |
          checks=$(nix eval --no-update-lock-file --raw .#checks.x86_64-linux --apply 'set: toString (builtins.attrNames set)')
          failed=''
          # The link keeps the programs when the disk images of a test are deleted.
          nix build --out-link "$RUNNER_TEMP/trawl" .#trawl
          for check in $checks; do
            nix build --no-link --print-build-logs ".#checks.x86_64-linux.$check" || failed+=" $check"
            if [[ $check == vm-test-* ]]; then nix store gc; fi
          done
          [ -z "$failed" ] || { echo "These checks failed:$failed"; exit 1; }
      - if: ${{ !cancelled() }}
        run: images/lock check
