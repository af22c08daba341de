//! Drives reassignments: the metadata leader requests one step at a time from the partition leaders, and records each
//! completed step in the metadata.
//!
//! *Architecture invariant:* the next step of each reassignment is in the metadata, and requesting it is idempotent.
//! The metadata leader may crash between any two lines of this file: the next one resumes from the metadata.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use quorate_cluster_config::{NodeId, PartitionId};
use quorate_metadata::{MetadataCommand, MoveRow, MoveStep};
use quorate_raft::{PartitionReplica, Role, StepError, StepProgress};
use tokio::{task::JoinSet, time::Instant};

use crate::{
    JoinedNode,
    metadata::leader_ticks::LeaderTicks,
    peers::{PeerFailure, StepRequest},
};

/// The interval between passes over all reassignments.
const INTERVAL: Duration = Duration::from_millis(250);
/// The same while more reassignments are waiting than are driven concurrently, and steps complete. Small replicas would
/// otherwise spend most of their time between two steps.
const BACKLOG_INTERVAL: Duration = Duration::from_millis(20);
/// The number of replicas copied to one node concurrently. They share the catch-up rate limit.
const ARRIVING_AT_ONCE: usize = 4;
/// The number of reassignments driven concurrently.
const ASKED_AT_ONCE: usize = 64;
/// The timeout for a partition leader to execute a step.
const STEP_TIMEOUT: Duration = Duration::from_secs(6);
/// The time that a partition leader waits for the metadata on which a request is based.
const METADATA_WAIT: Duration = Duration::from_secs(1);
/// The timeout for recording a completed step.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);

/// Drives all reassignments while this node leads the metadata group.
pub(crate) async fn drive_moves(joined: Arc<JoinedNode>) {
    // One task per reassignment, so that one that hangs does not block the others.
    let mut driven = JoinSet::<(PartitionId, bool)>::new();
    let mut in_work = BTreeSet::new();
    let mut turn = 0_usize;
    let mut ticks = LeaderTicks::new(INTERVAL);
    let mut last_step = None::<Instant>;
    loop {
        let leads = joined.metadata.raft().status().role == Role::Leader;
        let is_flowing = last_step.is_some_and(|at| at.elapsed() < INTERVAL);
        if leads && is_flowing && joined.metadata.state().moves().nth(ASKED_AT_ONCE).is_some() {
            tokio::time::sleep(BACKLOG_INTERVAL).await;
        } else {
            ticks.tick(&joined).await;
        }
        while let Some(done) = driven.try_join_next() {
            match done {
                Ok((partition, has_advanced)) => {
                    in_work.remove(&partition);
                    last_step = has_advanced.then(Instant::now).or(last_step);
                }
                // The task panicked, and its partition is unknown: all reassignments may be driven again.
                Err(_) => in_work.clear(),
            }
        }
        // Read the index first, so that the reassignments are at least as new.
        let metadata_index = joined.metadata.applied_end().borrow().saturating_sub(1);
        let mut moves = due(joined.metadata.state().moves());
        // Rotate the starting point, so that stalled reassignments do not block the others.
        let from = turn % moves.len().max(1);
        moves.rotate_left(from);
        turn = turn.wrapping_add(ASKED_AT_ONCE);
        for row in moves {
            if in_work.len() < ASKED_AT_ONCE && in_work.insert(row.partition) {
                let joined = joined.clone();
                driven.spawn(async move { (row.partition, drive(&joined, row, metadata_index).await) });
            }
        }
    }
}

/// Returns the reassignments to drive now: the most advanced first, and a limited number per target node.
fn due<'a>(moves: impl Iterator<Item = &'a MoveRow>) -> Vec<MoveRow> {
    let mut moves: Vec<MoveRow> = moves.copied().collect();
    moves.sort_by_key(|row| (std::cmp::Reverse(row.step), row.partition));
    let mut arriving: BTreeMap<NodeId, usize> = BTreeMap::new();
    moves.retain(|row| match row.add {
        Some(add) if row.step < MoveStep::Switching => {
            let count = arriving.entry(add.node).or_default();
            *count += 1;
            *count <= ARRIVING_AT_ONCE
        }
        _ => true,
    });
    moves
}

/// Requests the current step, and returns true if it is complete.
async fn drive(joined: &Arc<JoinedNode>, row: MoveRow, metadata_index: u64) -> bool {
    let request = StepRequest { row, metadata_index };
    match ask(joined, &request).await {
        Ok(done @ (StepProgress::Done | StepProgress::TooLate)) => {
            let command = match done {
                StepProgress::TooLate => MetadataCommand::ResumeMove { row },
                _ => MetadataCommand::AdvanceMove { done: row },
            };
            match joined.execute(&command, Instant::now() + joined.delays.extended(RECORD_TIMEOUT)).await {
                Ok((reply, _)) => {
                    tracing::info!(partition = %row.partition, step = ?row.step, ?reply, "completed a reassignment step");
                    return true;
                }
                Err(error) => {
                    tracing::debug!(partition = %row.partition, %error, "cannot record a reassignment step; retrying")
                }
            }
        }
        Ok(StepProgress::Waiting { .. }) => {}
        Err(error) => {
            tracing::debug!(partition = %row.partition, step = ?row.step, %error, "a reassignment step failed; retrying")
        }
    }
    false
}

/// Sends the request to the leader of the partition, on this node or another one.
async fn ask(joined: &Arc<JoinedNode>, request: &StepRequest) -> Result<StepProgress, PeerFailure> {
    let partition = request.row.partition;
    let here = running(joined, partition).is_some_and(|replica| replica.raft().status().role == Role::Leader);
    if here {
        return take_step(joined, request).await;
    }
    let leader = joined.reported_leader(partition).ok_or(PeerFailure::NotPartitionLeader(None))?;
    if leader == joined.identity.node {
        return Err(PeerFailure::NotPartitionLeader(None));
    }
    let client = joined.rpc.get(leader).await.map_err(PeerFailure::Unknown)?;
    match client.take_step(crate::peers::within(STEP_TIMEOUT), *request).await {
        Ok(response) => response,
        Err(error) => {
            client.discard();
            Err(PeerFailure::Unknown(error.to_string()))
        }
    }
}

/// Returns the running replica of a partition on this node.
fn running(joined: &JoinedNode, partition: PartitionId) -> Option<Arc<PartitionReplica>> {
    // During a reassignment this node may run two replicas of the partition: prefer the leader.
    let mut groups = joined.replicas.running_of(partition);
    groups.sort_by_key(|replica| replica.raft().status().role != Role::Leader);
    groups.into_iter().next()
}

/// Executes a reassignment step as the partition leader, if the reassignment is still at that step.
pub(crate) async fn take_step(joined: &JoinedNode, request: &StepRequest) -> Result<StepProgress, PeerFailure> {
    let StepRequest { row, metadata_index } = request;
    let known = joined.metadata.wait_applied(*metadata_index, joined.delays.extended(METADATA_WAIT)).await;
    if !known || joined.metadata.state().move_of(row.partition) != Some(row) {
        return Err(PeerFailure::Outdated);
    }
    let replica = running(joined, row.partition).ok_or(PeerFailure::NotPartitionLeader(None))?;
    // The leader would stop when the new replica needs the lost entries.
    if row.step == MoveStep::Adding && row.add.is_some() && replica.raft().status().damage.is_some() {
        return Err(PeerFailure::Refused("the log of the leader is damaged".to_owned()));
    }
    let raft = replica.raft();
    let taken = raft.take_step_preferring(row.step.into(), row.into(), || joined.successor(raft)).await;
    taken.map_err(|error| match error {
        StepError::NotLeader { leader } => PeerFailure::NotPartitionLeader(leader),
        other => PeerFailure::Unknown(other.to_string()),
    })
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::{ReplicaId, TopicId};
    use quorate_metadata::Assignment;

    use super::*;

    #[test]
    fn what_has_begun_goes_first_and_a_node_receives_few_at_once() {
        let row = |index: u32, step, node| MoveRow {
            partition: PartitionId { topic: TopicId(1), index },
            step,
            add: Some(Assignment { replica: ReplicaId(u64::from(index)), node: NodeId(node) }),
            drop: None,
        };
        let mut moves: Vec<MoveRow> = (0..10).map(|index| row(index, MoveStep::Adding, 4)).collect();
        moves.push(row(10, MoveStep::CatchingUp, 4));
        moves.push(row(11, MoveStep::Switching, 4));
        moves.push(row(12, MoveStep::Adding, 5));
        let asked: Vec<u32> = due(moves.iter()).iter().map(|row| row.partition.index).collect();
        assert_eq!(asked, [11, 10, 0, 1, 2, 12]);
        let many: Vec<MoveRow> = (0..100).map(|index| row(index, MoveStep::Switching, 4)).collect();
        assert_eq!(due(many.iter()).len(), 100, "steps that copy no data are not limited");
    }
}
