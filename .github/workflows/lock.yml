# Proposes an update of flake.lock once a week. The repository's settings must allow Actions to create pull requests.
name: lock

on:
  schedule:
    - cron: "29 3 * * 1"
  workflow_dispatch:

permissions:
  actions: write
  contents: write
  pull-requests: write

concurrency: lock

jobs:
  propose:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: cachix/install-nix-action@v31
      - name: Update the lock, and open or refresh the pull request
        shell: bash
        env:
          GH_TOKEN: ${{ github.token }}
          BRANCH: update-flake-lock
          TITLE: "images: update flake.lock"
        run: |
          body=$RUNNER_TEMP/body
          images/lock update 2>&1 | sed 's/^/    /' | tee "$body"
          if git diff --quiet; then exit 0; fi
          git -c user.name='github-actions[bot]' -c user.email='github-actions[bot]@users.noreply.github.com' commit --all --message "$TITLE"
          # An update is worth proposing even if a release would still refuse it.
          images/lock check 2>&1 | sed 's/^/    /' | tee --append "$body" || true
          git push --force origin "HEAD:refs/heads/$BRANCH"
          number=$(gh pr list --head "$BRANCH" --json number,isCrossRepository --jq '.[] | select(.isCrossRepository | not).number')
          if [ -n "$number" ]; then
            gh pr edit "$number" --body-file "$body"
          else
            gh pr create --head "$BRANCH" --title "$TITLE" --body-file "$body"
          fi
          # A push with the workflow's own token starts no workflow.
          gh workflow run flake.yml --ref "$BRANCH"
