name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    name: ${{ matrix.suite }}
    strategy:
      fail-fast: false
      matrix:
        suite: [lab-long, unit-long, release-long, docs-long, process-long]
    runs-on: ubuntu-latest
    timeout-minutes: 180
    # The tests mount file systems and create network namespaces, and the script installs Debian's packages.
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          # The previous release is built from the history.
          fetch-depth: 0
      - uses: actions/cache@v4
        with:
          path: ~/.cache/balsa-releases
          key: releases-${{ hashFiles('tests/release/released-build.mjs') }}
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory '*'
      - run: bash .ci/run releases ${{ matrix.suite }}

  seeds:
    name: Fresh simulator seeds
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm
      - run: npm ci
      # Each run continues after the seeds of the one before it, and above those of the gate and the soak. A failure prints its replay command.
      - run: npm run sim -- --from "$((1000000000 + GITHUB_RUN_NUMBER * 3000))" --seeds 3000 --demand-marks

  explore:
    name: Exhaustive searches of the Raft core
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          cache: npm
      - run: npm ci
      - run: npm run explore -- --all
