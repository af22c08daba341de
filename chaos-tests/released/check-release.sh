#!/usr/bin/env bash
# Checks that a build opens the data of one release, serves its client, and replaces it node by node under load.
#
#   chaos-tests/released/check-release.sh COMMIT BIN_DIR PROGRAMS_DIR DATA_DIR
#
# The last two are the output directories of build.sh and generate.sh.
set -euo pipefail
# shellcheck source=common.sh
. "$(dirname "$0")/common.sh"
[ $# -eq 4 ] || fail "usage: check-release.sh COMMIT BIN_DIR PROGRAMS_DIR DATA_DIR"
select_release "$1"
bin=$(cd "$2" && pwd)
programs=$3
data=$4
isolate
cluster=$work/cluster
producer=

new() { QUORATE_NODE_BIN=$bin/quorate-node "$bin/quorate" "$@"; }
old() { QUORATE_NODE_BIN=$work/old/quorate-node "$work/old/quorate" "$@"; }

clean_up() {
    [ -z "$producer" ] || kill "$producer" 2>/dev/null || true
    new local stop --dir "$cluster" >/dev/null 2>&1 || true
    rm -rf "$work"
}
trap clean_up EXIT

# or_fail MESSAGE COMMAND...: runs a command silently. If it fails, reports the message and the last line of its output.
or_fail() { "${@:2}" >"$work/command.log" 2>&1 || fail "$1: $(tail -n 1 "$work/command.log")"; }

stop() { or_fail "the cluster does not stop" new local stop --dir "$cluster"; }

# Only a pause: the checks that follow decide the result.
wait_until_healthy() { new cluster health --watch --exit-when-healthy --timeout 60s >/dev/null 2>&1 || true; }

unpack_cluster() {
    rm -rf "$cluster"
    zstd -qdc "$data/cluster.tar.zst" | tar -C "$work" -xf - || fail "its data cannot be unpacked; delete $data to regenerate it"
    sed "s|@DIR@|$work|g" "$cluster/cluster.json" >"$work/cluster.json"
    mv "$work/cluster.json" "$cluster"
}

# check_contents old|new
check_contents() {
    local name count sum file group
    while read -r name count sum; do
        [ "$(sorted_records "$1" "$(tr . / <<<"$name")" | checksum)" = "$sum" ] ||
            fail "the $count records of $name differ when the $1 client reads them"
    done <"$data/records.sums"
    for file in "$data"/*.json; do
        group=$(basename "$file" .json)
        "$1" --output json group describe "$group" | "$here/compare.py" offsets "$file" ||
            fail "the offsets of group $group differ when the $1 client reads them"
    done
}

check_names() {
    local missing
    "$here/names.py" "$bin" "$port" >"$work/names" || fail "the names of the build cannot be listed"
    missing=$(comm -13 "$work/names" "$here/names/$release.txt" | paste -sd';' -)
    [ -z "$missing" ] || fail "no longer offered: $missing"
}

check_users() {
    local list
    for list in grant quota; do
        new --output json "$list" list | "$here/compare.py" rows "$data/$list.list" || fail "the ${list}s have changed"
    done
    [ "$(audit_request --user bob:only-for-this-fixture --output /dev/null --write-out '%{http_code}')" = 200 ] ||
        fail "a user's password no longer works"
}

check_stored_data() {
    unpack_cluster
    or_fail "the data does not open" new local start --dir "$cluster" --detach
    check_contents new
    check_contents old
    if has_kafka_http_and_users; then
        check_names
        check_users
        [[ $(append_with_idempotency_key) == *'"duplicate":true'* ]] || fail "an idempotency key was forgotten"
    fi
    if has_archive_and_topic_options; then
        new consume events --key e17 | cmp -s - "$data/key.txt" || fail "the records of a key differ"
        if new topic delete events --yes >/dev/null 2>&1; then fail "a topic is no longer protected"; fi
        or_fail "the archive does not continue" new --timeout 60s archive now
        or_fail "the continued archive is not intact" new --timeout 60s archive verify
    fi
    or_fail "the old client cannot append" old produce shop/audit <<<new
    stop
}

check_restore() {
    unpack_cluster
    mv "$cluster/backup" "$work/backup"
    rm -rf "$cluster"
    or_fail "the backup cannot be restored" new local start --dir "$cluster" --base-port "$port" --restore-from "$work/backup" --detach
    wait_until_healthy
    check_contents new
    stop
}

# Copies consecutive numbers at up to 8,000 per second, so that the load lasts for the whole upgrade.
throttle() {
    local number
    while read -r number; do
        echo "$number"
        ((number % 4000)) || sleep 0.5
    done
}

check_rolling_upgrade() {
    local count=200000
    local status=0
    local node
    unpack_cluster
    or_fail "the release itself does not start" old local start --dir "$cluster" --detach
    seq "$count" >"$work/input"
    throttle <"$work/input" | "$work/old/quorate" produce orders --partition 0 >"$work/produce.log" 2>&1 &
    producer=$!
    for node in 1 2 3; do
        or_fail "node $node does not restart" new local restart "$node" --dir "$cluster"
        wait_until_healthy
    done
    wait "$producer" || status=$?
    producer=
    [ "$status" -eq 0 ] || fail "the producer failed during the upgrade: $(tail -n 1 "$work/produce.log")"
    new consume orders --partition 0 --format '%v\n' | tail -n "$count" | cmp -s - "$work/input" ||
        fail "records that were appended during the upgrade are missing, repeated or out of order"
    or_fail "shop/audit cannot be read after the upgrade" new consume shop/audit
}

unpack_programs "$programs" "$work/old"
check_stored_data
if has_archive_and_topic_options; then check_restore; fi
check_rolling_upgrade
echo "released: $release: its data opens, its client works, and an upgrade under load loses nothing"
