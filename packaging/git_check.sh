#!/bin/sh
# Uses the last commit as people do who have no checkout: `cargo install --git`, and a program with git dependencies that tests itself
# against a cluster.
#
#   packaging/git_check.sh TARGET_DIR
#
# All of it is built in TARGET_DIR, with the dev profile, which takes a fraction of the time. The build of the tests is of no use here:
# cargo compiles the crates of a git checkout anew, and alone the command line has other features of its dependencies.
set -eu
cd "$(dirname "$0")/.."
target=$(realpath -m "$1") cargo=${CARGO:-cargo}
kept=$target/from-git
mkdir -p "$kept"

# A program with git dependencies generates the bindings of RocksDB. The workspace must use the same ones.
raft/rocksdb/bindings.sh "$target" >"$kept/bindings.rs"
cmp "$kept/bindings.rs" raft/rocksdb/bindings.rs || { echo "the bindings are outdated: run make rocksdb-bindings" >&2 && exit 1; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# A repository of its own: cargo cannot fetch from a shallow clone. At the same URL each time, or what cargo builds from it would pile up.
repository=$kept/quorate
rm -rf "$repository"
git init --quiet "$repository"
git archive HEAD | tar -x -C "$repository"
git -C "$repository" add --all --force
git -C "$repository" -c user.name=check -c user.email=check@quorate.example commit --quiet --no-gpg-sign --message "the last commit"
url=file://$repository commit=$(git -C "$repository" rev-parse HEAD)

# The library is the one of this checkout, which saves a quarter of an hour.
library=$(find "$target/rocksdb" -path '*-O0-*/librocksdb.a' | head -n 1)
export ROCKSDB_LIB_DIR="${library%/*}" ROCKSDB_STATIC=1
# Dependencies are kept between runs. The project's crates must be built again: cargo assumes that a git checkout never changes, and
# would reuse those of an earlier commit.
for crate in quorate tracing-attributes bindgen; do
    # Cargo keeps fingerprints in either directory, depending on its version.
    rm -rf "$kept/build/debug/.fingerprint/$crate"* "$kept/build/debug/build/$crate"*
done
export CARGO_BUILD_BUILD_DIR="$kept/build" CARGO_TARGET_DIR="$work/target" CARGO_INCREMENTAL=0
# The dev profile optimizes some crates, which this check does not need.
sed -n 's/^\([a-z0-9_-]*\) = { opt-level.*/profile.dev.package.\1.opt-level = 0/p' Cargo.toml >"$work/unoptimized.toml"
for package in quorate-cli quorate-node; do
    (cd "$work" && $cargo install --quiet --debug --config unoptimized.toml --git "$url" --locked --root "$work" $package)
done
"$work/bin/quorate-node" --version | grep "commit $(echo "$commit" | cut -c1-7)"
packaging/first_use.sh "$work/bin"

mkdir -p "$work/program/src" "$work/program/tests"
touch "$work/program/src/lib.rs"
cat >"$work/program/Cargo.toml" <<TOML
[package]
name = "program"
edition = "2024"

[dependencies]
quorate = { git = "$url" }
tokio = { version = "1", features = ["macros", "rt"] }

[dev-dependencies]
quorate-testing = { git = "$url" }

[profile.dev]
debug = false
TOML
cat >"$work/program/tests/cluster.rs" <<'RUST'
#[tokio::test]
async fn a_record_is_acknowledged() -> Result<(), Box<dyn std::error::Error>> {
    let cluster = quorate_testing::Cluster::start(3).await?;
    let (client, orders) = (cluster.client().await?, quorate::TopicName::parse("orders")?);
    client.create_topic(&orders, quorate::TopicConfig::default()).await?;
    let producer = client.producer(&orders).build().await?;
    producer.send(quorate::Record::new("one cup", 0).into()).await?.await?;
    Ok(())
}
RUST
# No lock file: like any other program, this one gets the newest versions that the manifests allow.
(cd "$work/program" && $cargo test --quiet)
echo "a program with git dependencies has tested itself against a cluster"
