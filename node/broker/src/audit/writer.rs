//! Writes audit records to the topic, through the node that leads its partition.
//!
//! Delivery is at least once: a record whose outcome is unknown is sent again with the same id, so readers can detect
//! duplicates.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{NodeId, PartitionId, TopicName};
use quorate_metadata::{AuditOutcome, AuditRecord, LostRecords, MetadataCommand};
use quorate_node_cluster::{JoinedNode, LeaderTicks, every, peers::PeerFailure};
use quorate_protocol::{ApiError, ErrorCode};
use quorate_raft::WallClock;
use quorate_record::{BatchBuilder, Compression, Record};
use tokio::time::{Instant, sleep, timeout};

use super::{Audit, json};
use crate::{
    errors,
    locate::find,
    system_topic::{self, MAJORITY_TIMEOUT},
};

/// The maximum number of records in a batch. Each takes at most a few KiB.
const BATCH_RECORDS_MAX: usize = 500;
/// The retry delay after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The time that a stopping node spends on writing its last records, and its retry delay.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);
const SHUTDOWN_RETRY_DELAY: Duration = Duration::from_millis(50);
/// The interval between checks for the end of a period.
const TICK: Duration = Duration::from_secs(1);
/// The interval at which the metadata leader polls for new records.
const INTERVAL: Duration = Duration::from_millis(500);

/// Waits until auditing is enabled.
async fn until_audited(joined: &JoinedNode) {
    let mut applied = joined.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        if joined.metadata.state().is_audited() {
            return;
        }
        if applied.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Enables the recording of this node's client events, and writes them to the topic.
pub(crate) async fn write_events(joined: Arc<JoinedNode>, audit: Arc<Audit>) {
    until_audited(&joined).await;
    audit.enable();
    let mut ticks = every(TICK);
    loop {
        tokio::select! {
            _ = ticks.tick() => audit.tick(Instant::now()),
            () = audit.new_events() => {}
        }
        if let Err(error) = flush(&joined, &audit).await {
            tracing::debug!(%error, "cannot write audit records; retrying");
            sleep(RETRY_DELAY).await;
        }
    }
}

/// Writes the buffered events before the node stops. Events that are not written within a second are lost.
pub async fn write_last_events(joined: &Arc<JoinedNode>, audit: &Audit) {
    let sent = async {
        while flush(joined, audit).await.is_err() {
            sleep(SHUTDOWN_RETRY_DELAY).await;
        }
    };
    drop(timeout(SHUTDOWN_TIMEOUT, sent).await);
}

/// Writes all buffered events.
async fn flush(joined: &Arc<JoinedNode>, audit: &Audit) -> Result<(), PeerFailure> {
    let mut sending = audit.sending.lock().await;
    loop {
        if sending.is_empty() {
            *sending = audit.take(BATCH_RECORDS_MAX, joined.identity.node, joined.clock.now_ms());
        }
        if sending.is_empty() {
            return Ok(());
        }
        send(joined, &sending).await?;
        sending.clear();
    }
}

/// Writes the audit records of metadata changes and then removes them from the metadata, while this node is the
/// metadata leader.
pub(crate) async fn write_metadata_changes(joined: Arc<JoinedNode>) {
    until_audited(&joined).await;
    let mut ticks = LeaderTicks::new(INTERVAL);
    loop {
        ticks.tick(&joined).await;
        let state = joined.metadata.state();
        let waiting: Vec<_> = state.records_waiting().take(BATCH_RECORDS_MAX).collect();
        let until = waiting.last().map_or(0, |row| row.index);
        let mut records: Vec<AuditRecord> = waiting.into_iter().map(|row| row.record).collect();
        let lost = state.records_lost();
        records.extend(of_lost(lost, joined.identity.node, joined.clock.now_ms()));
        if records.is_empty() {
            continue;
        }
        if let Err(error) = send(&joined, &records).await {
            tracing::debug!(%error, "cannot write the audit records of metadata changes; retrying");
            sleep(RETRY_DELAY).await;
            continue;
        }
        let command = MetadataCommand::ForgetRecords { until, lost: lost.count };
        if let Err(error) = joined.execute(&command, Instant::now() + MAJORITY_TIMEOUT).await {
            tracing::debug!(%error, "the audit records of metadata changes may be written again");
        }
    }
}

/// Returns a record that counts the changes whose own records were lost, unless the topic already reports them.
fn of_lost(LostRecords { count, told }: LostRecords, node: NodeId, at_ms: i64) -> Option<AuditRecord> {
    let unreported = count.checked_sub(told).filter(|unreported| *unreported > 0)?;
    Some(AuditRecord {
        // The cumulative count is unique among records of this kind.
        id: count.into(),
        at_ms,
        node,
        by: None,
        address: String::new(),
        action: "audit.lost".to_owned(),
        resource: "cluster".to_owned(),
        detail: "too many records of changes were waiting".to_owned(),
        outcome: AuditOutcome::Done,
        count: unreported,
    })
}

/// Sends records to the leader of the audit partition. Returns once a majority has stored them.
async fn send(joined: &Arc<JoinedNode>, records: &[AuditRecord]) -> Result<(), PeerFailure> {
    let hint = match append_here(joined, records).await {
        Err(PeerFailure::NotPartitionLeader(hint)) => hint,
        other => return other,
    };
    let leader = hint.or_else(|| joined.reported_leader(partition(joined).ok()?));
    let leader = leader.filter(|node| *node != joined.identity.node).ok_or(PeerFailure::NotPartitionLeader(None))?;
    joined.rpc.append_audit(leader, records, MAJORITY_TIMEOUT).await
}

/// Returns the partition of the audit topic.
fn partition(joined: &JoinedNode) -> Result<PartitionId, PeerFailure> {
    let topic = joined.metadata.state().topic_named(&TopicName::audit()).map(|topic| topic.id);
    // The metadata leader is about to create it.
    Ok(PartitionId { topic: topic.ok_or(PeerFailure::NotReady)?, index: 0 })
}

/// Appends records on this node, which must lead the audit partition.
pub async fn append_here(joined: &JoinedNode, records: &[AuditRecord]) -> Result<(), PeerFailure> {
    let failed = |error: ApiError| match error.code {
        ErrorCode::NotLeader => PeerFailure::NotPartitionLeader(error.leader),
        _ => PeerFailure::Unknown(error.message),
    };
    let partition = partition(joined)?;
    let replica = find(joined, partition).map_err(failed)?;
    replica.check_leader().map_err(|error| failed(errors::of_proposal(partition, &error)))?;
    if joined.space.is_low() {
        return Err(PeerFailure::Unknown("the disk is nearly full".to_owned()));
    }
    let mut batch = BatchBuilder::new(Compression::None);
    for record in records {
        let value = json::json(record).map_err(|error| PeerFailure::Unknown(error.to_string()))?;
        batch.push(&Record::new(value, record.at_ms));
    }
    system_topic::append(&replica, partition, batch, None).await.map(drop).map_err(failed)
}
