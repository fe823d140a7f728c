name: catalog

on:
  schedule:
    - cron: "41 5 * * 1"
  workflow_dispatch:

permissions:
  contents: write
  pull-requests: write

jobs:
  propose:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - name: Read the newest price list
        run: |
          bash .ci/catalog latest > "$RUNNER_TEMP/plan"
          bash .ci/test catalog >> "$RUNNER_TEMP/plan" || echo '! the cross-check fails' >> "$RUNNER_TEMP/plan"
          TIDEGATE_UPDATE_GOLDEN=1 cargo test --locked -p tidegate --test integration docs::
      - name: Open or update the pull request
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          { echo '```diff'; head -n 400 "$RUNNER_TEMP/plan"; echo '```'; } > "$RUNNER_TEMP/body"
          git switch --create catalog-refresh
          git -c user.name='github-actions[bot]' -c user.email='41898282+github-actions[bot]@users.noreply.github.com' \
            commit --all --message 'catalog: refresh prices'
          git push --force origin catalog-refresh
          gh pr create --title 'catalog: refresh prices' --body-file "$RUNNER_TEMP/body" || gh pr edit --body-file "$RUNNER_TEMP/body"
