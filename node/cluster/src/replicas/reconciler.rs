//! Reconciles this node's replicas with the metadata: creates those assigned to it, deletes those with a tombstone, and
//! recovers partitions from a surviving replica when an operator has requested that.
//!
//! *Architecture invariant:* data is deleted only on a committed tombstone that names the replica, never because the
//! replica is missing from the local metadata.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::{StreamExt, future::join_all, stream};
use quorate_cluster_config::{GroupId, PartitionId, ReplicaId};
use quorate_log_engine::Shortage;
use quorate_metadata::{MetadataState, MoveRow, MoveStep, RecoveryRow};
use quorate_raft::{Members, PartitionReplica, ReplicaPhase, ReplicaRecord};

use crate::{JoinedNode, metadata::sync, registry::Slot};

/// The number of replicas opened concurrently. Each waits for two syncs, and may hold a batch of the maximum size.
const OPENED_AT_ONCE: usize = 16;
/// The number of replicas created concurrently. Creation is disk-bound, and concurrent syncs cost little more than one.
const CREATED_AT_ONCE: usize = 32;
/// The delay after a failure.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The additional delay, per rank, before a replica of a new partition initializes the Raft group itself.
const INITIALIZE_STAGGER: Duration = Duration::from_millis(1500);
/// The time that a replica of a new partition waits for the first entry after it has voted.
const FIRST_ENTRY_TIMEOUT: Duration = Duration::from_secs(4);

/// Starts all replicas on this node, and then follows the metadata.
///
/// It first waits until the local metadata is up to date. Otherwise replicas that were replaced while their nodes were
/// down could restart and elect a leader among themselves.
pub(crate) async fn reconcile(joined: Arc<JoinedNode>) {
    if sync::confirm(&joined).await {
        joined.startup.note_current_metadata();
    }
    let records = loop {
        let records = joined.replicas.records().clone();
        match tokio::task::spawn_blocking(move || records.all()).await {
            Ok(Ok(records)) => break records,
            Ok(Err(error)) => tracing::error!(%error, "cannot read the creation records"),
            Err(_) => return,
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    };
    records.iter().for_each(|record| joined.replicas.note_log(record));
    let state = joined.metadata.state();
    let is_started = |record: &ReplicaRecord| match record.group {
        GroupId::Partition(partition) => {
            record.phase != ReplicaPhase::SetAside && !state.is_no_replica_of(record.replica, partition)
        }
        _ => false,
    };
    let partitions = records.into_iter().filter(is_started);
    stream::iter(partitions).for_each_concurrent(OPENED_AT_ONCE, |record| start(&joined, record)).await;
    joined.replicas.set_started();
    let mut applied = joined.metadata.applied_end();
    let mut reconciled = Arc::<MetadataState>::default();
    loop {
        applied.borrow_and_update();
        let state = joined.metadata.state();
        if !reconcile_once(&joined, &state, &reconciled).await {
            tokio::time::sleep(RETRY_PAUSE).await;
            continue;
        }
        reconciled = state;
        if applied.changed().await.is_err() {
            return;
        }
        // Only a current metadata leader can commit entries.
        joined.startup.note_current_metadata();
    }
}

/// Reads the creation records of those of these replicas that have one.
async fn read_records(joined: &JoinedNode, replicas: Vec<ReplicaId>) -> Option<Vec<ReplicaRecord>> {
    if replicas.is_empty() {
        return Some(Vec::new());
    }
    let records = joined.replicas.records().clone();
    let read =
        move || replicas.into_iter().filter_map(|replica| records.get(replica).transpose()).collect::<Result<_, _>>();
    tokio::task::spawn_blocking(read).await.ok()?.ok()
}

/// Returns the replicas of this node that have a tombstone, and the records of those that are not deleted or set aside
/// yet.
async fn with_tombstones(joined: &JoinedNode, state: &MetadataState) -> Option<(Vec<ReplicaId>, Vec<ReplicaRecord>)> {
    let replicas = Vec::from_iter(state.tombstones_of(joined.identity.node).map(|tombstone| tombstone.replica));
    let mut records = read_records(joined, replicas.clone()).await?;
    records.retain(|record| record.phase != ReplicaPhase::SetAside);
    Some((replicas, records))
}

/// Applies the changes since `reconciled`, and returns true if all have succeeded.
async fn reconcile_once(joined: &Arc<JoinedNode>, state: &MetadataState, reconciled: &MetadataState) -> bool {
    let Some(mut done) = remove_replicas(joined, state).await else { return false };
    let mut partitions = state.changed_partitions(reconciled);
    // A replica may have failed before its creation record was saved.
    partitions.extend(joined.replicas.statuses().failed().map(|status| status.partition));
    done &= create_replicas(joined, state, &partitions).await;
    let now = joined.metadata.state();
    for replica in partitions.iter().flat_map(|partition| joined.replicas.running_of(*partition)) {
        super::maintenance::limit_segments(&now, &replica);
    }
    if done && let Some((mut obsolete, records)) = with_tombstones(joined, state).await {
        let live = BTreeSet::from_iter(records.iter().map(|record| record.replica));
        obsolete.retain(|replica| !live.contains(replica));
        joined.replicas.set_obsolete_tombstones(obsolete);
    }
    done
}

/// Deletes the replicas that have a tombstone, and returns true if all are gone. Returns `None` if the store has
/// failed.
async fn remove_replicas(joined: &JoinedNode, state: &MetadataState) -> Option<bool> {
    let (_, records) = with_tombstones(joined, state).await?;
    let mut done = true;
    let removed: Vec<_> =
        records.iter().filter_map(|record| Some((record, state.tombstone(record.replica)?))).collect();
    if !removed.is_empty() {
        // The tombstones must be on stable storage first. Otherwise, after a crash, half-deleted files could be
        // mistaken for a replica.
        let store = joined.replicas.environment().store.clone();
        tokio::task::spawn_blocking(move || store.flush()).await.ok()?.ok()?;
    }
    for (record, tombstone) in removed {
        // The files of a damaged replica are kept. A replica that only lacked disk space or an open file is not
        // damaged.
        let is_refused = matches!(joined.replicas.slot(record.replica), Some(Slot::Refused(_)))
            && !joined.space.postponed().contains_key(&record.replica);
        let gone = match tombstone.keep_files || is_refused {
            true => joined.replicas.set_aside(record).await,
            false => joined.replicas.delete(record).await,
        };
        match gone {
            Ok(()) => tracing::info!(replica = %record.replica, group = %record.group, "removed a replica"),
            Err(error) => {
                tracing::error!(replica = %record.replica, error, "cannot remove a replica");
                done = false;
            }
        }
    }
    Some(done)
}

/// Creates or recovers this node's missing replicas of these partitions. Returns false if that must be repeated.
async fn create_replicas(joined: &Arc<JoinedNode>, state: &MetadataState, partitions: &BTreeSet<PartitionId>) -> bool {
    let placed = partitions.iter().flat_map(|partition| placed_here(joined, state, *partition));
    let mut missing = Vec::from_iter(placed.chain(joining(joined, state)));
    missing.retain(|record| joined.replicas.running(record.replica).is_none());
    let Some(held) = read_records(joined, missing.iter().map(|record| record.replica).collect()).await else {
        return false;
    };
    let held = BTreeSet::from_iter(held.iter().map(|record| record.replica));
    missing.retain(|record| !held.contains(&record.replica));
    let recovered = Vec::from_iter(missing.iter().filter_map(|record| state.recovery_of(record.replica)));
    missing.retain(|record| state.recovery_of(record.replica).is_none());
    let Some(survivors) = read_records(joined, recovered.iter().map(|row| row.decided.survivor).collect()).await else {
        return false;
    };
    let mut done = true;
    for chunk in recovered.chunks(OPENED_AT_ONCE) {
        done &= join_all(chunk.iter().map(|row| recover(joined, &survivors, row))).await.into_iter().all(|done| done);
    }
    let start_wanted = async |record: ReplicaRecord| {
        // The replica may have been removed since this pass began.
        let now = joined.metadata.state();
        let is_wanted = matches!(record.group, GroupId::Partition(at) if !now.is_no_replica_of(record.replica, at));
        if is_wanted {
            start(joined, record).await;
        }
    };
    stream::iter(missing).for_each_concurrent(CREATED_AT_ONCE, start_wanted).await;
    done
}

/// Returns the creation record for the replica of a partition that is placed on this node.
fn placed_here(joined: &JoinedNode, state: &MetadataState, partition: PartitionId) -> Option<ReplicaRecord> {
    let topic = state.topic(partition.topic)?;
    let replicas = state.replicas(partition)?;
    let replica = replicas.iter().find(|placed| placed.node == joined.identity.node)?.replica;
    // Only the replicas that a partition was created with may initialize its Raft group.
    let first_members = match topic.moved.contains(&partition.index) {
        true => Members::new(),
        false => replicas.iter().map(|placed| (placed.replica, placed.node)).collect(),
    };
    Some(ReplicaRecord {
        replica,
        log: replica,
        group: GroupId::Partition(partition),
        phase: ReplicaPhase::Creating,
        first_members,
        segment_bytes: topic.config.segment_bytes,
    })
}

/// Recovers a partition from its surviving replica on this node, and returns true when done. If the survivor is
/// missing, it is not replaced by an empty replica.
async fn recover(joined: &Arc<JoinedNode>, records: &[ReplicaRecord], row: &RecoveryRow) -> bool {
    let partition = row.decided.partition;
    let survivor = row.decided.survivor;
    let Some(record) = records.iter().find(|record| record.replica == survivor) else {
        let reason =
            format!("replica {survivor}, from which the partition is to be recovered, is no longer on this node");
        tracing::error!(%partition, reason);
        joined.replicas.refuse(row.to.replica, partition, reason);
        return true;
    };
    match joined.replicas.recover_alone(record, (row.to.replica, row.to.node)).await {
        Ok(()) => {
            tracing::warn!(%partition, replica = %row.to.replica, log_end_offset = row.decided.log_end_offset, high_watermark = row.decided.high_watermark, lost = row.lost.len(),
                "recovered a partition from this node's replica alone, as requested; records that only the lost \
                 replicas had are lost");
            true
        }
        Err(error) => {
            tracing::error!(%partition, replica = %survivor, error, "cannot recover a partition from its replica yet");
            let reason = format!("the partition cannot be recovered from replica {survivor} yet: {error}");
            joined.replicas.refuse(row.to.replica, partition, reason);
            // The store may have saved the new replica's record before the disk filled up. In that case only the start
            // remains, which is retried.
            joined.space.postpone(row.to.replica, Shortage::DiskSpace);
            false
        }
    }
}

/// Returns the replicas that reassignments add to this node. Their Raft groups already exist, so they have no initial
/// members.
fn joining<'a>(joined: &'a JoinedNode, state: &'a MetadataState) -> impl Iterator<Item = ReplicaRecord> + 'a {
    let here =
        |row: &MoveRow| row.add.filter(|add| add.node == joined.identity.node && row.step != MoveStep::TakingBack);
    state.moves().filter_map(move |row| {
        let replica = here(row)?.replica;
        Some(ReplicaRecord {
            replica,
            log: replica,
            group: GroupId::Partition(row.partition),
            phase: ReplicaPhase::Creating,
            first_members: Members::new(),
            segment_bytes: state.topic(row.partition.topic)?.config.segment_bytes,
        })
    })
}

async fn start(joined: &Arc<JoinedNode>, record: ReplicaRecord) {
    if let GroupId::Partition(partition) = record.group
        && joined.metadata.state().restore_of(record.replica, partition).is_some()
    {
        while !joined.replicas.begin_restore(&record, partition).await {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    } else if let Slot::Running(replica) = joined.replicas.start(&record).await {
        tokio::spawn(initialize_group(joined.clone(), replica, record));
    }
}

/// Initializes the Raft group of a new partition. The preferred leader does so immediately. Its node may be down, so
/// the other replicas follow one at a time if the group is still uninitialized. All use the same members, so
/// initializing it twice is harmless.
pub(super) async fn initialize_group(joined: Arc<JoinedNode>, replica: Arc<PartitionReplica>, record: ReplicaRecord) {
    let GroupId::Partition(partition) = record.group else { return };
    let lacks_members = |replica: &Arc<PartitionReplica>| replica.raft().members().voters.is_empty();
    // Without first members, it joins an existing Raft group.
    if record.first_members.is_empty() {
        return;
    }
    initialize_in_turn(&joined, &replica, &record, partition).await;
    if !lacks_members(&replica) {
        return;
    }
    // It has voted for a candidate that may be gone. Reopening it writes the first entry.
    tokio::time::sleep(joined.delays.extended(FIRST_ENTRY_TIMEOUT)).await;
    if lacks_members(&replica)
        && replica.raft().status().failure.is_none()
        && !joined.metadata.state().is_no_replica_of(record.replica, partition)
    {
        joined.replicas.revive(replica).await;
    }
}

async fn initialize_in_turn(
    joined: &JoinedNode,
    replica: &PartitionReplica,
    record: &ReplicaRecord,
    partition: PartitionId,
) {
    loop {
        if !matches!(replica.raft().is_initialized().await, Ok(false)) {
            return;
        }
        let state = joined.metadata.state();
        if state.is_no_replica_of(record.replica, partition) {
            return;
        }
        let placed = state.topic(partition.topic).and_then(|topic| topic.partitions.get(partition.index as usize));
        let rank = placed.and_then(|placed| placed.iter().position(|placed| placed.replica == record.replica));
        if let Some(rank) = rank {
            tokio::time::sleep(joined.delays.extended(INITIALIZE_STAGGER) * u32::try_from(rank).unwrap_or(u32::MAX))
                .await;
            if joined.replicas.running(record.replica).is_none() {
                return;
            }
            if !matches!(replica.raft().is_initialized().await, Ok(false)) {
                return;
            }
            if let Err(error) = replica.raft().initialize(&record.first_members).await {
                tracing::error!(replica = %record.replica, %error, "cannot initialize the Raft group of a partition");
            }
            // No other replica stands for election for a while.
            replica.raft().stand(&replica.raft().ballot()).await;
            return;
        }
        // This node's metadata is older than the record: wait for it to catch up.
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}
