name: chart

on:
  push:
    branches: [main]
    paths: [".ci/**", ".github/workflows/chart.yml", "Dockerfile", "crates/tidegate/**", "crates/config/**", "crates/catalog/**", "helm/**"]
  pull_request:
    paths: [".ci/**", ".github/workflows/chart.yml", "Dockerfile", "crates/tidegate/**", "crates/config/**", "crates/catalog/**", "helm/**"]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: chart-${{ github.ref }}
  cancel-in-progress: true

jobs:
  binary:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          # The chart of the newest tag is what releases are upgraded from.
          fetch-depth: 0
      - name: Toolchain of `rust-version`
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal
          rustup default "$version"
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry
            target
          key: target-chart-${{ runner.os }}-${{ hashFiles('Cargo.toml', 'Cargo.lock') }}
          restore-keys: target-chart-${{ runner.os }}-
      - name: Every example and region
        run: bash .ci/test chart --whole
      - run: bash .ci/image build
      - uses: actions/upload-artifact@v4
        with:
          name: tidegate
          path: target/debug/tidegate

  cluster:
    needs: binary
    strategy:
      fail-fast: false
      matrix:
        include:
          # The oldest release of Kubernetes that the chart is for, and whichever kind takes by itself.
          - { helm: v3.22.1, kubernetes: "kindest/node:v1.30.13" }
          - { helm: v4.3.2, kubernetes: "" }
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v5
        with:
          name: tidegate
          path: binary
      - uses: azure/setup-helm@v4
        with:
          version: ${{ matrix.helm }}
      - name: Install, test, upgrade, roll back, uninstall
        env:
          KIND_IMAGE: ${{ matrix.kubernetes }}
        run: chmod +x binary/tidegate && bash .ci/kind binary/tidegate
      - name: Logs of what failed
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: target/ci/*.log
