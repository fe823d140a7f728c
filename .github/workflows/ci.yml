name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    # New advisories appear without a commit.
    - cron: "17 4 * * *"
  # A release waits for it.
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  run:
    strategy:
      fail-fast: false
      matrix:
        command:
          # Together these are `bash .ci/run --all`.
          - bash .ci/test && bash .ci/test rust
          - bash .ci/test lint builds
          - bash .ci/test sdk api agents mcp clouds clients models presidio
          - bash .ci/test batches recordings fixtures histories twin operations
          - bash .ci/test console catalog manual
          - bash .ci/test chart image cluster
          - bash .ci/test regions
          # What `cargo install` does.
          - cargo build --release --locked --package tidegate
          - bash .ci/test fuzz
    runs-on: ubuntu-latest
    timeout-minutes: 90
    env:
      # The hosted runner reaches everything, so nothing may be skipped for being out of reach.
      TIDEGATE_REQUIRE_NETWORK: "1"
      CARGO_TARGET_DIR: ${{ github.workspace }}/target
      # Ubuntu's Chromium is a snap.
      CHROMIUM: /usr/bin/google-chrome
    steps:
      - uses: actions/checkout@v5
        with:
          # A test upgrades from the chart of the last released commit.
          fetch-depth: 0
      - name: Toolchain of `rust-version`
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal --component clippy --component rustfmt
          rustup default "$version"
      # It installs llama.cpp, Docker Compose and the language model of Presidio.
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry
            target
          key: target-${{ strategy.job-index }}-${{ runner.os }}-${{ hashFiles('Cargo.toml', 'Cargo.lock') }}
          restore-keys: target-${{ strategy.job-index }}-${{ runner.os }}-
      - name: ${{ matrix.command }}
        env:
          COMMAND: ${{ matrix.command }}
        # Tests of meshes and full disks need root.
        run: sudo --preserve-env env "PATH=$PATH" bash -c "$COMMAND"
      - name: Logs of what failed
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: target/ci/*.log
