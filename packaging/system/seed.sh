# One of three machines that form a closed cluster. See system_check.sh.
set -o pipefail
number=$(sed 's/.*-//' /etc/hostname)
config=/etc/quorate/node.toml
apt-get install --yes --no-install-recommends ./*.deb
cat >$config <<TOML
data_dir = "/var/lib/quorate"
listen = "10.0.0.$number:7101"
peer_listen = "10.0.0.$number:7201"
seeds = ["10.0.0.1:7201", "10.0.0.2:7201", "10.0.0.3:7201"]
cluster_secret_file = "/etc/quorate/cluster.secret"
TOML
if [ "$number" = 1 ]; then
    (umask 077 && quorate tls secret >/shared/new && mv /shared/new /shared/secret)
fi
# reached FILE: waits for another machine.
reached() { timeout 180 bash -c "until [ -e /shared/$1 ]; do sleep 0.2; done"; }
ready() { timeout 120 bash -c "until quorate-node ready --config $config --caught-up; do sleep 0.2; done"; }
reached secret
install -m 600 -o quorate /shared/secret /etc/quorate/cluster.secret
systemctl enable --now quorate-node
ready
touch "/shared/ready-$number"

if [ "$number" = 1 ]; then
    reached ready-2 && reached ready-3
    created=$(quorate --server unix:/var/lib/quorate/admin.sock user create anna --admin --output json)
    password=$(sed -n 's/.*"password": *"\([^"]*\)".*/\1/p' <<<"$created")
    quorate --server unix:/var/lib/quorate/admin.sock tls ca >ca.pem
    export HOME=/root QUORATE_TOKEN=anna:$password
    quorate context add prod 10.0.0.1:7101,10.0.0.2:7101,10.0.0.3:7101 --ca ca.pem
    quorate topic create orders
    seq --format 'order %g' 1000 | quorate produce orders --compression none
    touch /shared/restart-1
fi

# One node after the other is upgraded. The last one has lost a replica meanwhile.
reached "restart-$number"
if [ "$number" = 3 ]; then
    systemctl stop quorate-node
    lost=$(dirname "$(grep -rl 'order 1000' /var/lib/quorate/replicas/replica-* | head -n 1)")
    [ "$lost" != . ] && rm -r "$lost"
fi
systemctl restart quorate-node
ready
timeout 120 bash -c "until grep -rq 'order 1000' /var/lib/quorate/replicas/replica-*; do sleep 1; done"
touch "/shared/restart-$((number + 1))"
reached restart-4
if [ "$number" = 1 ]; then
    [ "$(quorate consume orders | sort | uniq | wc -l)" = 1000 ]
    touch /shared/finished
fi
reached finished
