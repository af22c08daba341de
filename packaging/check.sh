#!/usr/bin/env bash
# Checks what is in packaging/ with programs that are built already. Takes some minutes.
#
#   packaging/check.sh PROGRAMS_DIR TARGET_DIR
#
# packaging/tools.sh installs the tools, into TARGET_DIR/packaging.
set -euo pipefail
cd "$(dirname "$0")/.."
programs=$(realpath "$1") target=$(realpath "$2")
tools=$target/packaging
export PATH=$tools/bin:$PATH
python=$tools/python/bin/python
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

step() {
    echo "packaging: $*"
}

step scripts
shellcheck packaging/*.sh packaging/debian/*
shellcheck --shell=bash packaging/system/*.sh

packaging/quick_check.sh "$programs" "$target" "$work"

step lintian
lintian --allow-root --fail-on error --suppress-tags initial-upload-closes-no-bugs "$work"/dist/*.deb

step settings and manual pages
"$programs/quorate-node" --config "$work/tree/etc/quorate/node.toml" config show >/dev/null
# Each default in the comments is accepted as a setting, too.
sed 's/^#\([a-z_]* = \)/\1/; / = ""$/d' "$work/tree/etc/quorate/node.toml" >"$work/all.toml"
"$programs/quorate-node" --config "$work/all.toml" config show >/dev/null
for page in "$work"/tree/share/man/man*/*; do
    warnings=$(LC_ALL=C.UTF-8 MANWIDTH=100 man --warnings --local-file "$page" 2>&1 >/dev/null || true)
    if [ -n "$warnings" ]; then echo "$page: $warnings" >&2 && exit 1; fi
done

step systemd unit
sed "s,^ExecStart=/usr/bin/quorate-node,ExecStart=$programs/quorate-node," packaging/linux/quorate-node.service >"$work/quorate-node.service"
systemd-analyze verify --man=no "$work/quorate-node.service"
systemd-analyze security --offline=true --threshold=20 "$work/quorate-node.service" >/dev/null

step alerts and board
(cd packaging/monitoring && promtool check rules alerts.yaml && promtool test rules alerts.test.yaml) >"$work/promtool" ||
    { cat "$work/promtool" >&2 && exit 1; }
packaging/monitoring/board_rules.py packaging/monitoring/grafana/quorate.json >"$work/board.yaml"
promtool check rules "$work/board.yaml" >/dev/null

step chart
"$python" packaging/chart_check.py "$programs/quorate-node"

if [ "$(id -u)" != 0 ] || ! unshare --net --mount --pid --fork --mount-proc ip link add containers type bridge; then
    step "skipped: the image, compose.yaml and the pods need root, and namespaces with a bridge"
    exit 0
fi
image=$(echo "$work"/dist/*-image.tar)
step image
"$python" packaging/image_check.py "$image"

step compose.yaml
"$python" packaging/compose_check.py "$image"

step pods of the chart
"$python" packaging/pods_check.py "$image" closed
"$python" packaging/pods_check.py "$image" open
