#!/usr/bin/env bash
# Compiles RocksDB for a cargo profile, unless that has been done, and prints the path of the library.
#
#   raft/rocksdb/compile.sh debug|release CRATE_DIR LIBRARIES_DIR
#
# librocksdb-sys compiles 340 files one by one, and each of them parses the same headers. Here they are joined into a few large
# files, as RocksDB's own `make unity` does, which takes a tenth of the CPU time.
set -euo pipefail
profile=$1 crate=$2 libraries=$3

# The debug library takes half the time to compile. With -O1 a small row is written in 3.5 us, with -O2 in 3.1 us at almost twice the
# build time. No append waits for RocksDB.
case $profile in debug) level=0 ;; *) level=1 ;; esac
flags=(-std=c++20 "-O$level" -pipe -fPIC -ffunction-sections -fdata-sections -w -include cstdint -DNDEBUG -DHAVE_ALIGNED_NEW
    -DHAVE_UINT128_EXTENSION -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT
    -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT)
sources=$(grep -vF -e util/build_version.cc -f <(grep -v '^#' "$(dirname "$0")/unused.txt") "$crate/rocksdb_lib_sources.txt")
inputs=$(cksum <<<"${flags[*]} $sources")
directory=$libraries/${crate##*/}-$profile-${inputs%% *}
library=$directory/librocksdb.a

# An editor and make may both start a build.
mkdir -p "$directory"
exec 9>"$directory/lock"
flock 9
if [ -e "$library" ]; then
    echo "$library"
    exit 0
fi

# Prints the available memory in MiB, within the limit of a container.
memory_mib() {
    awk '/^MemAvailable/ { mib = int($2 / 1024) } /^[0-9]+$/ && $1 / 1048576 < mib { mib = int($1 / 1048576) } END { print mib }' \
        <(cat /proc/meminfo /sys/fs/cgroup/memory.max 2>/dev/null)
}

# Fewer parts take less CPU time but more memory: 2.6 GB for a half, 1.5 GB for an eighth. The release library always has eight, so
# that it is the same on every machine.
memory=$(memory_mib) cores=$(nproc)
if [ "$profile" = debug ] && [ "$cores" -lt 8 ] && [ "$memory" -ge $((cores * 3000)) ]; then
    parts=$((cores < 2 ? 2 : cores)) jobs=$cores
else
    parts=8 jobs=$((memory < 3000 ? 1 : memory / 1500 < cores ? memory / 1500 : cores))
fi

work=$directory/parts
rm -rf "$work"
mkdir "$work"
(cd "$crate/rocksdb" && xargs wc -c <<<"$sources") |
    awk -v parts="$parts" -v work="$work" '
        $2 != "total" { size[++files] = $1; name[files] = $2; all += $1 }
        END {
            for (i = 1; i <= files; i++) {
                at += size[i]
                printf "#include \"%s\"\n", name[i] >sprintf("%s/%d.cc", work, 1 + int((at - 1) * parts / all))
            }
        }'
echo '#include "build_version.cc"' >>"$work/1.cc"

echo "compiling RocksDB ($profile) in $parts parts, $jobs at a time: this takes a few minutes, once" >&2
read -ra compiler <<<"${CXX:-c++}"
printf '%s\0' "$work"/*.cc | xargs -0 -P "$jobs" -I{} "${compiler[@]}" "${flags[@]}" \
    -ffile-prefix-map="$crate"=/rocksdb -ffile-prefix-map="$work"=/rocksdb \
    -I"$crate/rocksdb/include" -I"$crate/rocksdb" -I"$crate" -c {} -o {}.o
ar crs "$work/librocksdb.a" "$work"/*.o
# A file that is newer than the start of the build script would make cargo run that script again.
touch -d 2000-01-01 "$work/librocksdb.a"
mv "$work/librocksdb.a" "$library"
rm -r "$work"
echo "$library"
