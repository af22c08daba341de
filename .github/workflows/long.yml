name: long

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: 0

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: echo "parts=$(make long-parts | jq -cR 'split(" ")')" >>"$GITHUB_OUTPUT"

  part:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-24.04
    container:
      # Debian 12: binaries built there also run on older systems.
      image: rust:1.100-bookworm
      # For network namespaces, systemd-nspawn, and a simulation without address space randomization.
      options: --init --privileged
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
        with:
          # The releases are built from their commits.
          fetch-depth: 0
      - uses: ./.github/actions/debian
      - if: matrix.part == 'all-clients' || matrix.part == 'linearizability' || matrix.part == 'packaging'
        uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - if: matrix.part == 'all-clients'
        uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - if: matrix.part == 'all-clients'
        run: DEBIAN_FRONTEND=noninteractive apt-get install -y -qq maven postgresql rsyslog-kafka tshark
      - run: make ${{ matrix.part }}
      - uses: actions/cache/save@v5
        if: matrix.part == 'released'
        with:
          path: ~/.cache/quorate/releases
          key: releases-${{ hashFiles('chaos-tests/released/releases.txt', 'chaos-tests/released/generate.sh') }}
      - if: matrix.part == 'artifacts' && github.ref_type == 'tag'
        uses: actions/upload-artifact@v6
        with:
          name: candidate
          path: dist/
          retention-days: 1
