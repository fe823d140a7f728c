name: chart

on:
  push:
    branches: [main]
    paths: [".ci/**", ".github/workflows/chart.yml", "Dockerfile", "crates/**", "helm/**", "k8s/**", "docs/operate/kubernetes.md", "docs/operate/backup.md", "docs/operate/move-to-kubernetes.md"]
  pull_request:
    paths: [".ci/**", ".github/workflows/chart.yml", "Dockerfile", "crates/**", "helm/**", "k8s/**", "docs/operate/kubernetes.md", "docs/operate/backup.md", "docs/operate/move-to-kubernetes.md"]
  workflow_dispatch:
  # A release waits for it.
  workflow_call:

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
          # Tests upgrade from the charts of released commits.
          fetch-depth: 0
      - name: Toolchain of `rust-version`
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal
          rustup default "$version"
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry
            target
          key: target-chart-${{ runner.os }}-${{ hashFiles('Cargo.toml', 'Cargo.lock') }}
          restore-keys: target-chart-${{ runner.os }}-
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends prometheus
      - name: Every example and region
        env:
          TIDEGATE_REQUIRE_NETWORK: "1"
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
          # The oldest release of Kubernetes that the chart is for, and the default of `.ci/cluster/kind`.
          - { helm: v3.22.1, kubernetes: "kindest/node:v1.30.13" }
          - { helm: v4.3.2, kubernetes: "" }
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/download-artifact@v5
        with:
          name: tidegate
          path: binary
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: azure/setup-helm@v4
        with:
          version: ${{ matrix.helm }}
      - name: Every scenario, on kind
        env:
          KIND_IMAGE: ${{ matrix.kubernetes }}
          TIDEGATE_BIN: binary/tidegate
          # The hosted runner reaches everything, so the scenarios may not be skipped.
          TIDEGATE_REQUIRE_NETWORK: "1"
        run: chmod +x binary/tidegate && bash .ci/test cluster --whole
      - name: Logs of what failed
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-cluster-${{ strategy.job-index }}
          path: target/ci/*.log
