name: debian
description: Installs the tools that .ci/run and the long tier expect into the Debian image of Rust

runs:
  using: composite
  steps:
    - shell: bash
      run: |
        git config --global safe.directory '*'
        rustup component add clippy rustfmt
        rustup target add aarch64-unknown-linux-gnu
        apt-get update -qq
        apt-get install -y -qq iproute2 jq kcat python3-pip python3-venv zstd
    - uses: actions/setup-node@v5
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    # The builds of actions/setup-python need a newer C library than that of Debian 12.
    - shell: bash
      run: |
        micromamba create --yes --quiet --prefix /opt/python --channel conda-forge "python=$(cat .python-version)" pip
        echo /opt/python/bin >>"$GITHUB_PATH"
    # The long tier saves it.
    - uses: actions/cache/restore@v5
      with:
        path: ~/.cache/quorate/releases
        key: releases-${{ hashFiles('chaos-tests/released/releases.txt', 'chaos-tests/released/generate.sh') }}
