#!/usr/bin/env bash
# Type-checks the workspace for macOS and arm64 Linux, and the SDK for Windows, and checks the GitHub workflows. Nothing is linked or run.
#
#   scripts/build/check-targets.sh TARGET_DIR
#
# For macOS and Windows, Rust and zig (as the C and C++ compiler) are installed from conda-forge with micromamba. For arm64 Linux, run
# `make cross-tools` first.
set -euo pipefail
work=$(mkdir -p "$1/cross" && cd "$1/cross" && pwd)
cd "$(dirname "$0")/../.."
# The objects of the C libraries are never used.
export TARGET_CFLAGS=-O0 CARGO_INCREMENTAL=0

# cargo_check TARGET ARGUMENT...: skips the build scripts of three C libraries. That of librdkafka cannot target another system,
# mimalloc needs headers of Apple's SDK, and zstd only takes time.
cargo_check() {
    local target=$1
    shift
    # The compilers of Debian and conda-forge may be older than `rust-version`.
    cargo check --quiet --locked --ignore-rust-version --keep-going --target-dir "$work/build" --target "$target" \
        --config="target.$target."{rdkafka,mimalloc,zstd}".rustc-link-lib=[]" "$@"
    echo "$target: cargo check $* passed"
}
(
    arch=aarch64
    . packaging/toolchain.sh
    # With ROCKSDB_LIB_DIR, no C++ is compiled: `make release` does that.
    ROCKSDB_LIB_DIR=/nonexistent cargo_check "$triple" --workspace --all-targets --features quorate-chaos-tests/librdkafka
)

packages=(rust=1.96 rust-std-aarch64-apple-darwin rust-std-x86_64-pc-windows-msvc zig actionlint)
if [ "$(cat "$work/installed" 2>/dev/null)" != "${packages[*]}" ]; then
    command -v micromamba >/dev/null || { echo "micromamba is not installed; this check gets its compilers with it" >&2 && exit 1; }
    micromamba create --yes --quiet --prefix "$work/tools" --channel conda-forge "${packages[@]}"
    echo "${packages[*]}" >"$work/installed"
fi
export PATH=$work/tools/bin:$PATH ZIG_GLOBAL_CACHE_DIR=$work/zig
actionlint

# check RUST_TARGET ZIG_TARGET ARCHIVER CARGO_ARGUMENT...
check() {
    local target=$1 zig_target=$2 archiver=$3 tool
    shift 3
    # The cc crate names the target in a form that zig does not know.
    for tool in cc c++; do
        cat >"$work/$target-$tool" <<SCRIPT
#!/usr/bin/env bash
arguments=()
for argument; do [[ \$argument == --target=* ]] || arguments+=("\$argument"); done
exec zig $tool -target $zig_target -g0 -fno-sanitize=undefined "\${arguments[@]}"
SCRIPT
        chmod +x "$work/$target-$tool"
    done
    TARGET_CC=$work/$target-cc TARGET_CXX=$work/$target-c++ TARGET_AR="zig $archiver" SDKROOT=/ cargo_check "$target" "$@"
}
check aarch64-apple-darwin aarch64-macos ar --workspace --all-targets --features quorate-chaos-tests/librdkafka
check x86_64-pc-windows-msvc x86_64-windows-gnu lib --package quorate
