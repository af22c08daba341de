# One machine without the packages: the archive as a service, with its data elsewhere. See system_check.sh.
set -o pipefail
config=/etc/quorate/node.toml
ready() { timeout 60 bash -c "until quorate-node ready --config $config --caught-up; do sleep 0.2; done"; }
fails() { if "$@"; then exit 1; fi; }

bash -eux as_service.sh
man --where quorate-node quorate-node.toml
systemctl enable --now quorate-node
ready
[ "$(readlink "/proc/$(systemctl show --property MainPID --value quorate-node)/exe")" = /usr/local/bin/quorate-node ]
quorate topic create orders --replication-factor 1
quorate produce orders <<<one
systemctl stop quorate-node

# The service may not write elsewhere, although the directory is its own.
mkdir -p /srv
cp -a /var/lib/quorate /srv/quorate
find /var/lib/quorate -mindepth 1 -delete
sed -i 's,^data_dir = .*,data_dir = "/srv/quorate",' $config
fails systemctl start quorate-node
systemctl stop quorate-node

# What `systemctl edit` writes. That command wants a terminal.
mkdir /etc/systemd/system/quorate-node.service.d
printf '[Service]\nReadWritePaths=/srv/quorate\n' >/etc/systemd/system/quorate-node.service.d/override.conf
systemctl daemon-reload
systemctl start quorate-node
ready
quorate produce orders <<<two
[ "$(quorate consume orders | xargs)" = "one two" ]
[ -S /srv/quorate/admin.sock ]
