#!/usr/bin/env bash
# Tests the arm64 files of a release under QEMU's user-mode emulation, on x86-64.
#
#   packaging/emulated_check.sh DIST_DIR TARGET_DIR
#
# STEPS selects some of files, demo, mixed, released and engine [all of them]. The emulator has the memory ordering and the page
# cache of its host.
set -euo pipefail
cd "$(dirname "$0")/.."
dist=$1 target=$2 arch=aarch64 version=$(packaging/version.sh) port=${BASE_PORT:-17501}
. packaging/toolchain.sh
work=$(mktemp -d)
native=$work/x86_64/bin emulated=$work/aarch64/bin
stop_demo() { "$native/quorate" local stop --dir "$work/demo/cluster" >/dev/null 2>&1 || true; }
trap 'stop_demo; rm -rf "$work"' EXIT

fail() {
    echo "emulated: $*" >&2
    exit 1
}

for machine in x86_64 aarch64; do
    archive=$dist/quorate-$version-$machine-linux.tar.gz
    [ -f "$archive" ] || fail "$archive is missing; run make release"
    mkdir "$work/$machine"
    tar -xzf "$archive" --strip-components=1 -C "$work/$machine"
done
# The CLI starts the node that is beside it. With these scripts, the kernel needs no entry in binfmt_misc.
for program in "$emulated"/*; do
    mv "$program" "$program.arm64"
    printf '#!/bin/sh\nexec qemu-aarch64-static "%s.arm64" "$@"\n' "$program" >"$program"
    chmod +x "$program"
done
# ARMv8.0, the oldest version of the architecture.
export QEMU_CPU=${QEMU_CPU:-cortex-a72}

check_files() {
    mkdir "$work/image" "$work/layer"
    tar -xf "$dist/quorate-$version-image.tar" -C "$work/image"
    layer=$(python3 -c 'import json, sys; print(json.load(sys.stdin)[1]["Layers"][0])' <"$work/image/manifest.json")
    tar -xzf "$work/image/$layer" -C "$work/layer"
    cp "$(command -v qemu-aarch64-static)" "$work/layer/qemu"
    for program in quorate quorate-node; do
        package=$dist/${program}_$version-1_arm64.deb
        dpkg-deb --field "$package" Depends | grep libc6 || fail "$package does not depend on the C library"
        dpkg-deb --extract "$package" "$work/packages"
        cmp "$work/packages/usr/bin/$program" "$emulated/$program.arm64"
        # With only the libraries of the image.
        unshare --map-root-user --root "$work/layer" /qemu "/usr/bin/$program" --version
        readelf --segments --wide "$emulated/$program.arm64" | awk '$1 == "LOAD" && $NF != "0x10000" { exit 1 }' ||
            fail "$program is not aligned for 64 KiB pages"
    done
}

check_demo() {
    QEMU_PAGESIZE=65536 QEMU_LOG=in_asm QEMU_LOG_FILENAME=$work/executed-%d BASE_PORT=$port scripts/demo.sh "$emulated" "$work/demo"
    stop_demo
    # PMULL and CRC32CX, in code that has run.
    for instruction in pmull crc32cx; do
        grep -qw $instruction "$work"/executed-* || fail "no checksum has used the instruction $instruction"
    done
}

check_mixed() {
    echo "old is x86-64, and new is arm64"
    chaos-tests/tests/mixed_versions.py "$native" "$emulated"
}

check_released() {
    chaos-tests/released/check.sh "$emulated"
}

check_engine() {
    # One process for each test: QEMU 7.2 leaks about 240 KiB for each thread, and a crash test starts thousands.
    cat >"$work/each-test" <<'SCRIPT'
#!/usr/bin/env bash
set -euo pipefail
if [ "${2:-}" != --exact ]; then
    qemu-aarch64-static "$1" --list | sed -n 's/: test$//p' | xargs --no-run-if-empty --max-args 1 --max-procs 2 "$0" "$1" --exact
elif output=$(timeout --verbose 1200 qemu-aarch64-static "$@" 2>&1); then
    grep -F ' ... ' <<<"$output"
else
    printf 'FAILED %s\n%s\n' "$3" "$output"
    exit 1
fi
SCRIPT
    chmod +x "$work/each-test"
    CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER=$work/each-test QUORATE_MODEL_CASES=200 \
        ${CARGO:-cargo} test --profile checked --quiet --locked --no-fail-fast --target-dir "$target/cross/build" --target "$triple" --tests \
        ${toolchain_flag:+"$toolchain_flag"} \
        --package quorate-log-engine --package quorate-record --package quorate-key-index
}

for step in ${STEPS:-files demo mixed released engine}; do
    declare -F "check_$step" >/dev/null || fail "there is no step $step; choose from files, demo, mixed, released and engine"
    echo "emulated: $step"
    "check_$step"
done
echo "emulated: all checks passed"
