#!/bin/sh
# Lays out what the archive, the packages and the image contain.
#
#   packaging/tree.sh PROGRAMS_DIR TREE x86_64|aarch64
set -eu
cd "$(dirname "$0")/.."
programs=$1 tree=$2 arch=$3 run=env
if [ "$arch" != "$(uname -m)" ]; then run=qemu-$arch-static; fi
export LC_ALL=C.UTF-8

rm -rf "$tree"
mkdir -p "$tree/bin" "$tree/share/man/man1" "$tree/share/man/man5" "$tree/share/man/man8" "$tree/share/doc/quorate" "$tree/etc/quorate" \
    "$tree/lib/systemd/system" "$tree/lib/sysusers.d" "$tree/share/bash-completion/completions" \
    "$tree/share/zsh/site-functions" "$tree/share/fish/vendor_completions.d"
install -m 755 "$programs/quorate" "$programs/quorate-node" "$tree/bin/"

"$run" "$tree/bin/quorate" completions bash >"$tree/share/bash-completion/completions/quorate"
"$run" "$tree/bin/quorate" completions zsh >"$tree/share/zsh/site-functions/_quorate"
"$run" "$tree/bin/quorate" completions fish >"$tree/share/fish/vendor_completions.d/quorate.fish"
"$run" "$tree/bin/quorate" man "$tree/share/man/man1"
# The page of the program has this name, too. That of the group of commands only lists them.
rm "$tree/share/man/man1/quorate-node.1"
"$run" "$tree/bin/quorate-node" man "$tree/share/man/man8"
packaging/settings.py man docs/reference/configuration.md >"$tree/share/man/man5/quorate-node.toml.5"

packaging/settings.py toml docs/reference/configuration.md >"$tree/etc/quorate/node.toml"
# The package takes the unit as it is. That of the archive leaves the path to systemd, which looks in /usr/local/bin first.
sed 's,^ExecStart=/usr/bin/,ExecStart=,' packaging/linux/quorate-node.service >"$tree/lib/systemd/system/quorate-node.service"
install -m 644 packaging/linux/quorate-node.sysusers "$tree/lib/sysusers.d/quorate-node.conf"
mkdir -p "$tree/share/quorate/monitoring"
cp packaging/compose.yaml "$tree/share/quorate/"
cp -r packaging/monitoring/alerts.yaml packaging/monitoring/prometheus.yaml packaging/monitoring/grafana "$tree/share/quorate/monitoring/"
install -m 644 LICENSE CHANGELOG.md "$tree/share/doc/quorate/"
packaging/licences.py "$arch" >"$tree/share/doc/quorate/licences.txt"
chmod -R u=rwX,go=rX "$tree"
