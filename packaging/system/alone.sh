# One machine: what the packages do, and what a node under systemd survives. See system_check.sh.
set -o pipefail
export PAGER=cat
installed() { apt-get install --yes --no-install-recommends --reinstall ./*.deb; }
ready() { timeout 60 bash -c 'until quorate-node ready --config /etc/quorate/node.toml --caught-up; do sleep 0.2; done'; }
fails() { if "$@"; then exit 1; fi; }
pid() { systemctl show --property MainPID --value quorate-node; }

# The archive needs nothing that a fresh system lacks.
tar -xzf quorate-*-linux.tar.gz
./first_use.sh quorate-*-linux/bin

installed | tee said
grep 'is not started yet' said
installed | tee said
grep 'quorate-node is not running' said
fails systemctl is-active quorate-node
fails systemctl is-enabled quorate-node
man --where quorate-node quorate-node.toml quorate-topic-create
systemd-analyze security --no-pager --threshold=20 quorate-node | tail -n 1

mkdir -p /var/lib/quorate
mount -t tmpfs -o size=700M tmpfs /var/lib/quorate
sed -i 's/^#reserve_bytes = .*/reserve_bytes = "64MiB"/' /etc/quorate/node.toml
# What an archive has left does not take the place of the package's program.
cp quorate-*-linux/bin/quorate-node /usr/local/bin/
systemctl enable --now quorate-node
[ "$(readlink "/proc/$(pid)/exe")" = /usr/bin/quorate-node ]
rm /usr/local/bin/quorate-node
ready
systemctl status --no-pager --lines 0 quorate-node | grep 'Status: "node 1 of cluster'
quorate topic create orders --replication-factor 1
echo one | quorate produce orders

# It is killed.
killed=$(pid)
kill -9 "$killed"
timeout 30 bash -c 'until systemctl is-active --quiet quorate-node; do sleep 0.2; done'
ready
fails [ "$(pid)" = "$killed" ]
[ "$(quorate consume orders)" = one ]

# Its disk is full for a while.
available=$(df --output=avail --block-size=1 /var/lib/quorate | tail -n 1)
fallocate -l $((available - 20000000)) /var/lib/quorate/filler
timeout 30 bash -c 'while quorate cluster health; do sleep 0.2; done'
fails quorate produce orders --timeout 3s <<<two
rm /var/lib/quorate/filler
timeout 60 bash -c 'until quorate cluster health; do sleep 0.2; done'
quorate produce orders <<<three

# An upgrade restarts nothing, and a purge leaves the data.
before=$(pid)
installed | tee said
grep 'is still running the previous version' said
[ "$(pid)" = "$before" ]
systemctl stop quorate-node
[ "$(systemctl show --property Result --value quorate-node)" = success ]
apt-get purge --yes quorate-node
[ -e /var/lib/quorate/replicas ]
