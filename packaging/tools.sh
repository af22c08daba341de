#!/bin/sh
# Installs the programs that packaging/check.sh needs and that are missing, into DIR/bin. For Debian, as root.
#
#   packaging/tools.sh DIR
set -eu
mkdir -p "$1/bin"
dir=$(realpath "$1")
export DEBIAN_FRONTEND=noninteractive

missing=
for program in shellcheck:shellcheck systemd-analyze:systemd ip:iproute2 socat:socat curl:curl man:man-db lintian:lintian; do
    command -v "${program%%:*}" >/dev/null || missing="$missing ${program#*:}"
done
python3 -c 'import ensurepip' 2>/dev/null || missing="$missing python3-venv"
# shellcheck disable=SC2086
if [ -n "$missing" ]; then apt-get update -qq && apt-get install -y -qq --no-install-recommends $missing >/dev/null; fi

if [ ! -x "$dir/bin/promtool" ]; then
    # Only this program: the package would start a server.
    work=$(mktemp -d)
    (cd "$work" && apt-get update -qq && apt-get download -qq prometheus 2>/dev/null && dpkg -x prometheus_*.deb .)
    mv "$work/usr/bin/promtool" "$dir/bin/"
    rm -r "$work"
fi
if [ ! -x "$dir/bin/helm" ]; then
    if command -v helm >/dev/null; then
        ln -sf "$(command -v helm)" "$dir/bin/helm"
    elif command -v micromamba >/dev/null; then
        micromamba create --yes --quiet --prefix "$dir/helm" --channel conda-forge kubernetes-helm >/dev/null
        ln -sf "$dir/helm/bin/helm" "$dir/bin/helm"
    else
        echo "helm is missing: https://helm.sh/docs/intro/install says how to install it" >&2
        exit 1
    fi
fi
if [ ! -x "$dir/python/bin/kubernetes-validate" ]; then
    python3 -m venv "$dir/python"
    "$dir/python/bin/pip" install --quiet --disable-pip-version-check kubernetes-validate==1.37.0 PyYAML==6.0.5
fi
