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
CARGO_TARGET_DIR=$(realpath -m "$1")
export CARGO_TARGET_DIR CARGO_INCREMENTAL=0
cargo=${CARGO:-cargo}
kept=$CARGO_TARGET_DIR/from-git
mkdir -p "$kept"

# A build from git generates the bindings of RocksDB. A build in a checkout must use the same ones.
raft/rocksdb/bindings.sh "$CARGO_TARGET_DIR" >"$kept/bindings.rs"
cmp "$kept/bindings.rs" raft/rocksdb/bindings.rs || { echo "the bindings are outdated: run make rocksdb-bindings" >&2 && exit 1; }
# The library is the one of this checkout, which saves a quarter of an hour.
library=$(raft/rocksdb/configure.sh "$CARGO_TARGET_DIR" debug)
if [ -n "$library" ]; then
    export ROCKSDB_LIB_DIR="${library%/*}" ROCKSDB_STATIC=1
fi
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
quorate = { git = "$url" }
tokio = { version = "1", features = ["macros", "rt"] }

[dev-dependencies]
quorate-testing = { git = "$url" }

TOML
# No lock file: like any other program, this one gets the newest versions that the manifests allow. It has the profile of this project,
# so that dependencies whose version is the same are not compiled again.
sed -n '/^\[profile.dev\]/,/^\[profile.release\]/p' Cargo.toml | grep -v '^quorate' >>"$work/program/Cargo.toml"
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
