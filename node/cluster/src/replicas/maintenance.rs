//! Periodic work on this node's replicas: retention, disk space monitoring, and the repair of damaged logs.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use quorate_cluster_config::{GroupId, RateLimiter};
use quorate_metadata::MetadataState;
use quorate_raft::{PartitionReplica, Retention, every};
use tokio::runtime::Handle;

use crate::{JoinedNode, peers::Expulsion, registry::AnyReplica};

/// The interval between checks of the free disk space. Batches written in between are accounted for.
const SPACE_INTERVAL: Duration = Duration::from_millis(500);
/// The interval between checks for damaged replicas.
const REPAIR_INTERVAL: Duration = Duration::from_secs(1);
/// The rate limit for data fetched from peers to repair damaged logs.
const REPAIR_BYTES_PER_SECOND: u64 = 64 << 20;
/// The time of a fetch counts toward its pause up to this limit.
const REPAIR_BURST: Duration = Duration::from_millis(250);
/// The time for which retention waits for the newest metadata.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of partitions checked for expired records concurrently.
const RETAINED_AT_ONCE: usize = 16;

/// Deletes records past their retention, and expires idle producers, in the partitions that this node leads. All
/// replicas, including followers, seal their segments in time for that, because only whole segments are deleted.
pub(crate) async fn delete_old_records(joined: Arc<JoinedNode>) {
    // One pass seals a segment and the next finds it expired: both fit into one check interval.
    let mut ticks = every(joined.config.retention.check_interval / 2);
    let mut misses = 0_u64;
    loop {
        for expires in [true, false] {
            ticks.tick().await;
            // With stale metadata, a topic may have been protected or given a longer retention.
            let is_current = joined.refresh_metadata(REFRESH_TIMEOUT).await;
            misses = if is_current { 0 } else { misses + 1 };
            // A single miss is normal at startup and during an election.
            if misses == 2 {
                tracing::warn!("retention is suspended until the metadata leader responds");
            }
            let groups = joined.replicas.all_running();
            for some in groups.chunks(RETAINED_AT_ONCE) {
                futures::future::join_all(some.iter().map(|replica| retain_one(&joined, replica, is_current, expires)))
                    .await;
            }
        }
    }
}

/// Applies the segment settings of its topic to a replica.
pub(super) fn limit_segments(state: &MetadataState, replica: &PartitionReplica) {
    if let GroupId::Partition(partition) = replica.raft().group_id()
        && let Some(topic) = state.topic(partition.topic)
    {
        let options = state.topic_options(topic.id);
        replica.limit_segments(topic.config.segment_bytes, options.segment_time());
        // A compaction pass needs the disk space of the segments that it has copied.
        replica.allow_recycling(!options.is_compacted());
    }
}

async fn retain_one(joined: &JoinedNode, replica: &PartitionReplica, is_current: bool, expires: bool) {
    let GroupId::Partition(partition) = replica.raft().group_id() else { return };
    let state = joined.metadata.state();
    // The topic was deleted, or this node does not know it yet.
    let Some(topic) = state.topic(partition.topic) else { return };
    // A replica that was restarted has the segment size with which it was created.
    limit_segments(&state, replica);
    // Without limits, the call still stops sealing by age, and gives up ranges that an unsafe recovery has lost.
    let options = state.topic_options(topic.id);
    let retention = match options.has_retention() && !options.follows_source_retention() {
        true => Retention { time: topic.config.retention_time, bytes: topic.config.retention_bytes },
        false => Retention { time: None, bytes: None },
    };
    let retain = replica.retain(&retention, joined.config.retention.check_interval);
    match if is_current { retain.await } else { Ok(None) } {
        Ok(Some(log_start_offset)) => {
            tracing::info!(%partition, log_start_offset, "deleted records past their retention")
        }
        Ok(None) => {}
        Err(error) => tracing::debug!(%partition, %error, "cannot apply retention; retrying"),
    }
    if !expires {
        return;
    }
    match replica.expire_producers(joined.config.retention.producer_expiry).await {
        Ok(0) => {}
        Ok(count) => tracing::info!(%partition, count, "expired idle producers"),
        Err(error) => tracing::debug!(%partition, %error, "cannot expire idle producers; retrying"),
    }
}

/// Monitors the free disk space.
pub(crate) async fn watch_space(joined: Arc<JoinedNode>) {
    let mut ticks = every(SPACE_INTERVAL);
    loop {
        ticks.tick().await;
        let environment = joined.replicas.environment().clone();
        let measure = move || environment.vfs.available_bytes(&environment.directory);
        let available = match tokio::task::spawn_blocking(measure).await {
            Ok(Ok(available)) => available,
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot determine the free disk space");
                continue;
            }
            Err(_) => return,
        };
        let reserve = joined.space.reserve();
        match joined.space.saw(available) {
            Some(true) => tracing::error!(
                available,
                reserve,
                "the disk is nearly full: appends are rejected; free up space, or trim topics"
            ),
            Some(false) => tracing::info!(available, reserve, "disk space is available again"),
            None => {}
        }
    }
}

/// Repairs damaged logs from their peers, one at a time.
pub(crate) async fn repair_damage(joined: Arc<JoinedNode>) {
    let mut ticks = every(REPAIR_INTERVAL);
    loop {
        ticks.tick().await;
        let mut damaged: Vec<_> = joined.replicas.damaged().into_iter().map(AnyReplica::Partition).collect();
        let is_damaged = joined.metadata.raft().status().damage.is_some();
        damaged.extend(is_damaged.then(|| AnyReplica::Metadata(joined.metadata.clone())));
        for replica in damaged {
            let runtime = Handle::current();
            let repair = move || {
                let mut rate = RateLimiter::new(REPAIR_BURST);
                replica.raft().repair_damage(&runtime, &mut |bytes| {
                    let now = Instant::now();
                    let due = rate.take(bytes, REPAIR_BYTES_PER_SECOND as f64, now);
                    std::thread::sleep(due.saturating_duration_since(now));
                })
            };
            if tokio::task::spawn_blocking(repair).await.is_err() {
                return;
            }
        }
    }
}

const MARK_INTERVAL: Duration = Duration::from_secs(1);

/// Once per second: marks idle logs as durable, releases trimmed segments, and saves the commit position of each log.
/// Stops the node if its build does not support the metadata.
pub(crate) async fn write_committed_marks(joined: Arc<JoinedNode>) {
    let mut ticks = every(MARK_INTERVAL);
    loop {
        ticks.tick().await;
        let ticking = joined.clone();
        let ticked = tokio::task::spawn_blocking(move || ticking.replicas.tick(&ticking.metadata)).await;
        if let Some(reason) = joined.metadata.not_understood() {
            joined.directory.expel(Expulsion::NotUnderstood(reason.to_owned()));
        }
        if let Ok(Err(error)) = ticked {
            tracing::error!(%error, "cannot write the committed marks");
        }
    }
}
