#!/usr/bin/env bash
# Compares the filters of `consume`, and `pipe`, with the shell pipelines that they replace. Needs jq and GNU time.
#
#     scripts/bench-jobs.sh BIN_DIR        RECORDS is the number of JSON records of 250 bytes [8000000]
set -euo pipefail
# shellcheck source=scripts/bench-cluster.sh
. "$(dirname "$0")/bench-cluster.sh"
records=${RECORDS:-8000000}
export PATH=$bin:$PATH
{ command -v jq && command -v /usr/bin/time; } >/dev/null || fail "install jq and GNU time"
declare -A took

# measure NAME LINES COMMAND: runs a shell command that must print this many lines.
measure() {
    local lines elapsed kib
    lines=$(limited 1800 /usr/bin/time -f '%e %M' -o "$work/time" bash -eo pipefail -c "$3" | wc -l)
    [ "$lines" -eq "$2" ] || fail "$1 printed $lines lines instead of $2"
    read -r elapsed kib <"$work/time"
    took[$1]=$elapsed
    printf '%-20s %8s s %6d MiB\n' "$1" "$elapsed" $((kib / 1024))
}

ratio() {
    awk -v name="$1 against $2" -v own="${took[$1]}" -v other="${took[$2]}" 'BEGIN { printf "%s: %.2f times as fast\n", name, other / own }'
}

start_cluster
create logs 4
awk -v count="$records" 'BEGIN { for (n = 1; n <= count; n++) printf "{\"id\":%d,\"time\":\"2026-01-31T12:00:00Z\",\"user\":{\"name\":\"user-%03d\",\"roles\":[\"staff\",\"billing\"]},\"action\":\"document.read\",\"result\":\"ok\",\"source\":{\"address\":\"192.0.2.17\",\"port\":44312},\"resource\":\"documents/%040d\"}\n", n, n % 1000, n }' |
    quorate produce logs --timeout 60s
quorate consume logs >/dev/null
for run in $(seq "${RUNS:-3}"); do
    measure consume 0 'quorate consume logs >/dev/null'
    measure --grep $((records / 1000)) "quorate consume logs --grep 'user-0{3}'"
    measure --where $((records / 1000)) 'quorate consume logs --where value.user.name=user-000'
    measure 'consume | jq' $((records / 1000)) "quorate consume logs | jq -c 'select(.user.name == \"user-000\")'"
    for name in 'consume | produce' pipe; do
        create copy 4
        command='quorate consume logs | quorate produce copy --timeout 60s'
        [ "$name" != pipe ] || command="quorate pipe logs copy --group run-$run -- cat"
        measure "$name" 0 "$command"
        [ "$(quorate consume copy | wc -l)" -eq "$records" ] || fail "$name has not copied each record once"
        quorate topic delete copy --yes >/dev/null
    done
    ratio --grep consume
    ratio --where 'consume | jq'
    ratio pipe 'consume | produce'
done
