#!/usr/bin/env bash
# Builds the programs of a release from git with the development profile, and stores them compressed.
#
#   chaos-tests/released/build.sh COMMIT OUT_DIR
#
# An interrupted build resumes from OUT_DIR/source.
set -euo pipefail
# shellcheck source=common.sh
. "$(dirname "$0")/common.sh"
[ $# -eq 2 ] || fail "usage: build.sh COMMIT OUT_DIR"
select_release "$1"
read -ra cargo <<<"${CARGO:-cargo}"
read -ra compiler <<<"${CXX:-c++}"
require git tar make strip zstd "${cargo[0]}" "${compiler[0]}"
git -C "$here" cat-file -e "$commit^{commit}" 2>/dev/null ||
    fail "this checkout lacks the commit; use a full clone (git fetch --unshallow), or set RELEASES_DIR to a cache that has it"

mkdir -p "$2/source"
out=$(cd "$2" && pwd)
echo "released: $release: building it in $out/source; this is a cold build, and is needed only once"
git -C "$here/../.." archive "$commit" | tar -C "$out/source" -xf -
cd "$out/source"
# The caller's options are meant for the current sources.
unset MAKEFLAGS MFLAGS MAKELEVEL RUSTFLAGS CARGO_ENCODED_RUSTFLAGS RUSTC_WRAPPER CARGO_BUILD_TARGET CARGO_BUILD_BUILD_DIR
export CARGO_TARGET_DIR=$PWD/target
export CARGO_INCREMENTAL=0
export QUORATE_COMMIT=$release

# The first two releases configure only their release profile, which turns off the debug assertions of openraft and RocksDB.
build_with_cargo() {
    "${cargo[@]}" build --locked --package quorate-cli --package quorate-node \
        --config profile.dev.debug=false --config profile.dev.opt-level=1 --config 'profile.dev.package."*".debug-assertions=false'
}

case $release in
8424bcc) make libclang && build_with_cargo ;;
0085273) make rocksdb && build_with_cargo ;;
*) make programs ;;
esac || fail "the build failed; see the messages above"

for program in quorate quorate-node; do
    strip -o "target/$program" "target/debug/$program"
    zstd -qf "target/$program"
    mv "target/$program.zst" "$out"
done
cd "$out"
rm -rf source
