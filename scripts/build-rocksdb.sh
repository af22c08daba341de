#!/bin/sh
# Compiles RocksDB once for all profiles, and has cargo link it: writes .cargo/config.toml, which git ignores.
#
#   scripts/build-rocksdb.sh TARGET_DIR
#
# The crate librocksdb-sys compiles its 340 files one by one, and anew for each profile. Joined into 16 they take a fifth of
# the processor time, since each of the 340 reads the same headers. Without this script cargo still builds the crate's way.
set -eu
cd "$(dirname "$0")/.."
target=$1 config=.cargo/config.toml
written="# Written by scripts/build-rocksdb.sh: delete it, and cargo compiles RocksDB by itself."

# Elsewhere the crate knows what to define; a RocksDB of one's own is left alone.
[ "$(uname -s)" = Linux ] && [ -z "${ROCKSDB_LIB_DIR:-}" ] || exit 0
if [ -e $config ] && ! grep -qF "$written" $config; then
    echo "$config is your own, so cargo compiles RocksDB by itself, slowly" >&2
    exit 0
fi

host=$(rustc -vV | sed -n 's/^host: //p')
packages=$(${CARGO:-cargo} metadata --format-version 1 --locked --filter-platform "$host")
manifest=$(echo "$packages" | grep -o '"manifest_path":"[^"]*/librocksdb-sys-[^"/]*/Cargo.toml"' | head -n 1 | cut -d'"' -f4)
crate=$(dirname "$manifest") version=$(basename "$(dirname "$manifest")")
library=.cargo/rocksdb/$version/librocksdb.a
kept=$target/rocksdb/$version/librocksdb.a # of other checkouts, if they share the target directory

compile() {
    work=$target/rocksdb/$version/joined
    rm -rf "$work"
    mkdir -p "$work"
    # RocksDB is made to be compiled as one file, too ("make unity"); neighbours in the list go together, 500 KB each.
    (cd "$crate/rocksdb" && grep -v '^util/build_version.cc$' ../rocksdb_lib_sources.txt | xargs wc -c) |
        awk -v parts=16 -v work="$work" '
            $2 != "total" { size[++files] = $1; name[files] = $2; all += $1 }
            END {
                for (i = 1; i <= files; i++) {
                    at += size[i]
                    printf "#include \"%s\"\n", name[i] >sprintf("%s/%02d.cc", work, 1 + int((at - 1) * parts / all))
                }
            }'
    echo '#include "build_version.cc"' >>"$work/01.cc"

    # -O1 takes half the time of -O2 (2.5 against 4.4 minutes on two cores). With -O2 a small row is written in 3.1 us in place of 3.5,
    # and read in 0.9 in place of 1.1 (200,000 rows, medians of five runs in turns). No append waits for either.
    # A compiler takes up to 1.3 GB.
    jobs=$(awk -v cores="$(nproc)" '/MemAvailable/ { fit = int($2 / 1400000) } END { print fit < 1 ? 1 : fit < cores ? fit : cores }' /proc/meminfo)
    echo "compiling RocksDB, once for this machine: 16 files, $jobs at a time, 5 minutes of processor time" >&2
    export crate work
    # shellcheck disable=SC2016
    find "$work" -name '*.cc' | sort | xargs -P "$jobs" -I{} sh -c '
        ${CXX:-c++} -std=c++20 -O1 -fPIC -ffunction-sections -fdata-sections -w -include cstdint \
            -ffile-prefix-map="$crate"=/rocksdb -ffile-prefix-map="$work"=/rocksdb \
            -DNDEBUG -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX \
            -DROCKSDB_SCHED_GETCPU_PRESENT -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT \
            -DROCKSDB_RANGESYNC_PRESENT -I"$crate/rocksdb/include" -I"$crate/rocksdb" -I"$crate" -c "$1" -o "$1.o" || exit 255
        echo "  RocksDB: $(find "$work" -name "*.o" | wc -l) of 16" >&2' sh {}
    ar crs "$work/librocksdb.a" "$work"/*.o
    mv "$work/librocksdb.a" "$kept"
    rm -r "$work"
}

if [ ! -e "$library" ]; then
    if [ ! -e "$kept" ]; then
        # Cargo may have compiled it before, as well optimised.
        mkdir -p "$(dirname "$kept")"
        own=$(grep -lF "$version" "$target"/release/build/librocksdb-sys-*/output 2>/dev/null | while read -r output; do
            ls "$(dirname "$output")/out/librocksdb.a" 2>/dev/null || true
        done | head -n 1)
        if [ -n "$own" ]; then cp "$own" "$kept.new" && mv "$kept.new" "$kept"; else compile; fi
    fi
    rm -rf .cargo/rocksdb
    mkdir -p "$(dirname "$library")"
    cp "$kept" "$library.new"
    mv "$library.new" "$library"
fi
cat >$config.new <<CONFIG
$written
[env]
ROCKSDB_LIB_DIR = { value = "$(dirname "$library")", relative = true }
ROCKSDB_STATIC = "1"
CONFIG
if cmp -s $config.new $config; then rm $config.new; else mv $config.new $config; fi
