#!/usr/bin/env bash
# Uses the features of a release in a three-node cluster, and saves the cluster's files and what must be read back from them.
#
#   chaos-tests/released/generate.sh COMMIT BIN_DIR OUT_DIR
#
# BIN_DIR contains the programs of that release. The keys and the password in the result protect nothing.
set -euo pipefail
# shellcheck source=common.sh
. "$(dirname "$0")/common.sh"
[ $# -eq 3 ] || fail "usage: generate.sh COMMIT BIN_DIR OUT_DIR"
select_release "$1"
require zstd tar python3
if has_kafka_http_and_users; then require curl kcat; fi
bin=$(cd "$2" && pwd)
out=$3
mkdir -p "$out"
rm -f "$out/records.sums"
isolate
cluster=$work/cluster
topics=(orders shop/audit)
groups=(billing all)
forever=(--retention-time unlimited --retention-size unlimited)

q() { QUORATE_NODE_BIN=$bin/quorate-node "$bin/quorate" "$@"; }

clean_up() {
    local status=$?
    local reason
    reason=$(tail -n 1 "$work/log")
    [ "$status" -eq 0 ] || echo "released: $release: its data cannot be generated: ${reason#"released: $release: "}" >&3
    q local stop --dir "$cluster" || true
    rm -rf "$work"
}
exec 3>&2 >"$work/log" 2>&1
trap clean_up EXIT

# lines COUNT PREFIX: prints records of various sizes with 97 keys.
lines() {
    awk -v count="$1" -v prefix="$2" 'BEGIN {
        for (i = 0; i < count; i++) {
            payload = i % 23 ? payload "payload " : ""
            printf "%s%d:%s-%07d-%s\n", prefix, i % 97, prefix, i, payload
        }
    }'
}

# wait_until DESCRIPTION COMMAND...
wait_until() {
    local deadline=$((SECONDS + 240))
    until "${@:2}"; do
        [ "$SECONDS" -lt "$deadline" ] || fail "timed out waiting until $1"
        sleep 1
    done
}

start() {
    if has_archive_and_topic_options; then
        q local start --dir "$cluster" --base-port "$port" --archive "$cluster/backup" --detach
        q archive enable --keep 3650d
    else
        q local start --dir "$cluster" --base-port "$port" --detach
    fi
}

use_topics_and_groups() {
    q topic create orders --partitions 3 --segment-size 1MiB --retention-time unlimited
    q topic create shop/audit "${forever[@]}"
    q topic create gone --partitions 2
    lines 20000 a | q produce orders --key-separator : --header source=import --header 'run=ü'
    lines 20000 b | q produce orders --key-separator : --compression lz4
    lines 500 x | q produce gone
    # The elections put several terms into the logs.
    q local kill 1 --dir "$cluster"
    lines 20000 c | q produce orders --key-separator : --compression zstd
    q local restart 1 --dir "$cluster"
    printf 'one\n\nthree\r\n\xff\xfe not UTF-8\n' | q produce shop/audit
    q topic delete gone --yes
    q consume orders --group billing --count 7000 >/dev/null
    q consume shop/audit --group all >/dev/null
}

use_administration() {
    q local add --dir "$cluster"
    # The removal is rejected until the other nodes have heard from the new one.
    wait_until "node 4 is removed" q node remove 4 --timeout 60s
    q node drain 2
    q topic trim orders --partition 1 --before 3000 --yes
}

use_kafka_http_and_users() {
    local codec list
    for codec in gzip snappy; do
        lines 2000 "$codec" | kcat -b "127.0.0.1:$port" -P -t orders -K: -z "$codec" -X enable.idempotence=true
    done
    kcat -b "127.0.0.1:$port" -G kafka -X auto.offset.reset=earliest -c 3000 -q orders >/dev/null
    groups+=(kafka)
    append_with_idempotency_key
    q user create bob --grant 'read shop/*' --password-stdin <<<only-for-this-fixture
    if has_append_permission; then q user create shipper --grant 'append shop/*' --password-stdin <<<only-for-this-fixture; fi
    q quota set bob --in 10MiB
    for list in grant quota; do q --output json "$list" list >"$out/$list.list"; done
}

use_compaction() {
    topics+=(users)
    q topic create users --compact --partitions 2
    lines 5000 u | q produce users --key-separator :
    q topic compact users --wait
}

ledger_has() { [ "$(q consume ledger --uncommitted | wc -l)" -eq "$1" ]; }

use_transactions() {
    local produce=(produce ledger --key-separator : --atomic --transactional-id)
    topics+=(ledger)
    q topic create ledger --partitions 2 "${forever[@]}"
    lines 300 t | q "${produce[@]}" first
    # This producer is killed while its input is open, so its successor aborts the transaction.
    mkfifo "$work/input"
    "$bin/quorate" "${produce[@]}" second <"$work/input" &
    local producer=$!
    {
        lines 300 aborted >&4
        wait_until "the open transaction has its records" ledger_has 600
        kill -KILL "$producer"
        wait "$producer" || true
    } 4>"$work/input"
    lines 300 v | q "${produce[@]}" second
    wait_until "all transactions have their records" ledger_has 900
}

# is_only_archived PREFIX: succeeds if no replica has the first records with a prefix that matches this pattern.
is_only_archived() { ! grep -rqa "$1-0000001-" "$cluster"/node-*/*/replicas; }

use_key_index_and_tiering() {
    local tiered=(--segment-size 1MiB --local-size 1MiB)
    local prefix=h
    topics+=(events history)
    if has_tiered_key_index; then
        prefix='[he]'
        q topic create events --partitions 2 --index-keys --protected "${tiered[@]}"
        lines 80000 e | q produce events --key-separator :
    else
        q topic create events --partitions 2 --index-keys --protected "${forever[@]}"
        lines 5000 e | q produce events --key-separator :
    fi
    q consume events --key e17 >"$out/key.txt"
    q topic create history "${tiered[@]}" "${forever[@]}"
    lines 60000 h | q produce history
    if is_only_archived "$prefix"; then fail "the new records are not in the files of the replicas"; fi
    wait_until "the tiered topics have deleted their first local segments" is_only_archived "$prefix"
}

save_expectations() {
    local topic group
    wait_until "the cluster is healthy" q cluster health
    if has_kafka_http_and_users; then "$here/names.py" "$bin" "$port" >"$out/surface.txt"; fi
    if has_archive_and_topic_options; then q archive now; fi
    for topic in "${topics[@]}"; do
        sorted_records q "$topic" >"$work/records"
        echo "${topic/\//.} $(wc -l <"$work/records") $(checksum <"$work/records")" >>"$work/records.sums"
    done
    for group in "${groups[@]}"; do q --output json group describe "$group" >"$out/$group.json"; done
}

save_cluster() {
    # This node must recover its logs, and replay its journal if the release has one.
    q local kill 3 --dir "$cluster"
    q local stop --dir "$cluster"
    # Drops the removed node, and makes the paths relocatable.
    python3 - "$work" <<'PYTHON'
import json, pathlib, sys
work = pathlib.Path(sys.argv[1])
path = work / "cluster/cluster.json"
state = json.loads(path.read_text())
state["nodes"] = [node for node in state["nodes"] if node["number"] != 4]
path.write_text(json.dumps(state, indent=2).replace(str(work.resolve()), "@DIR@").replace(str(work), "@DIR@"))
PYTHON
    rm -r "$cluster/node-4"
    find "$cluster" \( -name node.log -o -name LOG -o -name 'LOG.old.*' -o -name admin.sock \) -delete
    tar -C "$work" -cf - cluster | zstd -qf -o "$out/cluster.tar.zst"
}

start
use_topics_and_groups
use_administration
if has_kafka_http_and_users; then use_kafka_http_and_users; fi
if has_archive_and_topic_options; then
    use_compaction
    use_transactions
    use_key_index_and_tiering
fi
save_expectations
save_cluster
# This file marks the data as complete.
mv "$work/records.sums" "$out"
