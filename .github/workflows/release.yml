name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  chart:
    uses: ./.github/workflows/chart.yml

  long:
    uses: ./.github/workflows/long.yml

  binary:
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - name: Toolchain of `rust-version`
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal --component llvm-tools
          rustup default "$version"
      - name: The binary that docs/internals/performance.md measures, with the C library in it
        run: |
          bash .ci/image build pgo
          install -D target/pgo/tidegate "release/tidegate-${{ matrix.architecture }}"
      # It installs Docker Compose for `.ci/image check`.
      - uses: mamba-org/setup-micromamba@v2
      - name: It runs as the image does
        run: bash .ci/image check "release/tidegate-${{ matrix.architecture }}"
      - uses: actions/upload-artifact@v4
        with:
          name: tidegate-${{ matrix.architecture }}
          path: release/tidegate-${{ matrix.architecture }}

  publish:
    needs: [binary, ci, chart, long]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
      # Signatures name this workflow instead of a key that somebody would have to keep.
      id-token: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v5
        with:
          pattern: tidegate-*
          path: release
          merge-multiple: true
      # From version 4 on it installs cosign 3, which `bash .ci/release test` signs with.
      - uses: sigstore/cosign-installer@v4.1.2
      - name: Images, wheels, chart, checksums, contents, signatures
        env:
          GITHUB_TOKEN: ${{ github.token }}
          OWNER: ${{ github.repository_owner }}
        run: |
          for tool in "buildah login" "cosign login" "helm registry login"; do
            echo "$GITHUB_TOKEN" | $tool --username "$GITHUB_ACTOR" --password-stdin ghcr.io
          done
          bash .ci/release release "ghcr.io/${OWNER,,}"
      - name: The release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes release/*
      - uses: actions/upload-artifact@v4
        with:
          name: wheels
          path: release/*.whl

  # CONTRIBUTING.md says how to turn this on.
  pypi:
    if: vars.PUBLISH_TO_PYPI == 'true'
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: pypi
    permissions:
      # PyPI trusts this workflow, so there is no token.
      id-token: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: wheels
          path: dist
      - uses: pypa/gh-action-pypi-publish@release/v1
