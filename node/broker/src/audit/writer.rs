//! Brings records to the topic, whichever node leads its partition.
//!
//! A record that may have arrived is sent again, with the same id. So each record is there at least once, and readers can tell by the id.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{NodeId, PartitionId, TopicName};
use quorate_metadata::{AuditOutcome, AuditRecord, LostRecords, MetadataCommand};
use quorate_node_cluster::{LeaderTicks, Member, every, peers::PeerFailure};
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

/// Records in one batch. Each takes one to a few KiB at most.
const BATCH_RECORDS_MAX: usize = 500;
/// After a failure.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a node that stops tries to send its last records, and how long it waits after a failure.
const LAST_MAX: Duration = Duration::from_secs(1);
const LAST_PAUSE: Duration = Duration::from_millis(50);
/// How often it is checked whether a period is over.
const TICK: Duration = Duration::from_secs(1);
/// How often the metadata leader looks for new records.
const INTERVAL: Duration = Duration::from_millis(500);

/// Waits until there is an audit.
async fn until_audited(member: &Member) {
    let mut applied = member.metadata.applied_end();
    loop {
        applied.borrow_and_update();
        if member.metadata.state().is_audited() {
            return;
        }
        if applied.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Notes what clients of this node do, and sends it.
pub(crate) async fn write_events(member: Arc<Member>, audit: Arc<Audit>) {
    until_audited(&member).await;
    audit.begin();
    let mut ticks = every(TICK);
    loop {
        tokio::select! {
            _ = ticks.tick() => audit.tick(Instant::now()),
            () = audit.news() => {}
        }
        if let Err(error) = flush(&member, &audit).await {
            tracing::debug!(%error, "records of the audit wait");
            sleep(PAUSE).await;
        }
    }
}

/// Sends what was noted before the node stops. What does not arrive by then is lost.
pub async fn write_last_events(member: &Arc<Member>, audit: &Audit) {
    let sent = async {
        while flush(member, audit).await.is_err() {
            sleep(LAST_PAUSE).await;
        }
    };
    drop(timeout(LAST_MAX, sent).await);
}

/// Sends all that was noted until now.
async fn flush(member: &Arc<Member>, audit: &Audit) -> Result<(), PeerFailure> {
    let mut sending = audit.sending.lock().await;
    loop {
        if sending.is_empty() {
            *sending = audit.take(BATCH_RECORDS_MAX, member.identity.node, member.clock.now_ms());
        }
        if sending.is_empty() {
            return Ok(());
        }
        send(member, &sending).await?;
        sending.clear();
    }
}

/// Sends the records of changes and has them forgotten, while this node leads the metadata group.
pub(crate) async fn write_metadata_changes(member: Arc<Member>) {
    until_audited(&member).await;
    let mut ticks = LeaderTicks::new(INTERVAL);
    loop {
        ticks.tick(&member).await;
        let state = member.metadata.state();
        let waiting: Vec<_> = state.records_waiting().take(BATCH_RECORDS_MAX).collect();
        let until = waiting.last().map_or(0, |row| row.index);
        let mut records: Vec<AuditRecord> = waiting.into_iter().map(|row| row.record).collect();
        let lost = state.records_lost();
        records.extend(of_lost(lost, member.identity.node, member.clock.now_ms()));
        if records.is_empty() {
            continue;
        }
        if let Err(error) = send(&member, &records).await {
            tracing::debug!(%error, "records of changes wait");
            sleep(PAUSE).await;
            continue;
        }
        let command = MetadataCommand::ForgetRecords { until, lost: lost.count };
        if let Err(error) = member.execute(&command, Instant::now() + MAJORITY_TIMEOUT).await {
            tracing::debug!(%error, "records of changes may be sent again");
        }
    }
}

/// The record of changes whose own records were lost, if the topic does not tell of them yet.
fn of_lost(LostRecords { count, told }: LostRecords, node: NodeId, at_ms: i64) -> Option<AuditRecord> {
    let untold = count.checked_sub(told).filter(|untold| *untold > 0)?;
    Some(AuditRecord {
        // No other record of this kind ends with the same number of changes.
        id: count.into(),
        at_ms,
        node,
        by: None,
        address: String::new(),
        action: "audit.lost".to_owned(),
        resource: "cluster".to_owned(),
        detail: "too many records of changes were waiting".to_owned(),
        outcome: AuditOutcome::Done,
        count: untold,
    })
}

/// Sends records to the leader of the topic. Returns once a majority has them.
async fn send(member: &Arc<Member>, records: &[AuditRecord]) -> Result<(), PeerFailure> {
    let hint = match append_here(member, records).await {
        Err(PeerFailure::NotPartitionLeader(hint)) => hint,
        other => return other,
    };
    let leader = hint.or_else(|| member.peer_statuses.leader(partition(member).ok()?).node);
    let leader = leader.filter(|node| *node != member.identity.node).ok_or(PeerFailure::NotPartitionLeader(None))?;
    member.rpc.append_audit(leader, records, MAJORITY_TIMEOUT).await
}

/// The partition with the records.
fn partition(member: &Member) -> Result<PartitionId, PeerFailure> {
    let topic = member.metadata.state().topic_named(&TopicName::audit()).map(|topic| topic.id);
    // The metadata leader is about to create it.
    Ok(PartitionId { topic: topic.ok_or(PeerFailure::NotReady)?, index: 0 })
}

/// Appends records, as the leader of the topic.
pub async fn append_here(member: &Member, records: &[AuditRecord]) -> Result<(), PeerFailure> {
    let failed = |error: ApiError| match error.code {
        ErrorCode::NotLeader => PeerFailure::NotPartitionLeader(error.leader),
        _ => PeerFailure::Unknown(error.message),
    };
    let partition = partition(member)?;
    let replica = find(member, partition).map_err(failed)?;
    replica.check_leader().map_err(|error| failed(errors::of_proposal(partition, &error)))?;
    if member.space.is_low() {
        return Err(PeerFailure::Unknown("the disk is nearly full".to_owned()));
    }
    let mut batch = BatchBuilder::new(Compression::None);
    for record in records {
        let value = json::json(record).map_err(|error| PeerFailure::Unknown(error.to_string()))?;
        batch.push(&Record::new(value, record.at_ms));
    }
    system_topic::append(&replica, partition, batch, None).await.map(drop).map_err(failed)
}
