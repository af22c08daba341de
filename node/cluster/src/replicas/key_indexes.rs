//! Keeps the key indexes of this node's replicas up to date, so that a new leader has little to index.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    sync::Arc,
    time::Duration,
};

use futures::future::join4;
use quorate_cluster_config::{GroupId, NodeId, PartitionId, ReplicaId, TopicOptions};
use quorate_raft::{PartitionReplica, Watcher};
use tokio::time::{Instant, sleep, timeout_at};

use crate::{JoinedNode, log_limit::Kind};

/// The pause between rounds. It is short, so that records are indexed while they are still in memory.
const INDEX_INTERVAL: Duration = Duration::from_millis(50);
/// The interval between searches for indexed replicas, between merges, and between attempts after a failure.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between these searches while new replicas appear.
const NEW_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The interval between searches for unused files, unless an index was just closed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(600);

const CONDITION: &str = "key_index";

static FAILED: Kind = Kind::new(|times, error| tracing::warn!(%error, times, "cannot update a key index; retrying"));

/// The reasons why indexes cannot be built from the archive.
type Failures = parking_lot::Mutex<BTreeMap<PartitionId, String>>;

/// A replica whose topic has a key index.
struct Indexed {
    replica: Arc<PartitionReplica>,
    partition: PartitionId,
    partitions: u32,
}

impl JoinedNode {
    /// Returns true if another node still builds the index of a partition from the archive. As the leader, it would
    /// delay conditions.
    pub(crate) fn is_indexing(&self, node: NodeId, group: GroupId) -> bool {
        matches!(group, GroupId::Partition(id) if self.healing.reported(node, |vitals| vitals.indexing.contains(&id)))
    }

    /// Returns the partition count of a partition's topic, if that has a key index.
    pub fn indexed_partitions(&self, partition: PartitionId) -> Option<u32> {
        let state = self.metadata.state();
        let topic = state.topic_options(partition.topic).has_key_index().then(|| state.topic(partition.topic))?;
        topic.map(|topic| topic.config.partitions)
    }
}

fn find_indexed(joined: &JoinedNode) -> Vec<Indexed> {
    let state = joined.metadata.state();
    let indexed = |replica: &Arc<PartitionReplica>| {
        let GroupId::Partition(partition) = replica.raft().group_id() else { return None };
        joined.indexed_partitions(partition).map(|partitions| Indexed {
            replica: replica.clone(),
            partition,
            partitions,
        })
    };
    joined.replicas.running_in(state.topics_with(TopicOptions::has_key_index)).iter().filter_map(indexed).collect()
}

/// Indexes new records, merges runs, and deletes the indexes that are no longer needed.
pub(crate) async fn keep_key_indexes(joined: Arc<JoinedNode>) {
    let failures = Failures::default();
    join4(
        index_records(&joined, &failures),
        index_archived(&joined, &failures),
        merge_runs(&joined),
        super::key_placement::keep_current(&joined),
    )
    .await;
}

async fn index_records(joined: &Arc<JoinedNode>, failures: &Failures) {
    let mut before = BTreeSet::new();
    let mut next_sweep = Instant::now();
    loop {
        let indexed = find_indexed(joined);
        let next_check = Instant::now() + CHECK_INTERVAL;
        let now: BTreeSet<ReplicaId> = indexed.iter().map(|indexed| indexed.replica.raft().id()).collect();
        if joined.replicas.all_started() && (!before.is_subset(&now) || Instant::now() >= next_sweep) {
            sweep(joined).await;
            next_sweep = Instant::now() + SWEEP_INTERVAL;
        }
        before = now;
        let mut failed = failures.lock().clone();
        let mut local = BTreeMap::new();
        let mut archived = Vec::new();
        for of in &indexed {
            let is_running = joined.replicas.running(of.replica.raft().id()).is_some();
            match is_running
                && of.replica.key_index_status(of.partitions).await.is_ok_and(|status| status.needs_archive)
            {
                true => archived.push(of.partition),
                false => _ = local.insert(of.replica.raft().id(), of),
            }
        }
        joined.indexing.set(archived);
        index_until(joined, &local, &mut failed, next_check).await;
        report(joined, &indexed, failed).await;
    }
}

/// Indexes all of these replicas once, and then those that change. Returns at `end`, or soon if another replica needs
/// an index.
async fn index_until(
    joined: &JoinedNode,
    local: &BTreeMap<ReplicaId, &Indexed>,
    failed: &mut BTreeMap<PartitionId, String>,
    mut end: Instant,
) {
    let soon = Instant::now() + NEW_CHECK_INTERVAL;
    let mut due: BTreeSet<ReplicaId> = local.keys().copied().collect();
    loop {
        let mut behind = BTreeSet::new();
        for (id, Indexed { replica, partition, partitions }) in due.iter().filter_map(|id| local.get_key_value(id)) {
            if failed.contains_key(partition) || joined.replicas.running(*id).is_none() {
                continue;
            }
            match replica.index_keys(*partitions).await {
                Ok(has_more) => behind.extend(has_more.then_some(*id)),
                Err(error) => {
                    FAILED.count(format_args!("partition {partition}: {error}"));
                    failed.insert(*partition, format!("cannot be updated: {error}"));
                }
            }
        }
        if !behind.is_empty() {
            tokio::task::yield_now().await;
        } else if joined.metadata.state().topics_with(TopicOptions::has_key_index).next().is_some() {
            sleep(INDEX_INTERVAL).await;
        } else {
            let mut applied = joined.metadata.applied_end();
            applied.mark_unchanged();
            drop(timeout_at(end, async { applied.changed().await.is_ok() || pending().await }).await);
        }
        due = joined.replicas.environment().changes.take(Watcher::KeyIndexes);
        let is_new = |id: &ReplicaId| {
            let partition = joined.replicas.partition_of(*id).filter(|_| !local.contains_key(id));
            partition.is_some_and(|of| joined.indexed_partitions(of).is_some() && !joined.indexing.contains(of))
        };
        if due.iter().any(is_new) {
            end = end.min(soon);
        }
        if Instant::now() >= end {
            return;
        }
        due.append(&mut behind);
    }
}

/// Indexes the records that have left the disk, apart from the others, which must not wait for the store.
async fn index_archived(joined: &JoinedNode, failures: &Failures) {
    loop {
        let mut failed = BTreeMap::new();
        let wanted = BTreeSet::from_iter(joined.indexing.partitions());
        let mut is_behind = false;
        for Indexed { replica, partition, partitions } in
            if wanted.is_empty() { Vec::new() } else { find_indexed(joined) }
        {
            if wanted.contains(&partition) && joined.replicas.running(replica.raft().id()).is_some() {
                match replica.index_keys(partitions).await {
                    Ok(has_more) => is_behind |= has_more,
                    Err(error) => _ = failed.insert(partition, format!("cannot be built from the archive: {error}")),
                }
            }
        }
        *failures.lock() = failed;
        if is_behind { tokio::task::yield_now().await } else { sleep(CHECK_INTERVAL).await }
    }
}

/// Sets the condition for the first index that has failed or has found a misplaced key.
async fn report(joined: &JoinedNode, indexed: &[Indexed], mut problems: BTreeMap<PartitionId, String>) {
    for Indexed { replica, partition, partitions } in indexed.iter().filter(|of| of.replica.check_leader().is_ok()) {
        if let Some(offset) = replica.key_index_status(*partitions).await.ok().and_then(|status| status.misplaced) {
            problems.entry(*partition).or_insert(format!(
                "has found a key of another partition at offset {offset}, so reads and conditions are rejected; copy \
                 the records to a new topic with the default partitioner, in the order of their timestamps, or remove \
                 the index"
            ));
        }
    }
    let state = joined.metadata.state();
    let message = problems.iter().find_map(|(partition, problem)| {
        Some(format!(
            "the key index of partition {} of {} {problem}",
            partition.index,
            state.topic(partition.topic)?.name
        ))
    });
    // The node still serves all other requests.
    let condition = |message| quorate_protocol::Condition { unhealthy: false, ..joined.unhealthy(CONDITION, message) };
    joined.task_conditions.set(CONDITION, message.map(condition));
}

/// Closes and deletes the indexes of replicas that are gone, or whose topics have none any more.
async fn sweep(joined: &Arc<JoinedNode>) {
    let is_wanted = |joined: &JoinedNode, id| {
        joined.replicas.partition_of(id).is_some_and(|partition| joined.indexed_partitions(partition).is_some())
    };
    for replica in joined.replicas.all_running().iter().filter(|replica| !is_wanted(joined, replica.raft().id())) {
        replica.close_key_index().await;
    }
    let joined = joined.clone();
    let remove = move || joined.replicas.environment().key_indexes.remove_unwanted(|id| is_wanted(&joined, id));
    if let Ok(Err(error)) = tokio::task::spawn_blocking(remove).await {
        FAILED.count(format_args!("cannot delete unused files: {error}"));
    }
}

async fn merge_runs(joined: &JoinedNode) {
    loop {
        let mut has_merged = false;
        for Indexed { replica, partition, .. } in find_indexed(joined) {
            let merged = replica.merge_key_index(joined.space.available().saturating_sub(joined.space.reserve())).await;
            has_merged |= merged
                .inspect_err(|error| FAILED.count(format_args!("partition {partition}: {error}")))
                .is_ok_and(|merged| merged);
        }
        if !has_merged {
            sleep(CHECK_INTERVAL).await;
        }
    }
}
