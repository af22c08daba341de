//! Points that are written at moments which random faults rarely hit. Each function returns the hash of its point.

use std::time::Duration;

use quorate_archive::Archive;
use tokio::time::sleep;

use super::{
    Backup, SECOND, WITHIN,
    clients::{MIRROR, PLAIN, TIERED, text, topic},
    store::{DOWN, FAULT, ONLY_FIRST_CHUNKS},
};
use crate::{
    chaos::{
        cluster::{ChaosCluster, Network, topic_name},
        options::COMPACTED,
    },
    harness::eventually,
    history::Keyed,
    proxy::{Link, Rule},
};

/// The number under which the slow links of a drill are installed.
const SLOW_LINKS: u64 = u64::MAX - 1;

impl Backup<'_> {
    /// Returns the numbers of the nodes with the replicas of a topic, the leader first.
    async fn nodes_of(&self, cluster: &ChaosCluster, name: &str) -> Result<Vec<u64>, String> {
        let info = self.clients.client.topic(&topic(name)?).await.map_err(text)?;
        let partition = info.partitions.first().ok_or("no partition")?;
        let running = cluster.running();
        let mut nodes: Vec<_> = partition.replicas.iter().map(|replica| replica.node).collect();
        nodes.sort_by_key(|node| Some(*node) != partition.leader);
        Ok(nodes.iter().map(|node| node.0).filter(|number| running.contains(number)).collect())
    }

    /// Delays the requests of a round to one node, so that whole transactions and commits fall between its steps.
    pub(super) async fn point_with_a_slow_node(
        &mut self,
        cluster: &mut ChaosCluster,
    ) -> Result<Option<String>, String> {
        let from = self.clients.client.cluster_info().await.map_err(text)?.metadata_leader.map_or(0, |node| node.0);
        let leaders = [self.nodes_of(cluster, TIERED).await?, self.nodes_of(cluster, MIRROR).await?];
        let slow = leaders.iter().filter_map(|nodes| nodes.first().copied()).find(|to| *to != from);
        if let Some(to) = slow.filter(|_| self.options.network != Network::Namespaces) {
            cluster.break_links(SLOW_LINKS, vec![(Link { from, to }, Rule::Delay(SECOND / 12))])?;
        }
        self.tasks = self.clients.start(SECOND / 50, self.options.seed);
        sleep(Duration::from_millis(500 + self.random.below(500))).await;
        let point = self.clients.point(WITHIN).await.map_err(|why| format!("under load, {why}"));
        self.tasks.shutdown().await;
        cluster.heal(SLOW_LINKS).and(point).map(Some)
    }

    /// Writes a point while a leader has an entry that only one follower has synced, and that is never committed.
    pub(super) async fn point_before_a_power_cut(
        &mut self,
        cluster: &mut ChaosCluster,
        archive: &Archive,
    ) -> Result<Option<String>, String> {
        self.clients.append_and_commit().await?;
        let [leader, follower, last] = self.nodes_of(cluster, PLAIN).await?[..] else { return Ok(None) };
        let [leader, follower, last] = [leader, follower, last].map(|number| number as usize - 1);
        for at in [leader, follower] {
            cluster.nodes[at].hold_sync(true);
        }
        let plain = topic(PLAIN)?;
        // A power cut may keep the first record, which is written but not synced. The second one waits behind it in
        // memory, for as long as a round may take without these disks. With a key, an append needs no producer ID from
        // the metadata group.
        for (key, wait) in [("written", SECOND / 5), ("unwritten", 12 * SECOND)] {
            let append = self.clients.client.append(&plain).idempotency_key(key);
            drop(tokio::time::timeout(wait, append.records([self.clients.record(key)])).await);
        }
        for at in [leader, follower, last] {
            cluster.nodes[at].kill_9();
            cluster.nodes[at].hold_sync(false);
        }
        let newest = archive.kept().await.map_err(text)?.pop().ok_or("it has no point")?;
        for at in [leader, follower] {
            cluster.nodes[at].start();
        }
        drop(tokio::time::timeout(10 * SECOND, self.clients.append_and_commit()).await);
        cluster.nodes[last].start();
        Ok(Some(archive.hash_of(newest).await.map_err(text)?.to_string()))
    }

    /// Writes a partial point while the store has only the first chunk of a partition that compaction has rewritten.
    pub(super) async fn point_during_a_new_copy(&mut self, archive: &Archive) -> Result<Option<String>, String> {
        let client = &self.clients.client;
        let compacted = topic_name(COMPACTED)?;
        self.store.put(FAULT.to_owned(), DOWN.into()).await.map_err(text)?;
        // More than a chunk, with keys and numbers that the writer has not used.
        for number in (1 << 30..).take(8) {
            let record = Keyed { key: number, number, padding: Some(16_000) };
            let appended = client.append(&compacted).records([record.encode()]).await.map_err(text)?;
            self.keyed_writes.push((appended.partition, Some(appended.first_offset), record));
        }
        // A pass may be slow, or wait for the compaction lag. The point is partial all the same.
        drop(client.compact(&compacted).await.map_err(text)?.wait(15 * SECOND).await);
        self.clients.append_and_commit().await?;
        let newest = async || archive.newest(|_| true, |_| true).await.map_err(text);
        let before = newest().await?;
        self.store.put(FAULT.to_owned(), ONLY_FIRST_CHUNKS.into()).await.map_err(text)?;
        let next = async || newest().await?.filter(|point| Some(*point) != before).ok_or_else(String::new);
        let (point, _) = eventually("a point is written although uploads fail", WITHIN, next).await?;
        self.store.delete(FAULT.to_owned()).await.map_err(text)?;
        Ok(Some(archive.hash_of(point).await.map_err(text)?.to_string()))
    }
}
