# Runs the default tests. `.ci/run` also has the slow ones and those that need real servers or a browser.
name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-15]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    env:
      CARGO_INCREMENTAL: 0
    steps:
      # The space in the path catches missing quotes.
      - uses: actions/checkout@v5
        with:
          path: redis cluster sim
      - run: cargo test --locked --no-fail-fast
        working-directory: redis cluster sim

  install-from-git:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: cargo install --debug --locked --root "$RUNNER_TEMP" --git "file://$PWD" --rev "$GITHUB_SHA" redis-cluster-sim
      - run: release/smoke-test "$RUNNER_TEMP/bin/sim"
