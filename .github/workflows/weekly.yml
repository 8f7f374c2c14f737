# The release checks that can find something new without any change: new seeds, fuzzing and advisories.
name: Weekly

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.check }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - check: simulation
          - check: fuzz
            tool: cargo-fuzz
          - check: advisories
            tool: cargo-deny
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # Before Rust is pinned, because the tool may need a newer compiler than Bosun does.
      - if: matrix.tool
        run: cargo install --locked ${{ matrix.tool }}
      - run: .ci/install-rust
      - run: scripts/release-checks ${{ matrix.check }}
      - name: Keep the inputs that have failed
        if: failure() && matrix.check == 'fuzz'
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-inputs
          path: target/fuzz/artifacts
