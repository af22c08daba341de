#!/usr/bin/env bash
# Checks that Porcupine accepts the history of a real chaos run, and rejects that of a run with a planted bug.
#
#   chaos-tests/linearizability/check.sh TARGET_DIR SEED
#
# The checker and the results of the runs stay in TARGET_DIR/linearizability until the next call.
set -euo pipefail

fail() {
    echo "$*" >&2
    exit 1
}

[ $# -eq 2 ] || fail "usage: $0 TARGET_DIR SEED"
command -v go >/dev/null || fail "go is not installed; the linearizability check needs Go 1.27 or later"
target=$(cd "$1" && pwd)
first_seed=$2
chaos=$target/simulation/quorate-chaos
work=$target/linearizability
bug=stale-end-offsets

rm -rf "$work"
mkdir "$work"
(cd "$(dirname "$0")" && go test -vet=all . && go build -buildvcs=false -o "$work/check" .)

echo "== without a bug"
"$chaos" run --seed "$first_seed" --seconds 40 --nemesis kill,pause,isolate,one-way,clients,power-cut,trim --no-compaction \
    --results "$work/correct"
"$work/check" "$work"/correct/*/history.jsonl | tee "$work/counts"
# Not required: conditional appends with an unknown outcome, which are rare.
for kind in "appends with an unknown outcome" "acknowledged conditional appends" "conditional appends with a conflict" \
    "end offsets" "final reads"; do
    grep -qE "^ *[1-9][0-9]* $kind\$" "$work/counts" || fail "no $kind were checked; compare history.go with the format of the history"
done

# The bug shows only if a client asks a deposed leader, which depends on the scheduling of the processes.
for ((seed = first_seed; seed < first_seed + 5; seed++)); do
    echo "== with the planted bug $bug"
    # Porcupine is undecided if the run has written no history.
    PLANTED_BUG=$bug "$chaos" run --seed "$seed" --seconds 12 --nemesis isolate --role leader --clients quorate --no-compaction \
        --results "$work/planted-$seed" | tee "$work/verdict" || true
    status=0
    "$work/check" "$work/planted-$seed"/*/history.jsonl || status=$?
    case $status in
    0) ;;
    1)
        grep -qE 'stale-end([^-]|$)' "$work/verdict" || fail "Porcupine rejected a run without a stale end offset; see $work/planted-$seed"
        echo "passed: Porcupine accepted the run without a bug, and rejected the run with $bug" && exit
        ;;
    *) fail "Porcupine reached no verdict on the run with $bug; see $work/planted-$seed" ;;
    esac
done
fail "Porcupine accepted five runs with $bug; if they report stale-end, the model is too weak"
