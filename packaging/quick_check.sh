#!/bin/sh
# Packs programs that are built already, and uses them from the unpacked archive and from the extracted packages. Installs nothing on
# the system; cargo-deb is compiled once, into TARGET_DIR/packaging.
#
#   packaging/quick_check.sh PROGRAMS_DIR TARGET_DIR [WORK_DIR]
#
# With WORK_DIR a whole release is packed, and left there for further checks: dist/, and the unpacked archive as tree/.
set -eu
programs=$(realpath "$1") target=$(realpath "$2") work=${3:+$(realpath "$3")}
cd "$(dirname "$0")/.."
if [ -z "$work" ]; then
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    export PACK_QUICKLY=1
fi

step() {
    echo "packaging: $*"
}

# has FILE PATTERN: fails unless a line of the file matches.
has() {
    grep -q -- "$2" "$1" || { echo "${1#"$work"/} lacks $2" >&2 && exit 1; }
}

step the name of a commit
git init --quiet "$work/checkout"
git -C "$work/checkout" -c user.name=check -c user.email=check@quorate.example commit --quiet --no-gpg-sign --allow-empty --message one
env -C "$work/checkout" "$PWD/packaging/commit.sh" >"$work/clean"
has "$work/clean" '^[0-9a-f]\{12\}$'
touch "$work/checkout/changed"
env -C "$work/checkout" "$PWD/packaging/commit.sh" >"$work/changed"
has "$work/changed" '^[0-9a-f]\{12\}-dirty$'

step a release of these programs
install -D --strip --target-directory "$work/programs" "$programs/quorate" "$programs/quorate-node"
packaging/release.sh "$target" "$work/programs" "$work/dist" >/dev/null
(cd "$work/dist" && sha256sum --check --quiet SHA256SUMS)

step archive
mkdir "$work/tree"
tar -xzf "$work"/dist/quorate-*-linux.tar.gz --strip-components=1 -C "$work/tree"
has "$work/tree/lib/systemd/system/quorate-node.service" '^ExecStart=quorate-node '
packaging/first_use.sh "$work/tree/bin"

step packages
for package in "$work"/dist/*.deb; do dpkg-deb --extract "$package" "$work/packages"; done
dpkg-deb --control "$work"/dist/quorate-node_*.deb "$work/control"
has "$(find "$work/packages" -name quorate-node.service)" '^ExecStart=/usr/bin/quorate-node '
has "$work/packages/usr/lib/sysusers.d/quorate-node.conf" '^u quorate '
has "$work/control/postinst" 'systemd-sysusers .*quorate-node.conf'
for package in quorate quorate-node; do cmp CHANGELOG.md "$work/packages/usr/share/doc/$package/CHANGELOG.md"; done
for file in alerts.yaml grafana/quorate.json; do cmp "packaging/monitoring/$file" "$work/packages/usr/share/quorate/monitoring/$file"; done
packaging/first_use.sh "$work/packages/usr/bin"
