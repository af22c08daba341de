//! Unsafe recovery: a Raft group continues from a single replica after its majority is permanently lost.
//!
//! The replica is stopped during the recovery. A membership entry with this replica as the only voter is appended to
//! its log, in a term later than any it has seen, and its vote is set to match. When the replica restarts it elects
//! itself, which commits its whole log. Entries that only the lost replicas had are lost, and entries that were never
//! acknowledged may become permanent.
//!
//! *Safety.* This deliberately breaks exactly one guarantee: that entries on a majority are never lost. Offsets and
//! duplicates are decided as usual. A partition continues under a new replica id, so that lost replicas cannot reach it
//! if they return. A returning node starts no replica until it has the current metadata. The metadata group keeps its
//! replica ids; the entry before the membership declares its lost nodes dead, and no node communicates with them.

use std::{collections::BTreeSet, sync::mpsc, time::Duration};

use bytes::Bytes;
use openraft::EntryPayload;
use quorate_cluster_config::{GroupId, NodeId, ReplicaId, limits::RECOVERY_TERMS_SKIPPED};
use quorate_log_engine::{FrameKind, Vote};
use quorate_metadata::{MetadataCommand, MetadataState, RecoverMetadata};

use crate::{
    environment::Environment,
    log_store::LogStore,
    metadata::{MetadataMachine, catch_up},
    open::{ReplicaOpenError, open_log},
    partition::PartitionRecovery,
    store::{ReplicaRecord, ReplicaRecords},
    types::{Entry, LogId, Members, Membership, Proposal, log_id},
};

/// Timeout for disk operations.
const DISK_TIMEOUT: Duration = Duration::from_secs(30);

/// Gives a partition's stopped replica a new id and makes it the only voter. Blocks.
///
/// Can be repeated after a crash, as long as the old replica has its record. Returns the record of the new replica.
///
/// # Errors
/// See [`ReplicaOpenError`].
pub fn go_on_alone(
    environment: &Environment,
    known: &ReplicaRecord,
    new: (ReplicaId, NodeId),
) -> Result<ReplicaRecord, ReplicaOpenError> {
    debug_assert!(matches!(known.group, GroupId::Partition(_)));
    let mut recovery = PartitionRecovery::default();
    let opened = open_log(environment, known, None, Some(&mut recovery))?;
    let machine = recovery.into_machine(opened.committed, environment.clock.clone());
    let store = LogStore::new(opened, Some(machine), environment.catch_up.clone());
    let (new_replica, _) = new;
    let alone = Members::from([new]);
    let is_alone =
        store.last_membership().membership().nodes().map(|(replica, node)| (*replica, *node)).eq(alone.clone());
    if !is_alone {
        force(&store, known.replica, new_replica, ForcedMembers { voters: &alone, learners: &Members::new() }, None)?;
    }
    close(known.replica, store)?;
    Ok(ReplicaRecords::new(environment.store.clone()).rename(known, new_replica)?)
}

/// The contents of a stopped metadata replica.
#[derive(Clone, Debug)]
pub struct MetadataRemains {
    /// The metadata as it has applied it.
    pub state: MetadataState,
    /// The term and the log index of its last entry. The replica with the greatest pair has the most complete log.
    pub last: Option<(u64, u64)>,
    /// The log index of the last entry it has applied.
    pub applied: Option<u64>,
    /// The voters, in its view.
    pub voters: Members,
    /// The sets of voters that each need a majority: one set, or two during a change.
    pub quorums: Vec<Members>,
    /// The replicas that receive the log without a vote.
    pub learners: Members,
}

/// Reads a stopped metadata replica. Blocks.
///
/// # Errors
/// See [`ReplicaOpenError`].
pub fn metadata_remains(
    environment: &Environment,
    record: &ReplicaRecord,
) -> Result<MetadataRemains, ReplicaOpenError> {
    let (store, remains) = open_metadata(environment, record)?;
    close(record.replica, store)?;
    Ok(remains)
}

/// Makes a stopped metadata replica the only voter of the metadata group, and removes the lost nodes from it. Blocks.
///
/// # Errors
/// See [`ReplicaOpenError`].
pub fn metadata_go_on_alone(
    environment: &Environment,
    record: &ReplicaRecord,
    decided: &RecoverMetadata,
) -> Result<(), ReplicaOpenError> {
    let (store, remains) = open_metadata(environment, record)?;
    let lost: BTreeSet<NodeId> = decided.lost.iter().copied().collect();
    let known = remains.voters.into_iter().chain(remains.learners);
    let stay = known.filter(|(_, node)| !lost.contains(node));
    let (voters, learners): (Members, Members) = stay.partition(|(replica, _)| *replica == record.replica);
    let command = MetadataCommand::RecoverMetadata(decided.clone());
    let members = ForcedMembers { voters: &voters, learners: &learners };
    force(&store, record.replica, record.replica, members, Some((&command, decided.decided_at_ms)))?;
    close(record.replica, store)
}

fn open_metadata(
    environment: &Environment,
    record: &ReplicaRecord,
) -> Result<(LogStore, MetadataRemains), ReplicaOpenError> {
    let mut loaded = MetadataMachine::load(environment.store.clone(), environment.levels)?;
    let opened = open_log(environment, record, loaded.applied, None)?;
    catch_up(&mut loaded, &opened.log, record.replica)?;
    let store = LogStore::new(opened, None, environment.catch_up.clone());
    let in_log = store.last_membership();
    let membership = if in_log.log_id() > loaded.membership.log_id() { in_log } else { loaded.membership };
    let mut voters = Members::new();
    let mut learners = Members::new();
    let votes: BTreeSet<ReplicaId> = membership.membership().voter_ids().collect();
    for (replica, node) in membership.membership().nodes() {
        let members = if votes.contains(replica) { &mut voters } else { &mut learners };
        members.insert(*replica, *node);
    }
    let of_config = |config: &BTreeSet<ReplicaId>| -> Members {
        let node_of = |replica: &ReplicaId| Some((*replica, *membership.membership().get_node(replica)?));
        config.iter().filter_map(node_of).collect()
    };
    let remains = MetadataRemains {
        state: MetadataState::clone(&loaded.machine.state()),
        last: store.last_log_id().map(|last| (last.leader_id.term, last.index)),
        applied: loaded.applied.map(|applied| applied.index),
        quorums: membership.membership().get_joint_config().iter().map(of_config).collect(),
        voters,
        learners,
    };
    Ok((store, remains))
}

/// The membership that a recovery imposes.
struct ForcedMembers<'a> {
    voters: &'a Members,
    learners: &'a Members,
}

/// Appends the command, if there is one, and then the membership.
fn force(
    store: &LogStore,
    replica: ReplicaId,
    leader: ReplicaId,
    members: ForcedMembers<'_>,
    command: Option<(&MetadataCommand, i64)>,
) -> Result<(), ReplicaOpenError> {
    let ForcedMembers { voters, learners } = members;
    let refused = |reason: String| ReplicaOpenError::Inconsistent { replica, reason };
    let last = store.last_log_id();
    let voted = store.log().vote().map_or(0, |vote| vote.term);
    let term = voted.max(last.map_or(0, |last: LogId| last.leader_id.term)) + RECOVERY_TERMS_SKIPPED;
    let index = last.map_or(0, |last| last.index + 1);
    let nodes: Members = voters.iter().chain(learners).map(|(replica, node)| (*replica, *node)).collect();
    let membership = Membership::new(vec![voters.keys().copied().collect()], nodes);
    let membership = membership.map_err(|error| refused(error.to_string()))?;
    let mut payloads = Vec::new();
    // The command goes first. If a crash loses the membership, the whole recovery is repeated.
    if let Some((command, leader_time_ms)) = command {
        let payload = bincode::serialize(command).map_err(|error| refused(error.to_string()))?;
        payloads.push(EntryPayload::Normal(Proposal {
            kind: FrameKind::Command,
            leader_time_ms,
            expected_end_offset: None,
            payload: Bytes::from(payload),
            queued: None,
            claim: None,
        }));
    }
    payloads.push(EntryPayload::Membership(membership));
    let entry = |(index, payload)| Entry { log_id: log_id(term, index), payload };
    let entries = (index..).zip(payloads).map(entry).collect();
    let forced = store.force(entries, Vote { term, voted_for: leader.0, committed: true });
    let forced = forced.map_err(|error| refused(error.to_string()))?;
    tracing::warn!(
        %replica,
        as_replica = %leader,
        term,
        index,
        "unsafe recovery: continuing from this replica alone; entries that only the lost replicas had are lost"
    );
    match forced.blocking_recv() {
        Ok(Ok(())) => Ok(()),
        Ok(Err(failure)) => Err(refused(failure.to_string())),
        Err(_) => Err(refused("its log was closed".to_owned())),
    }
}

/// Waits for all queued writes, since the log is opened again afterwards.
fn close(replica: ReplicaId, store: LogStore) -> Result<(), ReplicaOpenError> {
    let (done, drained) = mpsc::channel();
    store.log().barrier(move || _ = done.send(()));
    let late = |_| ReplicaOpenError::Inconsistent { replica, reason: "its log could not be closed in time".to_owned() };
    drained.recv_timeout(DISK_TIMEOUT).map_err(late)
}
