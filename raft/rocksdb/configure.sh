#!/usr/bin/env bash
# Writes .cargo/config.toml, which git ignores. It replaces the build script of librocksdb-sys, which needs libclang and compiles
# slowly: the bindings are those in this directory, and raft/build.rs gets the library from compile.sh.
#
#   raft/rocksdb/configure.sh TARGET_DIR [debug|release]
#
# With a profile, the library is also compiled now, with progress messages, which cargo would hide, and its path is printed.
set -euo pipefail
cd "$(dirname "$0")/../.."
config=.cargo/config.toml
marker="delete it, and cargo compiles RocksDB"

# On other systems the crate knows what to define. A RocksDB that the user provides is left alone.
if [ "$(uname -s)" != Linux ] || [ -n "${ROCKSDB_LIB_DIR:-}" ]; then
    if grep -qsF "$marker" $config; then rm $config; fi
    exit 0
fi
if [ -e $config ] && ! grep -qF "$marker" $config; then
    echo "$config was not written by make, so cargo compiles RocksDB, which is slow and needs libclang;" \
        "to avoid that, move your settings to ~/.cargo/config.toml" >&2
    exit 0
fi

host=$(rustc -vV | sed -n 's/^host: //p')
packages=$(${CARGO:-cargo} metadata --format-version 1 --locked --filter-platform "$host")
crate=$(grep -o '"manifest_path":"[^"]*/librocksdb-sys-[^"/]*/Cargo.toml"' <<<"$packages" | cut -d'"' -f4)
crate=${crate%/Cargo.toml} libraries=$(realpath -m "$1")/rocksdb
# The C interface of two versions may differ in values that no linker compares.
if ! grep -qF "for ${crate##*/}. " raft/rocksdb/bindings.rs; then
    echo "raft/rocksdb/bindings.rs was not generated for ${crate##*/}: run make rocksdb-bindings" >&2
    exit 1
fi

mkdir -p .cargo
rm -rf .cargo/rocksdb # where earlier commits kept the library
cat >$config.$$ <<CONFIG
# Written by raft/rocksdb/configure.sh: $marker.
[target.$host.rocksdb]
rustc-env = { OUT_DIR = "$PWD/raft/rocksdb" }
crate = "$crate"
libraries = "$libraries"
CONFIG
if cmp -s $config.$$ $config; then rm $config.$$; else mv $config.$$ $config; fi
if [ -n "${2:-}" ]; then raft/rocksdb/compile.sh "$2" "$crate" "$libraries"; fi
