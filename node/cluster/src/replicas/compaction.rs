//! The cleaner: finds the partitions in which a compaction pass is due, runs their passes, and reports failures.
//!
//! The replica decides whether a pass is due and what it does. `registry/cleaner.rs` decides the order.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::{join, join_all};
use quorate_cluster_config::{GroupId, PartitionId, ReplicaId, TopicOptions};
use quorate_metadata::{MetadataState, TopicRow};
use quorate_protocol::Condition;
use quorate_raft::{BandwidthLimit, CleanerLimits, CompactionStatus, PartitionReplica, PassError, PassSummary, every};
use tokio::time::{Instant, sleep};

use crate::{
    JoinedNode,
    log_limit::Kind,
    registry::{Cleaner, PassEnd},
};

/// The number of replicas that are checked concurrently. A check may read from the disk.
const CHECKED_AT_ONCE: usize = 16;
/// The interval at which a running pass checks whether it must be cancelled.
const CANCEL_INTERVAL: Duration = Duration::from_millis(100);
const CONDITION: &str = "compaction";

static PASS_FAILED: Kind =
    Kind::new(|times, error| tracing::warn!(%error, times, "a compaction pass has failed and will be retried"));

/// Compacts the partitions that this node leads.
pub(crate) async fn compact_partitions(joined: Arc<JoinedNode>) {
    let config = &joined.config.compaction;
    let memory_bytes = usize::try_from(config.memory).unwrap_or(usize::MAX) / Cleaner::PASSES_AT_ONCE;
    let limits = CleanerLimits { memory_bytes, pace: BandwidthLimit::new(config.bytes_per_second) };
    join(find_due_passes(&joined), join_all((0..Cleaner::PASSES_AT_ONCE).map(|_| run_passes(&joined, &limits)))).await;
}

/// Returns the partition and the topic of a replica, unless the topic was deleted or this node does not know it yet.
fn topic_of<'a>(state: &'a MetadataState, replica: &PartitionReplica) -> Option<(PartitionId, &'a TopicRow)> {
    let GroupId::Partition(partition) = replica.raft().group_id() else { return None };
    Some((partition, state.topic(partition.topic)?))
}

fn is_compacted(state: &MetadataState, replica: &PartitionReplica) -> bool {
    topic_of(state, replica).is_some_and(|(_, topic)| state.topic_options(topic.id).is_compacted())
}

async fn find_due_passes(joined: &JoinedNode) {
    let mut ticks = every(joined.config.compaction.check_interval);
    let mut compacted = BTreeSet::new();
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = joined.cleaner.check_requested.notified() => {}
        }
        let state = joined.metadata.state();
        // The replicas of a topic that is no longer compacted are checked once more, which resets their status.
        let mut topics = std::mem::replace(
            &mut compacted,
            state.topics_with(TopicOptions::is_compacted).map(|topic| topic.id).collect(),
        );
        topics.extend(&compacted);
        let replicas = joined.replicas.running_in(topics.into_iter().filter_map(|topic| state.topic(topic)));
        let mut due = BTreeMap::new();
        for some in replicas.chunks(CHECKED_AT_ONCE) {
            let checks = some.iter().map(|replica| {
                let policy =
                    topic_of(&state, replica).and_then(|(_, topic)| state.topic_options(topic.id).compaction());
                async move { Some((replica.raft().id(), replica.compaction_due(policy.as_ref()).await?)) }
            });
            due.extend(join_all(checks).await.into_iter().flatten());
        }
        joined.cleaner.set_due(&due, Instant::now());
        joined.task_conditions.set(CONDITION, condition(joined));
    }
}

async fn run_passes(joined: &JoinedNode, limits: &CleanerLimits) {
    loop {
        let replica = joined.cleaner.next().await;
        let end = run_pass(joined, replica, limits).await.unwrap_or(PassEnd::Abandoned);
        joined.cleaner.end(replica, end, Instant::now());
    }
}

/// Returns `None` if the pass has neither completed nor failed.
async fn run_pass(joined: &JoinedNode, id: ReplicaId, limits: &CleanerLimits) -> Option<PassEnd> {
    let replica = joined.replicas.running(id)?;
    let (name, policy, segment_bytes) = {
        let state = joined.metadata.state();
        let (partition, topic) = topic_of(&state, &replica)?;
        let name = format!("partition {} of {}", partition.index, topic.name);
        (name, state.topic_options(topic.id).compaction()?, topic.config.segment_bytes)
    };
    let is_wanted = || {
        let is_current = joined.replicas.running(id).is_some_and(|current| Arc::ptr_eq(&current, &replica));
        is_current && replica.check_leader().is_ok() && is_compacted(&joined.metadata.state(), &replica)
    };
    let cancelled = async {
        while is_wanted() {
            sleep(CANCEL_INTERVAL).await;
        }
    };
    let began = Instant::now();
    let result = tokio::select! {
        biased;
        () = cancelled => return None,
        result = replica.compact(&policy, segment_bytes, limits) => result,
    };
    match result {
        Ok(summary) => {
            let PassSummary { reason, clean_to, read_bytes, written_bytes, removed_records, extra_rounds } = summary?;
            let elapsed_ms = began.elapsed().as_millis();
            tracing::info!(
                ?reason,
                clean_to,
                read_bytes,
                written_bytes,
                removed_records,
                extra_rounds,
                elapsed_ms,
                "compacted {name}"
            );
            summary.map(PassEnd::Complete)
        }
        Err(error) if matches!(error, PassError::Interrupted(_) | PassError::Postponed) || !is_wanted() => {
            tracing::debug!(%error, "did not complete the compaction of {name}");
            None
        }
        Err(error) => {
            PASS_FAILED.count(format_args!("{name}: {error}"));
            Some(PassEnd::Failed)
        }
    }
}

/// Describes the first partition whose pass has failed, or else the first one that is overdue.
fn condition(joined: &JoinedNode) -> Option<Condition> {
    let mut affected = joined.compacted_partitions();
    affected.retain(|(_, status)| status.failure.is_some() || joined.is_compaction_overdue(status));
    let (partition, status) = affected.iter().min_by_key(|(_, status)| status.failure.is_none())?;
    let topic = joined.metadata.state().topic(partition.topic)?.name.to_string();
    let others = match affected.len() - 1 {
        0 => String::new(),
        count => format!(" (and of {count} more)"),
    };
    let problem = match &status.failure {
        Some(failure) => format!("has failed and will be retried: {failure}"),
        None => "has been due for longer than compaction.overdue_after; check that its replicas are in sync, or raise \
                 compaction.bytes_per_second or compaction.memory"
            .to_owned(),
    };
    let message = format!("the compaction of partition {} of {topic}{others} {problem}", partition.index);
    // The node still serves writes and reads.
    Some(Condition { unhealthy: false, ..joined.unhealthy(CONDITION, message) })
}

impl JoinedNode {
    /// Returns the state of compaction in the partitions of compacted topics that this node leads.
    pub fn compacted_partitions(&self) -> Vec<(PartitionId, CompactionStatus)> {
        let state = self.metadata.state();
        let replicas = self.replicas.running_in(state.topics_with(TopicOptions::is_compacted));
        let led = replicas.iter().filter(|replica| replica.check_leader().is_ok());
        led.filter_map(|replica| Some((topic_of(&state, replica)?.0, replica.compaction_status()))).collect()
    }

    /// Returns true if a pass has been due for longer than `compaction.overdue_after`.
    pub fn is_compaction_overdue(&self, status: &CompactionStatus) -> bool {
        status.due_for.is_some_and(|due_for| due_for > self.config.compaction.overdue_after)
    }
}
