# Runs `.ci/run` for the other workflows.
name: stages

on:
  workflow_call:
    inputs:
      arguments:
        description: The arguments of `.ci/run`
        type: string
        required: true
      timeout-minutes:
        type: number
        default: 60

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    # The browser tests install Debian's Chromium.
    container:
      image: rust:1.100-bookworm
      # Real servers on virtual time turn off address randomisation.
      options: --init --security-opt seccomp=unconfined
    timeout-minutes: ${{ inputs.timeout-minutes }}
    env:
      CARGO_INCREMENTAL: 0
    steps:
      - run: apt-get update && apt-get install --yes python3-pip python3-venv
      - run: rustup component add clippy rustfmt
      - run: git config --global --add safe.directory '*'
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
      - run: .ci/run ${{ inputs.arguments }}
