name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
      - run: test "$GITHUB_REF_NAME" = "v$(packaging/version.sh)"

  test:
    needs: version
    uses: ./.github/workflows/test.yml

  long:
    needs: version
    uses: ./.github/workflows/long.yml

  # The files that the long tier has built and installed get the name of the release once all tiers have passed.
  publish:
    needs: [test, long]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: candidate
          path: dist/
      - uses: actions/upload-artifact@v6
        with:
          name: quorate-${{ github.ref_name }}
          path: dist/
