//! Deleting for good: after a tombstone and a requested pass, the value is in no file of any node.

use std::{path::PathBuf, time::Duration};

use quorate::{
    Client, CompactionJob, ErrorCode, NodeId, Record, TopicAlteration, TopicConfig, TopicName, TopicOptionChanges,
    tombstone,
};
use quorate_chaos_tests::harness::{Cluster, Node, NodeKind, until};
use quorate_faulty_vfs::{Fault, Filter, OperationKind};

use crate::{WITHIN, wait_until_idle};

const SECRET: &str = "the date of birth of anna";
const KEPT: &str = "the date of birth of bob";

/// The files of a node that contain a text.
fn files_with(node: &Node, text: &str) -> Vec<PathBuf> {
    let has = |bytes: &[u8]| bytes.windows(text.len()).any(|bytes| bytes == text.as_bytes());
    node.disk().unwrap().contents().into_iter().filter(|(_, bytes)| has(bytes)).map(|(path, _)| path).collect()
}

fn is_in_journal(node: &Node, text: &str) -> bool {
    files_with(node, text).iter().any(|path| path.extension().is_some_and(|extension| extension == "journal"))
}

struct People {
    cluster: Cluster,
    client: Client,
    topic: TopicName,
    partitions: u32,
}

impl People {
    /// Starts three nodes with a compacted topic. Each partition has both values on all nodes.
    async fn start(partitions: u32, settings: &[(&str, &str)]) -> Self {
        let cluster = Cluster::start_with(NodeKind::Simulated, 3, settings).await;
        let client = cluster.client().await;
        let topic = TopicName::parse("people").unwrap();
        let config = TopicConfig { partitions, replication_factor: 3, ..TopicConfig::default() };
        let options = TopicOptionChanges::new().set("cleanup.policy", "compact");
        client.create_topic_with_options(&topic, config, options).await.unwrap();
        let people = Self { cluster, client, topic, partitions };
        people.append(&[Record::new(SECRET, 0).with_key("anna"), Record::new(KEPT, 0).with_key("bob")]).await;
        people.cluster.wait_until_replicas_agree(&people.client, &people.topic).await;
        // A follower reports a committed offset before it has written the entry itself.
        let is_written = async || match people.cluster.nodes.iter().position(|node| files_with(node, SECRET).is_empty())
        {
            Some(index) => Err(format!("node {} lacks it", index + 1)),
            None => Ok(()),
        };
        until("all nodes have written the value", WITHIN, is_written).await;
        people
    }

    async fn append(&self, records: &[Record]) {
        for partition in 0..self.partitions {
            self.client.append(&self.topic).partition(partition).records(records.to_vec()).await.unwrap();
        }
    }

    async fn delete(&self) -> CompactionJob {
        self.append(&[tombstone("anna")]).await;
        self.client.compact(&self.topic).await.unwrap()
    }

    async fn assert_erased(&self, job: &CompactionJob) {
        job.wait(WITHIN).await.unwrap();
        let found: Vec<PathBuf> = self.cluster.nodes.iter().flat_map(|node| files_with(node, SECRET)).collect();
        assert!(found.is_empty(), "{found:?}");
        let table = self.client.table(&self.topic).await.unwrap();
        assert_eq!(table.get(b"bob").unwrap().record.value.as_deref(), Some(KEPT.as_bytes()));
    }

    /// The index of a node that does not lead the first partition.
    async fn follower(&self) -> usize {
        self.client.topic(&self.topic).await.unwrap().partitions[0].leader.unwrap().0 as usize % 3
    }
}

/// Waits until the pass is complete, and only the node with this index is pending.
async fn wait_for_last(job: &CompactionJob, index: usize, is_unreachable: bool) {
    let last = [NodeId(index as u64 + 1)];
    let unreachable = if is_unreachable { &last[..] } else { &[] };
    let is_last = async || match job.status().await.map_err(|error| error.to_string())?.remove(0).1 {
        info if info.is_compacted && info.pending == last && info.unreachable == unreachable => Ok(()),
        info => Err(format!("{info:?}")),
    };
    until("only one node is pending", WITHIN, is_last).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_value_leaves_all_segments_and_journals_with_one_replacement() {
    let people = People::start(12, &[("QUORATE_LOG__WRITER_THREADS", "1")]).await;
    // The journal of a simulated node is small, and may have overwritten the first copies.
    people.append(&[Record::new(SECRET, 0).with_key("anna")]).await;
    assert!(people.cluster.nodes.iter().any(|node| is_in_journal(node, SECRET)));
    people.assert_erased(&people.delete().await).await;
    for node in people.cluster.nodes.iter().filter(|_| !crate::is_real_time()) {
        assert_eq!(node.log().matches("replaced a journal file").count(), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_is_erased_after_the_journal_was_switched_off() {
    let mut people = People::start(1, &[]).await;
    assert!(people.cluster.nodes.iter().any(|node| is_in_journal(node, SECRET)));
    for node in &mut people.cluster.nodes {
        node.kill_9();
        node.settings.push(("QUORATE_LOG__JOURNAL".to_owned(), "false".to_owned()));
        node.start();
    }
    people.cluster.wait_until_up().await;
    people.assert_erased(&people.delete().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_replica_was_removed_erases_its_journal() {
    let people = People::start(1, &[]).await;
    people.client.alter_topic(&people.topic, &TopicAlteration::default().replication_factor(1)).await.unwrap();
    wait_until_idle(&people.client).await;
    let only_in_journal = |node: &Node| files_with(node, SECRET).len() == 1 && is_in_journal(node, SECRET);
    until("a node has the value only in its journal", WITHIN, async || {
        people.cluster.nodes.iter().any(only_in_journal).then_some(()).ok_or_else(|| "none has".to_owned())
    })
    .await;
    people.assert_erased(&people.delete().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_down_is_named_and_erases_the_value_when_it_returns() {
    let mut people = People::start(1, &[]).await;
    let follower = people.follower().await;
    people.cluster.nodes[follower].kill_9();
    let job = people.delete().await;
    wait_for_last(&job, follower, true).await;
    let error = job.wait(Duration::from_secs(5)).await.unwrap_err().to_string();
    assert!(error.contains(&format!("node {}", follower + 1)), "{error}");
    assert!(!files_with(&people.cluster.nodes[follower], SECRET).is_empty());
    people.cluster.nodes[follower].start();
    people.assert_erased(&job).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_has_lost_the_checkpoint_of_the_pass_rebuilds_it() {
    let mut people = People::start(1, &[]).await;
    // The second round begins at the checkpoint that the first has rebuilt.
    for _ in 0..2 {
        people.append(&[Record::new(SECRET, 0).with_key("anna")]).await;
        let follower = people.follower().await;
        let checkpoints = Filter::on(OperationKind::Create).suffix(".checkpoint.new");
        people.cluster.nodes[follower].disk().unwrap().inject(checkpoints, Fault::Broken);
        let job = people.delete().await;
        wait_for_last(&job, follower, false).await;
        people.cluster.nodes[follower].kill_9();
        people.cluster.nodes[follower].start();
        people.assert_erased(&job).await;
        assert!(crate::is_real_time() || people.cluster.nodes[follower].log().contains("rebuilt a missing checkpoint"));
        // It must be able to start from that checkpoint.
        people.cluster.nodes[follower].kill_9();
        people.cluster.nodes[follower].start();
        people.append(&[Record::new(KEPT, 0).with_key("bob")]).await;
        people.cluster.wait_until_up().await;
        people.cluster.wait_until_replicas_agree(&people.client, &people.topic).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_files_of_a_replica_that_was_set_aside_count_until_they_are_deleted() {
    let mut people = People::start(1, &[]).await;
    let follower = people.follower().await;
    let node = &mut people.cluster.nodes[follower];
    node.stop().await;
    let is_segment = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log");
    let segment = files_with(node, SECRET).into_iter().find(is_segment).unwrap();
    node.alter_file(&segment, |bytes| bytes[8] ^= 1).unwrap();
    node.start();
    let job = people.delete().await;
    wait_for_last(&job, follower, false).await;
    assert!(job.wait(Duration::from_secs(30)).await.is_err());
    let reason = job.status().await.unwrap().remove(0).1.compaction.failure.unwrap();
    assert!(reason.ends_with(&format!("delete {}", segment.parent().unwrap().display())), "{reason}");
    let disk = people.cluster.nodes[follower].disk().unwrap();
    disk.paths().iter().filter(|path| path.parent() == segment.parent()).for_each(|path| disk.lose(path));
    people.assert_erased(&job).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pass_that_began_before_the_tombstone_leaves_no_copy() {
    let people = People::start(1, &[("QUORATE_COMPACTION__BYTES_PER_SECOND", "256KiB")]).await;
    for key in 0..8 {
        people.append(&[Record::new("x".repeat(64 << 10), 0).with_key(key.to_string())]).await;
    }
    let first = people.client.compact(&people.topic).await.unwrap();
    until("the first pass runs", WITHIN, async || {
        first.status().await.unwrap()[0].1.compaction.pass.ok_or_else(|| "it does not".to_owned())
    })
    .await;
    people.assert_erased(&people.delete().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_compacted_topic_accepts_a_request() {
    let people = People::start(1, &[]).await;
    let client = &people.client;
    let policy = |policy| TopicAlteration::default().option("cleanup.policy", policy);
    client.alter_topic(&people.topic, &policy("delete")).await.unwrap();
    let error = until("the leader rejects it", WITHIN, async || {
        client.compact(&people.topic).await.err().ok_or_else(|| "it accepts it".to_owned())
    })
    .await;
    assert_eq!(error.code(), Some(ErrorCode::InvalidRequest));
    assert!(error.to_string().contains("quorate topic alter people --config cleanup.policy=compact"), "{error}");
    client.alter_topic(&people.topic, &policy("compact")).await.unwrap();
    people.assert_erased(&people.delete().await).await;
    let info = client.compaction(&people.topic).await.unwrap().remove(0).1.unwrap();
    assert!(info.clean_to == 3 && info.last_pass_ms.is_some() && !info.is_overdue, "{info:?}");
}
