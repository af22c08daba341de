#!/usr/bin/env bash
# Packages the SDK, and uses the packages outside the checkout: the documentation of quorate builds, and the examples of both READMEs run.
# Nothing is published.
#
#   packaging/sdk_check.sh BIN_DIR TARGET_DIR
set -euo pipefail
bin=$(cd "$1" && pwd)
build=$(mkdir -p "$2/sdk-packages" && cd "$2/sdk-packages" && pwd)
cd "$(dirname "$0")/.."
version=$(packaging/version.sh)
cargo=${CARGO:-cargo} port=${BASE_PORT:-17801} work=$(mktemp -d)
crates=(quorate quorate-cluster-config quorate-planted-bugs quorate-protocol quorate-record)
export CARGO_TARGET_DIR=$build CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0
export XDG_CONFIG_HOME=$work/config QUORATE_SERVER=127.0.0.1:$port
trap '"$bin/quorate" local stop --dir "$work/cluster" >/dev/null 2>&1 || true; rm -rf "$work"' EXIT

# Cargo assumes that a version of a package never changes, and would verify against the packages of an earlier commit.
rm -rf "$build"/debug/{.fingerprint,build}/quorate*
unpacked=${CARGO_HOME:-$HOME/.cargo}/registry/src
for crate in "${crates[@]}"; do rm -rf "$unpacked"/-*/"$crate-$version"; done
$cargo package --quiet --locked --allow-dirty "${crates[@]/#/--package=}"

mkdir -p "$work/application/src/bin"
cat >"$work/application/Cargo.toml" <<TOML
[package]
name = "application"
edition = "2024"

[dependencies]
quorate = "$version"
tokio = { version = "1", features = ["macros", "rt-multi-thread"] }

[patch.crates-io]
TOML
for crate in "${crates[@]}"; do
    tar -xzf "$build/package/$crate-$version.crate" -C "$work"
    for file in README.md LICENSE; do [ -s "$work/$crate-$version/$file" ] || { echo "$crate has no $file" >&2 && exit 1; }; done
    [ "$crate" = quorate-planted-bugs ] || echo "$crate = { path = \"../$crate-$version\" }" >>"$work/application/Cargo.toml"
done
example() { awk '/^```/ { inside = /rust/; next } inside' "$1"; }
example README.md >"$work/application/src/bin/project.rs"
example "$work/quorate-$version/README.md" >"$work/application/src/bin/package.rs"
cd "$work/application"
sed -i "s/127.0.0.1:7101/$QUORATE_SERVER/" src/bin/*.rs

"$bin/quorate" local start --detach --nodes 1 --dir "$work/cluster" --base-port "$port" >/dev/null
"$bin/quorate" topic create greetings --replication-factor 1 >/dev/null
for program in project package; do $cargo run --quiet --bin $program; done
[ "$("$bin/quorate" consume greetings | wc -l)" -eq 2 ] || { echo "the examples have not produced one record each" >&2 && exit 1; }
RUSTDOCFLAGS="-D warnings" $cargo doc --quiet --no-deps --package quorate
echo "an application has produced two records with the packages of the SDK"
