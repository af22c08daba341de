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

use crate::{Member, log_limit::Kind};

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

impl Member {
    /// Returns true if another node still builds the index of a partition from the archive. As the leader, it would delay conditions.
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

fn find_indexed(member: &Member) -> Vec<Indexed> {
    let state = member.metadata.state();
    let indexed = |replica: &Arc<PartitionReplica>| {
        let GroupId::Partition(partition) = replica.raft().group_id() else { return None };
        member.indexed_partitions(partition).map(|partitions| Indexed {
            replica: replica.clone(),
            partition,
            partitions,
        })
    };
    member.replicas.running_in(state.topics_with(TopicOptions::has_key_index)).iter().filter_map(indexed).collect()
}

/// Indexes new records, merges runs, and deletes the indexes that are no longer needed.
pub(crate) async fn keep_key_indexes(member: Arc<Member>) {
    let failures = Failures::default();
    join4(
        index_records(&member, &failures),
        index_archived(&member, &failures),
        merge_runs(&member),
        super::key_placement::keep_current(&member),
    )
    .await;
}

async fn index_records(member: &Arc<Member>, failures: &Failures) {
    let mut before = BTreeSet::new();
    let mut next_sweep = Instant::now();
    loop {
        let indexed = find_indexed(member);
        let next_check = Instant::now() + CHECK_INTERVAL;
        let now: BTreeSet<ReplicaId> = indexed.iter().map(|indexed| indexed.replica.raft().id()).collect();
        if member.replicas.all_started() && (!before.is_subset(&now) || Instant::now() >= next_sweep) {
            sweep(member).await;
            next_sweep = Instant::now() + SWEEP_INTERVAL;
        }
        before = now;
        let mut failed = failures.lock().clone();
        let mut local = BTreeMap::new();
        let mut archived = Vec::new();
        for of in &indexed {
            let is_running = member.replicas.running(of.replica.raft().id()).is_some();
            match is_running
                && of.replica.key_index_status(of.partitions).await.is_ok_and(|status| status.needs_archive)
            {
                true => archived.push(of.partition),
                false => _ = local.insert(of.replica.raft().id(), of),
            }
        }
        *member.indexing.lock() = archived;
        index_until(member, &local, &mut failed, next_check).await;
        report(member, &indexed, failed).await;
    }
}

/// Indexes all of these replicas once, and then those that change. Returns at `end`, or soon if another replica needs an index.
async fn index_until(
    member: &Member,
    local: &BTreeMap<ReplicaId, &Indexed>,
    failed: &mut BTreeMap<PartitionId, String>,
    mut end: Instant,
) {
    let soon = Instant::now() + NEW_CHECK_INTERVAL;
    let mut due: BTreeSet<ReplicaId> = local.keys().copied().collect();
    loop {
        let mut behind = BTreeSet::new();
        for (id, Indexed { replica, partition, partitions }) in due.iter().filter_map(|id| local.get_key_value(id)) {
            if failed.contains_key(partition) || member.replicas.running(*id).is_none() {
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
        } else if member.metadata.state().topics_with(TopicOptions::has_key_index).next().is_some() {
            sleep(INDEX_INTERVAL).await;
        } else {
            let mut applied = member.metadata.applied_end();
            applied.mark_unchanged();
            drop(timeout_at(end, async { applied.changed().await.is_ok() || pending().await }).await);
        }
        due = member.replicas.environment().changes.take(Watcher::KeyIndexes);
        let is_new = |id: &ReplicaId| {
            let partition = member.replicas.partition_of(*id).filter(|_| !local.contains_key(id));
            partition.is_some_and(|of| member.indexed_partitions(of).is_some() && !member.indexing.lock().contains(&of))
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
async fn index_archived(member: &Member, failures: &Failures) {
    loop {
        let mut failed = BTreeMap::new();
        let wanted = BTreeSet::from_iter(member.indexing.lock().clone());
        let mut is_behind = false;
        for Indexed { replica, partition, partitions } in
            if wanted.is_empty() { Vec::new() } else { find_indexed(member) }
        {
            if wanted.contains(&partition) && member.replicas.running(replica.raft().id()).is_some() {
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
async fn report(member: &Member, indexed: &[Indexed], mut problems: BTreeMap<PartitionId, String>) {
    for Indexed { replica, partition, partitions } in indexed.iter().filter(|of| of.replica.check_leader().is_ok()) {
        if let Some(offset) = replica.key_index_status(*partitions).await.ok().and_then(|status| status.misplaced) {
            problems.entry(*partition).or_insert(format!(
                "has found a key of another partition at offset {offset}, so reads and conditions are rejected; copy the \
                 records to a new topic with the default partitioner, in the order of their timestamps, or remove the index"
            ));
        }
    }
    let state = member.metadata.state();
    let message = problems.iter().find_map(|(partition, problem)| {
        Some(format!(
            "the key index of partition {} of {} {problem}",
            partition.index,
            state.topic(partition.topic)?.name
        ))
    });
    // The node still serves all other requests.
    let condition = |message| quorate_protocol::Condition { unhealthy: false, ..member.unhealthy(CONDITION, message) };
    member.task_conditions.set(CONDITION, message.map(condition));
}

/// Closes and deletes the indexes of replicas that are gone, or whose topics have none any more.
async fn sweep(member: &Arc<Member>) {
    let is_wanted = |member: &Member, id| {
        member.replicas.partition_of(id).is_some_and(|partition| member.indexed_partitions(partition).is_some())
    };
    for replica in member.replicas.all_running().iter().filter(|replica| !is_wanted(member, replica.raft().id())) {
        replica.close_key_index().await;
    }
    let member = member.clone();
    let remove = move || member.replicas.environment().key_indexes.remove_unwanted(|id| is_wanted(&member, id));
    if let Ok(Err(error)) = tokio::task::spawn_blocking(remove).await {
        FAILED.count(format_args!("cannot delete unused files: {error}"));
    }
}

async fn merge_runs(member: &Member) {
    loop {
        let mut has_merged = false;
        for Indexed { replica, partition, .. } in find_indexed(member) {
            let merged = replica.merge_key_index(member.space.available().saturating_sub(member.space.reserve())).await;
            has_merged |= merged
                .inspect_err(|error| FAILED.count(format_args!("partition {partition}: {error}")))
                .is_ok_and(|merged| merged);
        }
        if !has_merged {
            sleep(CHECK_INTERVAL).await;
        }
    }
}
