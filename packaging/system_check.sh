#!/usr/bin/env bash
# Installs the Debian packages and the archive on fresh Debian 12 systems that have booted, and uses them there as docs/operations/install.md says.
#
#   packaging/system_check.sh DIST_DIR CACHE_DIR
#
# Needs root, debootstrap, systemd-container and iproute2. A fresh system is kept in CACHE_DIR. The machines reach nothing but each other.
set -euo pipefail
dist=$(realpath "$1") cache=$(realpath -m "$2")/debian-12
if [ -z "${SYSTEM_CHECK:-}" ]; then
    if [ ! -e "$cache/etc/hostname" ]; then
        mkdir -p "$cache"
        debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,man-db bookworm "$cache" http://deb.debian.org/debian >"$cache.log"
    fi
    # The network and the mounts end with this program.
    SYSTEM_CHECK=1 exec unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$@"
fi
scripts=$(realpath "$(dirname "$0")/system")
work=$(mktemp -d)
trap 'umount --quiet "$work"/*/root || true; rm -rf "$work"' EXIT
# The very commands of the page.
sed -n '/^To install it as a service/,/^Then /s/^# //p' "$scripts/../../docs/operations/install.md" >"$work/as_service.sh"

# machine NAME: boots a fresh system that runs system/NAME.sh, or what is before the "-" of NAME. Returns when it is off.
machine() {
    local name=$1 place=$work/$1 network=(--private-network)
    mkdir -p "$place/new" "$place/changes" "$place/root"
    mount -t overlay -o "lowerdir=$cache,upperdir=$place/new,workdir=$place/changes" overlay "$place/root"
    cp "$dist"/*_"$(dpkg --print-architecture)".deb "$dist"/*-"$(uname -m)"-linux.tar.gz \
        "$scripts/../first_use.sh" "$work/as_service.sh" "$scripts/${name%-*}.sh" "$place/root/root/"
    echo "$name" >"$place/root/etc/hostname"
    cat >"$place/root/etc/systemd/system/check.service" <<UNIT
[Service]
Type=oneshot
WorkingDirectory=/root
ExecStart=/bin/bash -c 'bash -eux /root/${name%-*}.sh >/root/log 2>&1 && touch /root/passed'
ExecStopPost=/bin/systemctl --no-block poweroff
UNIT
    mkdir -p "$place/root/etc/systemd/system/multi-user.target.wants"
    ln -s ../check.service "$place/root/etc/systemd/system/multi-user.target.wants/"
    if [ -e "/run/netns/$name" ]; then network=("--network-namespace-path=/run/netns/$name" "--bind=$work/shared:/shared"); fi
    timeout --kill-after=5 300 systemd-nspawn --quiet --directory="$place/root" --machine="$name" --boot --register=no --keep-unit \
        --console=pipe "${network[@]}" </dev/null >"$place/console" 2>&1 || true
    if [ ! -e "$place/root/root/passed" ]; then
        echo "$name:" && tail -n 30 "$place/root/root/log" "$place/console"
        return 1
    fi >&2
}

machine alone
echo "the archive has run; the packages were installed, used under systemd, and removed"
machine archive
echo "the archive was installed as a service, which writes to another directory only with ReadWritePaths"

mount -t tmpfs tmpfs /run
ip link add machines type bridge
ip link set machines up
mkdir "$work/shared"
for number in 1 2 3; do
    name=seed-$number
    ip netns add "$name"
    ip link add "port$number" type veth peer name host0 netns "$name"
    ip link set "port$number" master machines up
    ip -n "$name" addr add "10.0.0.$number/24" dev host0
    ip -n "$name" link set host0 up
    ip -n "$name" link set lo up
done
machine seed-1 &
first=$!
machine seed-2 &
second=$!
machine seed-3
wait "$first"
wait "$second"
echo "three machines have formed a closed cluster, were upgraded one after the other, and have replaced a lost replica"
