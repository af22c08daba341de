//! Data directories of released builds open completely and unchanged: one node directory per release.
//! `tests/fixtures/make-node.sh` created them with the binaries of that release. Another directory, from
//! `tests/fixtures/make-compacted.sh`, has compacted runs, and one from `make-transactions.sh` has transactions.

mod features;
mod newer;

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use futures::TryStreamExt;
use quorate::{Client, ConsumedRecord, Position, TopicName, TransactionState, tombstone};
use quorate_chaos_tests::harness::{Cli, Node, NodeKind, WayIn, alone, connect, free_ports, until, wait_until_healthy};

const CONNECT_MAX: Duration = Duration::from_secs(30);

/// A record of topic `orders`, without its key. Each codec has its own records.
fn value(number: u32, codec: &str) -> String {
    format!("value {number} of {codec}|codec={codec}")
}

/// The number of records left in each partition of topic `orders`. The first 100 of partition 0 were trimmed.
const RECORDS: [usize; 2] = [684, 756];
/// Each release, with the committed offsets of group `billing` in these partitions.
const RELEASES: [(&str, [u64; 2]); 4] =
    [("8424bcc", [777, 23]), ("0085273", [784, 16]), ("cf08a5b0", [776, 24]), ("63e2d61f", [776, 24])];

/// The records of one partition with their offsets, in the order of reading.
fn partition(read: &str, partition: u32) -> Vec<(u64, &str)> {
    let lines = read.lines().filter_map(|line| line.split_once(' ')).filter(|(of, _)| *of == partition.to_string());
    lines.map(|(_, rest)| rest.split_once(' ').unwrap()).map(|(offset, rest)| (offset.parse().unwrap(), rest)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_directory_of_each_release_opens_whole() {
    let _alone = alone().await;
    for (release, committed) in RELEASES {
        opens_whole(&fixtures().join(format!("node-{release}.tar.gz")), committed).await;
    }
}

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures")
}

fn node_in(directory: &Path) -> Node {
    let ports = free_ports(2);
    let way_in = WayIn::Seeds(format!("127.0.0.1:{}", ports[1]));
    Node::new(NodeKind::Shipped, directory, (ports[0], ports[1]), way_in)
}

async fn unpack(archive: &Path, directory: &Path) {
    fs::create_dir_all(directory).unwrap();
    Cli::of(Path::new("tar")).ok(&["-xzf", archive.to_str().unwrap(), "-C", directory.to_str().unwrap()], b"").await;
}

/// Returns a node that is not running yet, and has the contents of the archive as its data.
async fn unpacked(archive: &Path, directory: &Path) -> Node {
    let node = node_in(directory);
    unpack(archive, &node.data_dir).await;
    node
}

async fn opens_whole(archive: &Path, offsets: [u64; 2]) {
    let directory = tempfile::tempdir().unwrap();
    let mut node = unpacked(archive, directory.path()).await;
    let cli = Cli::new(&node.client_address());
    // The second round also reads data that this build has written.
    for round in 0..2_usize {
        node.start();
        let client = connect(&node.client_address(), CONNECT_MAX).await;
        wait_until_healthy(&client).await;

        let read = cli.ok(&["consume", "orders", "--format", "%p %o %v|%h\\n"], b"").await;
        let read = String::from_utf8(read).unwrap();
        let first = partition(&read, 0);
        let second = partition(&read, 1);
        assert_eq!(
            (first[0].0, first.len(), second[0].0, second.len()),
            (100, RECORDS[0], 0, RECORDS[1]),
            "{archive:?}"
        );
        for records in [&first, &second] {
            assert!(records.windows(2).all(|pair| pair[0].0 + 1 == pair[1].0), "offsets are dense");
        }
        let all: BTreeSet<&str> = first.iter().chain(&second).map(|(_, value)| *value).collect();
        for codec in ["lz4", "zstd"] {
            assert!((1..=500).all(|number| all.contains(value(number, codec).as_str())), "{codec}");
        }
        let audit = cli.ok(&["consume", "shop/audit", "--format", "%v\\n"], b"").await;
        let written = b"one\n\nthree\r\n\xff\xfe not UTF-8\n";
        assert!(audit.starts_with(written) && audit.len() == written.len() + round * 4, "{audit:?}");

        let group = cli.ok(&["--output", "json", "group", "describe", "billing"], b"").await;
        let group: serde_json::Value = serde_json::from_slice(&group).unwrap();
        let committed = group["partitions"].as_array().unwrap().iter().map(|partition| partition["committed"].as_u64());
        assert_eq!(committed.collect::<Vec<_>>(), offsets.map(Some));
        let topics: Vec<TopicName> = client.topics().await.unwrap().into_iter().map(|topic| topic.name).collect();
        assert!(!topics.contains(&"gone".parse().unwrap()), "{topics:?}");

        cli.ok(&["produce", "shop/audit"], b"new\n").await;
        node.stop().await;
    }
}

/// Returns the offset, the key and the value of each record of a topic.
async fn contents(client: &Client, topic: &TopicName) -> Vec<String> {
    let consumer = client.consumer(topic).until(Position::Last).build().await.unwrap();
    let describe = |ConsumedRecord { offset, record, .. }| {
        let [key, value] = [record.key, record.value].map(|bytes| bytes.unwrap_or("null".into()));
        format!("{offset} {}={}", key.escape_ascii(), value.escape_ascii())
    };
    tokio::time::timeout(CONNECT_MAX, consumer.map_ok(describe).try_collect()).await.unwrap().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_with_compacted_runs_is_read_and_compacted_again() {
    let _alone = alone().await;
    let directory = tempfile::tempdir().unwrap();
    let mut node = unpacked(&fixtures().join("compacted.tar.gz"), directory.path()).await;
    node.start();
    let client = connect(&node.client_address(), CONNECT_MAX).await;
    let topic = "prices".parse().unwrap();
    wait_until_healthy(&client).await;
    let mut expected = vec![
        "2 none-a=new",
        "4 lz4-b=kept",
        "5 lz4-a=new",
        "7 zstd-b=kept",
        "8 zstd-a=new",
        "9 none-b=null",
        "10 later=dirty",
    ];
    assert_eq!(contents(&client, &topic).await, expected);

    client.append(&topic).records([tombstone("lz4-b")]).await.unwrap();
    client.compact(&topic).await.unwrap().wait(CONNECT_MAX).await.unwrap();
    expected.remove(1);
    expected.push("11 lz4-b=null");
    assert_eq!(contents(&client, &topic).await, expected);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_with_transactions_shows_only_the_committed_ones() {
    let _alone = alone().await;
    let directory = tempfile::tempdir().unwrap();
    let mut node = unpacked(&fixtures().join("transactions.tar.gz"), directory.path()).await;
    node.start();
    let client = connect(&node.client_address(), CONNECT_MAX).await;
    let topic = "ledger".parse().unwrap();
    wait_until_healthy(&client).await;
    until("the open transaction has timed out", CONNECT_MAX, async || {
        let found = client.partition_transactions(&topic, 0).await.map_err(|error| error.to_string())?;
        if found.open.is_empty() { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;
    let read = contents(&client, &topic).await;
    let keys: Vec<_> = read.iter().map(|record| record.split('=').next().unwrap()).collect();
    assert_eq!(keys, ["34 first", "37 padding", "38 padding", "39 padding", "40 second"]);

    // An id is forgotten after a week, but not in the first minutes of a coordinator.
    let billing = client.describe_transaction("billing").await.unwrap().unwrap();
    assert_eq!((billing.state, billing.producer.epoch), (TransactionState::Committed, 3));
    node.stop().await;
}
