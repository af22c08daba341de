name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    # Debian 12: binaries built there also run on older systems.
    container: rust:1.95-bookworm
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: git config --global safe.directory "$PWD"
      - run: test "$GITHUB_REF_NAME" = "v$(packaging/version.sh)"
      - run: rustup target add aarch64-unknown-linux-gnu && make cross-tools
      - run: make release
      - uses: actions/upload-artifact@v4
        with:
          name: quorate-${{ github.ref_name }}
          path: dist/
