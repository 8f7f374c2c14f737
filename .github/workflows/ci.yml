# All checks are in .ci/run, so that a contributor can run the same ones. This file only prepares the machine.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          # scripts/build-release builds the previous release from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Install Rust
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal --component clippy,rustfmt
          rustup default "$version"
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/cache@v4
        with:
          path: ~/.cache/bosun
          key: builds-${{ hashFiles('Cargo.lock', 'proto/released/*') }}
          restore-keys: builds-
      # As root, because tests create network namespaces, mounts and control groups.
      - name: Run all checks
        run: sudo env "PATH=$PATH" "HOME=$HOME" CI=true .ci/run
