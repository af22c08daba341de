#!/usr/bin/env bash
set -euo pipefail

partitions=$(seq 0 $((PARTITIONS - 1)))
record='%p %o %k %h %s\n'

# produce KIND CODEC IDEMPOTENT
produce() {
    local partition keys producer=(kcat -b "$KAFKA" -P -t "$TOPIC" -K : -z "$2" -H "codec=$2" -H "idempotent=$3")
    producer+=(-X "enable.idempotence=$3" -X topic.produce.offset.report=true -vv)
    for partition in $partitions; do
        keys=$(seq "$partition" "$PARTITIONS" $((RECORDS - 1)))
        # The client reports offsets in the order of the records: `Message delivered to partition 2 (offset 17)`.
        for key in $keys; do echo "$key:$VALUE$key"; done |
            "${producer[@]}" -p "$partition" 2>&1 |
            sed -n -e 's/.*delivered to partition \([0-9]*\) (offset \([0-9]*\)).*/\1 \2/p' -e '/ERROR/w /dev/stderr' |
            paste -d ' ' - <(for key in $keys; do echo "$key codec=$2,idempotent=$3 $VALUE$key"; done) |
            sed "s/^/$1 /"
    done
}

# With -e, the client exits when its position is the end offset in every partition.
consume() {
    kcat -b "$KAFKA" -C -t "$TOPIC" -o beginning -e -q -X "isolation.level=${ISOLATION:-read_committed}" -f "read $record"
    for partition in $partitions; do
        kcat -b "$KAFKA" -Q -t "$TOPIC:$partition:-2" | sed 's/.*\[\(.*\)\] offset/first \1/'
        kcat -b "$KAFKA" -Q -t "$TOPIC:$partition:-1" | sed 's/.*\[\(.*\)\] offset/last \1/'
    done
}

# share FILE: the partitions that a member was given last, such as `0,1`. It reports them as `assigned: TOPIC [0], TOPIC [1]`.
share() { sed -n 's/.*assigned: //p' "$1" | tail -n 1 | grep -o '\[[0-9]*\]' | tr -d '[]' | paste -s -d , -; }

read_as_group() {
    local one two member=(kcat -b "$KAFKA" -X auto.offset.reset=earliest -X session.timeout.ms=6000 -X heartbeat.interval.ms=500)
    member+=(-G "$TOPIC-group" "$TOPIC")
    "${member[@]}" -c "$1" -q -f "grouped $record"
    "${member[@]}" -f "grouped $record" 2>kcat.one &
    one=$!
    "${member[@]}" -f "grouped $record" 2>kcat.two &
    two=$!
    until [[ $(share kcat.one) =~ ^.,.$ && $(share kcat.two) =~ ^.,.$ ]]; do sleep 0.1; done
    echo "shared $(share kcat.one) $(share kcat.two)"
    kill "$one" "$two"
    wait "$one" "$two" || true

    produce later none true
    "${member[@]}" -c "$RECORDS" -q -f "resumed $record"
}

if [ -n "${READ_ONLY:-}" ]; then
    consume
    exit
fi

# The client cannot create topics: the first record does.
kcat -V | sed -n 's/^Version \([^ ]*\).*/version \1/p'
for codec in $CODECS; do
    produce sent "$codec" false
    produce sent "$codec" true
done
consume
! kcat -b "$KAFKA" -C -t "$TOPIC-deleted" -e 2>&1 | sed -n 's/.*error: Broker: /unknown /p'
read_as_group $(($(wc -w <<<"$CODECS") * 2 * RECORDS))
