# shellcheck shell=sh
# Sourced. Makes cargo build for Linux on `arch`, and sets `triple` to Rust's name for it and `gnu` to the prefix of its GNU tools.
# If it sets `toolchain_flag`, cargo needs that flag.

case ${arch:?} in
x86_64 | aarch64) ;;
*) echo "cannot build for $arch; choose x86_64 or aarch64" >&2 && exit 2 ;;
esac
triple=$arch-unknown-linux-gnu gnu=$arch-linux-gnu

has_target() {
    [ -d "$("$1" --print target-libdir --target "$triple" 2>/dev/null)" ]
}
# Debian's compiler, for machines that cannot run `rustup target add`. It may be older than `rust-version`, which cargo then has to ignore.
# shellcheck disable=SC2034
has_target "${RUSTC:-rustc}" || { export RUSTC=/usr/bin/rustc RUSTDOC=/usr/bin/rustdoc && toolchain_flag=--ignore-rust-version; }
missing() {
    echo "cannot build for $arch: $1 is missing; run make cross-tools as root, or release only ARCHS=$(uname -m)" >&2
    exit 1
}
has_target "${RUSTC:-rustc}" || missing "Rust's target $triple"
command -v "$gnu-g++" >/dev/null || missing "$gnu-g++"
[ "$arch" = "$(uname -m)" ] || command -v "qemu-$arch-static" >/dev/null || missing "qemu-$arch-static"
export "CARGO_TARGET_$(echo "$triple" | tr a-z- A-Z_)_LINKER=$gnu-gcc"
# The default compiler may be another one, whose objects do not fit the C++ library of this one.
export "CC_$(echo "$triple" | tr - _)=$gnu-gcc" "CXX_$(echo "$triple" | tr - _)=$gnu-g++"
