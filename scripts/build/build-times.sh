#!/usr/bin/env bash
# Reports the CPU time of a cold build for `make demo` and of `make test` after it, by crate. Takes as long as both.
#
#   scripts/build/build-times.sh
#
# It builds the working tree in a temporary directory, with itself as the wrapper of the Rust, C and C++ compilers.
set -euo pipefail
export LC_ALL=C

if [ -n "${BUILD_TIMES_LOG:-}" ] && [ $# -gt 0 ]; then
    TIMEFORMAT="%U %S ${CARGO_PKG_NAME:-cargo}"
    # A fixed descriptor could be one of cargo's job server.
    exec {errors}>&2
    { time "$@" 2>&"$errors"; } 2>>"$BUILD_TIMES_LOG"
    exit
fi

cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git ls-files -z --cached --others --exclude-standard | tar --null --ignore-failed-read --files-from=- -c | tar -x -C "$work"
cd "$work"
unset CARGO_TARGET_DIR MAKEFLAGS
wrapper=$work/scripts/build/build-times.sh
export RUSTC_WRAPPER=$wrapper CC="$wrapper ${CC:-cc}" CXX="$wrapper ${CXX:-c++}" CC_KNOWN_WRAPPER_CUSTOM=build-times

# table TITLE: sums lines of "seconds name" by name, and prints the largest sums.
table() {
    awk '{ sum[$2] += $1 } END { for (name in sum) print sum[name], name }' | sort -rn | awk -v title="$1" '
        { total += $1 }
        NR <= 20 { rows = rows sprintf("  %6.0f  %s\n", $1, $2); next }
        { rest += $1 }
        END { printf "%s: %.0f s of CPU time\n%s", title, total, rows; if (NR > 20) printf "  %6.0f  %d others\n", rest, NR - 20 }'
}

for target in programs test; do
    echo "running make $target" >&2
    TIMEFORMAT="make $target: %0R s of wall time, %0U s of user and %0S s of system CPU time"
    if ! { time BUILD_TIMES_LOG=$work/$target.times make $target >"$target.log" 2>&1; } 2>&1; then
        tail -n 50 "$target.log" >&2
        exit 1
    fi
    awk '{ print $1 + $2, $3 }' "$target.times" | table compiling
done
awk -F '\t' '{ print $2, $4 }' target/test-times.tsv | table "running the tests"
