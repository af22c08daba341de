#!/bin/sh
# Uses the last commit as people do who have no checkout: `cargo install --git`, and a program with git dependencies that tests itself
# against a cluster.
#
#   packaging/git_check.sh TARGET_DIR [--if-changed]
#
# All of it is built in TARGET_DIR, and without optimisation, which takes a fraction of the time. The build of the tests is of no use here:
# cargo compiles the crates of a git checkout anew, and alone the command line has other features of its dependencies.
#
# With --if-changed nothing is done if this has passed in TARGET_DIR with the same compiler, manifests, lock file and build scripts. These
# decide how a build from git differs from that of the tests, unless code begins to use a feature that only another crate turns on.
set -eu
cd "$(dirname "$0")/.."
case ${2:-} in "" | --if-changed) ;; *) echo "$2 is no option: there is only --if-changed" >&2 && exit 2 ;; esac
CARGO_TARGET_DIR=$(realpath -m "$1")
export CARGO_TARGET_DIR CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0
cargo=${CARGO:-cargo}
kept=$CARGO_TARGET_DIR/from-git
mkdir -p "$kept"
inputs=$(rustc --version && git ls-tree -r HEAD | grep -E '[[:space:]/](Cargo\.toml|Cargo\.lock|build\.rs|git_check\.sh|first_use\.sh)$')
if [ -n "${2:-}" ] && [ "$inputs" = "$(cat "$kept/passed" 2>/dev/null)" ]; then
    echo "skipped: installing from git has passed with these manifests before"
    exit 0
fi
rm -f "$kept/passed"

# Compiled once, for this checkout: scripts/build-rocksdb.sh.
library=$(find "$PWD/.cargo/rocksdb" -name librocksdb.a 2>/dev/null | head -n 1)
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

# As in this project, so that the bindings of RocksDB need not be made again.
[profile.dev.package.librocksdb-sys]
opt-level = 1
debug = false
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
echo "$inputs" >"$kept/passed"
