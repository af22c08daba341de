#!/usr/bin/env bash
# Replicates a real file over three nodes, kills one in the middle, and proves that every line arrived once, in order.
#
#   scripts/demo.sh BIN_DIR [WORK_DIR]        BASE_PORT=7101 in the environment moves the ports
#
# The file: the C++ sources of RocksDB, which the build has just compiled (some 600,000 lines), each line with its
# number in front, so that the proof can tell every line from every other. The proof is a page of awk, not a tool of ours.
set -euo pipefail
bin=$1
work=${2:-.demo}
base=${BASE_PORT:-7101}
servers=127.0.0.1:$base,127.0.0.1:$((base + 1)),127.0.0.1:$((base + 2))
export QUORATE_SERVER=$servers LC_ALL=C
quorate=$bin/quorate

say() { printf '\n\033[1m== %s\033[0m\n' "$*"; }
seconds_since() { awk -v a="$1" -v b="$(now)" 'BEGIN { printf "%.2f", b - a }'; }
now() { perl -MTime::HiRes=time -e 'printf "%.3f", time' 2>/dev/null || date +%s.%N; }

if [ -d "$work/cluster" ]; then
    "$quorate" local stop --dir "$work/cluster" >/dev/null 2>&1 || true
    rm -rf "$work"
fi
mkdir -p "$work"

say "preparing the input file"
version=$(sed -n '/^name = "librocksdb-sys"/{n;s/version = "\(.*\)"/\1/p;}' "$(dirname "$0")/../Cargo.lock")
cached=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"librocksdb-sys-$version/rocksdb")
sources=${cached[0]}
# For vendored sources only: cargo metadata also needs the dependencies of the tests, which the build has not downloaded.
if [ ! -d "$sources" ]; then
    manifest=$(cargo metadata --format-version 1 --offline | grep -o '"manifest_path":"[^"]*librocksdb-sys[^"]*' | cut -d'"' -f4) || true
    sources=${manifest%/Cargo.toml}/rocksdb
fi
[ -d "$sources" ] || { echo "demo: cannot find the RocksDB sources in cargo's cache; run make demo again" >&2; exit 1; }
(cd "$sources" && find . -name '*.cc' | sort | xargs cat) | awk '{ printf "%d\t%s\n", NR, $0 }' >"$work/lines.txt"
lines=$(wc -l <"$work/lines.txt" | tr -d ' ')
echo "$work/lines.txt: the C++ sources of RocksDB, $lines lines, $(wc -c <"$work/lines.txt" | tr -d ' ') bytes"

say "starting three nodes on this machine"
"$quorate" local start --detach --dir "$work/cluster" --base-port "$base"
"$quorate" node list

say "creating a topic with 3 partitions and 3 replicas each"
"$quorate" topic create lines --partitions 3 --replication-factor 3
"$quorate" topic describe lines

victim=$("$quorate" topic describe lines --output json | grep -o '"leader": *[0-9]*' | grep -o '[0-9]*$' | sort | uniq -c | sort -rn | awk 'NR == 1 { print $2 }')
say "producing the file; node $victim, which leads the most partitions, is killed with SIGKILL halfway through"
half=$((lines / 2))
{
    head -n "$half" "$work/lines.txt"
    "$quorate" local kill "$victim" --dir "$work/cluster" >&2
    now >"$work/killed-at"
    tail -n +$((half + 1)) "$work/lines.txt"
} | "$quorate" produce lines
gap=$(seconds_since "$(cat "$work/killed-at")")
echo "the remaining $((lines - half)) lines were all acknowledged $gap s after the kill"
awk -v gap="$gap" 'BEGIN { exit !(gap <= 3) }' || echo "that is more than 3 s: this machine is slow or under load"
"$quorate" node list

say "consuming everything and verifying the raw output: every line exactly once and in order, without sort or uniq"
"$quorate" consume lines --from first --format '%p %o %v\n' | awk -f "$(dirname "$0")/verify-lines.awk" "$work/lines.txt" -

say "restarting node $victim and waiting for it to catch up"
"$quorate" local restart "$victim" --dir "$work/cluster"
for _ in $(seq 100); do
    "$quorate" cluster health >/dev/null 2>&1 && caught_up=yes && break
    sleep 0.2
done
"$quorate" topic describe lines
[ "${caught_up:-}" = yes ] || { "$quorate" cluster health; exit 1; }
"$quorate" cluster health

say "the cluster is running; try"
cat <<NEXT
  export PATH="$(cd "$bin" && pwd):\$PATH" QUORATE_SERVER=$servers
  quorate topic describe lines
  quorate consume lines --from first --count 5
  echo hello | quorate produce lines
  quorate bench produce
  quorate local kill 2 --dir $work/cluster; quorate cluster health
and stop it with
  $(printf %q "$quorate") local stop --dir $work/cluster
NEXT
