# All checks are in .ci/run, so that a contributor can run the same ones. This file prepares a machine for each part.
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
  parts:
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: list
        run: echo "names=$(.ci/run --list | jq --raw-input --null-input --compact-output '[inputs]')" >>"$GITHUB_OUTPUT"

  check:
    name: ${{ matrix.part }}
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          # tests/trials/build-release builds the previous release from the history.
          fetch-depth: 0
          persist-credentials: false
      - run: .ci/install-rust
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/cache@v4
        with:
          path: ~/.cache/bosun
          key: builds-${{ matrix.part }}-${{ hashFiles('Cargo.lock', 'proto/released/*') }}
          restore-keys: builds-${{ matrix.part }}-
      # Ubuntu 24.04 allows user namespaces only to programs with an AppArmor profile, and the test programs have none.
      - name: Allow user namespaces
        run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
      # As root, because tests create network namespaces, mounts and control groups.
      - name: Run the part
        run: sudo env "PATH=$PATH" "HOME=$HOME" CI=true .ci/run ${{ matrix.part }}
