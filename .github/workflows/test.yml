name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

env:
  CARGO_INCREMENTAL: 0

jobs:
  readme:
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-24.04, ubuntu-24.04-arm, macos-15]
        rust: ["1.100", stable]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install ${{ matrix.rust }} && rustup default ${{ matrix.rust }}
      - run: make demo && target/debug/quorate local stop --dir .demo/cluster
      - run: make test
      - run: make test TIER=ci

  ci:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
      # For network namespaces, and a simulation without address space randomization.
      options: --init --privileged
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/debian
      - run: bash .ci/run
