#!/bin/sh
# Builds quorate and quorate-node for other machines than this one, into DIR/bin and DIR/debug.
#
#   packaging/programs.sh TARGET_DIR DIR x86_64|aarch64
#
# They ask a system for nothing but the C library of Debian 12, Ubuntu 22.04 or RHEL 9, or a later one.
set -eu
cd "$(dirname "$0")/.."
target=$1/shipped out=$2 cargo=${CARGO:-cargo}
glibc_max=2.34 arch=$3
. packaging/toolchain.sh

# The crate of RocksDB links the C++ library of the machine that builds, which older systems lack. It is linked statically if the first
# directory in which the linker looks has no other.
static=$target/$triple/libstdc++
mkdir -p "$static"
cp "$("$gnu-g++" -print-file-name=libstdc++.a)" "$static/"
# It brings along the one function that it would ask of a newer C library.
"$gnu-gcc" -O2 -fPIC -c packaging/arc4random.c -o "$static/arc4random.o"
"$gnu-ar" rsD "$static/libstdc++.a" "$static/arc4random.o"

# Without these paths, the programs do not depend on the directories of whoever builds them.
home=${CARGO_HOME:-$HOME/.cargo}
flags=-Lnative=$static separator=$(printf '\037') CFLAGS=
for map in "$PWD=/quorate" "$home=/cargo" "$target=/target"; do
    flags=$flags$separator--remap-path-prefix=$map CFLAGS="$CFLAGS $(printf '"%s"' "-ffile-prefix-map=$map")"
done
QUORATE_COMMIT=$(packaging/commit.sh)
# In these forms, the paths may contain spaces.
export CARGO_ENCODED_RUSTFLAGS="$flags" CC_SHELL_ESCAPED_FLAGS=1 CFLAGS QUORATE_COMMIT CARGO_INCREMENTAL=0
# For the archive of debug symbols. Other optimized builds omit line numbers, which take long to compile.
export CARGO_PROFILE_RELEASE_DEBUG=line-tables-only
# mimalloc notes when it was compiled, and is not compiled anew for each commit.
SOURCE_DATE_EPOCH=0 $cargo build --target-dir "$target" --target "$triple" --release --locked ${toolchain_flag:+"$toolchain_flag"} \
    --package quorate-cli --package quorate-node

# Fails for a program that would not start on the oldest of these systems.
check() {
    asked=$("$gnu-objdump" -T "$1" | grep -o 'GLIBC_[0-9.]*' | sort -Vu | tail -n 1)
    newest=$(printf 'GLIBC_%s\n%s\n' "$glibc_max" "$asked" | sort -V | tail -n 1)
    if [ "$newest" != "GLIBC_$glibc_max" ]; then
        echo "$1 needs $asked, but must run with glibc $glibc_max: build on Debian 12" >&2
        return 1
    fi
    others=$(readelf -d "$1" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p' | grep -vE '^(libc|libm|libgcc_s|ld-linux-.*)\.so' || true)
    if [ -n "$others" ]; then
        echo "$1 needs libraries that other machines may lack: $others" >&2
        return 1
    fi
}
mkdir -p "$out/bin" "$out/debug"
for program in quorate quorate-node; do
    built=$target/$triple/release/$program
    check "$built"
    "$gnu-objcopy" --only-keep-debug --compress-debug-sections "$built" "$out/debug/$program.debug"
    "$gnu-objcopy" --strip-all --add-gnu-debuglink="$out/debug/$program.debug" "$built" "$out/bin/$program"
done
