name: long

on:
  schedule:
    - cron: "23 2 * * 6"
  workflow_dispatch:
  # A release waits for it.
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        command:
          - bash .ci/test upgrade
          - cargo build --release --locked --package tidegate && TIDEGATE_BIN=$PWD/target/release/tidegate bash .ci/test soak
          - bash .ci/test phoenix
          - bash .ci/test rust api --whole
          - bash .ci/test mcp batches models console --whole
          - cargo test --release --locked -p tidegate-quality --test simulation -- --ignored
          - cargo test --release --locked -p tidegate-health --test simulation -- --ignored --nocapture --exact scoreboard::scoreboard
          - cargo test --locked -p tidegate --test integration -- --ignored two_minutes_down_of_five
          - bash .ci/test builds --whole
          - bash .ci/test regions --whole
          - cargo matrix
    runs-on: ubuntu-latest
    timeout-minutes: 180
    env:
      # The hosted runner reaches everything, so nothing may be skipped.
      TIDEGATE_REQUIRE_NETWORK: "1"
      # Ubuntu's Chromium is a snap.
      CHROMIUM: /usr/bin/google-chrome
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade suite builds the released commits.
          fetch-depth: 0
      - name: Toolchain of `rust-version`
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal
          rustup default "$version"
      # It installs llama.cpp.
      - uses: mamba-org/setup-micromamba@v2
      - name: ${{ matrix.command }}
        env:
          COMMAND: ${{ matrix.command }}
        # The suites install servers and make network namespaces.
        run: |
          set -o pipefail
          sudo --preserve-env env "PATH=$PATH" bash -c "$COMMAND" | tee "$RUNNER_TEMP/output"
          # `cargo test` passes if its filter matches nothing.
          grep -Eq '^(all tests passed|test result: ok\. [1-9])' "$RUNNER_TEMP/output"
      - name: Logs of what failed
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-long-${{ strategy.job-index }}
          path: target/ci/*.log

  image:
    strategy:
      fail-fast: false
      matrix:
        profile: [dist, pgo]
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - name: The image
        run: |
          docker build --build-arg COMMIT="$GITHUB_SHA" --build-arg PROFILE=${{ matrix.profile }} --tag tidegate .
          docker cp "$(docker create tidegate):/tidegate" "$RUNNER_TEMP/tidegate"
      # It installs Docker Compose for `.ci/image check`.
      - uses: mamba-org/setup-micromamba@v2
      - run: bash .ci/image check "$RUNNER_TEMP/tidegate"
