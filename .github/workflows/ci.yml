name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  quick:
    name: Demo and quick tests (${{ matrix.os }})
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          check-latest: true
          cache: npm
      - run: npm ci
      - run: npm run demo
      - run: npm test

  gate:
    name: All checks and tests
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The tests mount file systems and create network namespaces, and the gate installs Debian's packages.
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
      - run: bash .ci/run
