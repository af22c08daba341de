#!/bin/sh
# Uses the last commit as people do who have no checkout: `cargo install --git`, and a program with git dependencies that tests itself
# against a cluster.
#
#   packaging/git_check.sh TARGET_DIR
#
# All of it is built in TARGET_DIR, and without optimisation, which takes a fraction of the time.
set -eu
cd "$(dirname "$0")/.."
CARGO_TARGET_DIR=$(realpath -m "$1")
export CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0
cargo=${CARGO:-cargo}
# Compiled once, for this checkout: scripts/build-rocksdb.sh.
library=$(find "$PWD/.cargo/rocksdb" -name librocksdb.a 2>/dev/null | head -n 1)
if [ -n "$library" ]; then
    export ROCKSDB_LIB_DIR="${library%/*}" ROCKSDB_STATIC=1
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# A repository of its own: cargo cannot fetch from a shallow clone.
git init --quiet "$work/quorate"
git archive HEAD | tar -x -C "$work/quorate"
git -C "$work/quorate" add --all --force
git -C "$work/quorate" -c user.name=check -c user.email=check@quorate.example commit --quiet --no-gpg-sign --message "the last commit"
url=file://$work/quorate commit=$(git -C "$work/quorate" rev-parse HEAD)

for package in quorate-cli quorate-node; do
    (cd "$work" && $cargo install --quiet --debug --git "$url" --locked --root "$work" $package)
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
quorate = { git = "$url", rev = "$commit" }
tokio = { version = "1", features = ["full"] }

[dev-dependencies]
quorate-testing = { git = "$url", rev = "$commit" }

TOML
# The versions of this project, so that the dependencies need not be compiled again.
cp Cargo.lock "$work/program/"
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
(cd "$work/program" && $cargo test --quiet)
echo "a program with git dependencies has tested itself against a cluster"
