#!/bin/sh
# Prints the version of the workspace. Fails if a file that must spell it out has another one.
set -eu
cd "$(dirname "$0")/.."
version=$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml)

if grep -noE '(quorate[a-z-]*[-_:]|^(version|appVersion): )[0-9]+\.[0-9]+\.[0-9]+' \
    docs/operations/install.md packaging/compose.yaml packaging/helm/quorate/Chart.yaml | grep -v "[-_: ]$version\$" >&2; then
    echo "Cargo.toml has version $version; update the lines above" >&2
    exit 1
fi
grep -qE "^## $version( |\$)" CHANGELOG.md || { echo "CHANGELOG.md has no section for version $version; add one" >&2 && exit 1; }
echo "$version"
