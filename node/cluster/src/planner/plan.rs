//! Plans reassignments. The metadata leader does so until all replicas are placed correctly and leaving nodes have
//! none.
//!
//! The goal is stored in the metadata (leaving nodes, replication factors, whether to rebalance), so every later
//! metadata leader has the same one.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use quorate_cluster_config::{NodeId, PartitionId, ReplicaId, limits};
use quorate_metadata::{Goal, Leaving, MetadataCommand, MetadataReply, MetadataState, MoveStep, NodeRow, plan_at_most};
use tokio::time::Instant;

use super::{failed_moves::FailedMoves, suspect_replicas::SuspectReplicas, system_topics};
use crate::{
    Cluster, JoinedNode,
    healing::rebuilds::Rebuilds,
    metadata::leader_ticks::{LeaderTicks, Leadership},
    peers::Fitness,
};

/// The interval of the loop.
const INTERVAL: Duration = Duration::from_millis(500);
/// The interval between plans while reassignments are in progress. Each step changes the metadata, but needs no new
/// plan.
const PLAN_INTERVAL: Duration = Duration::from_secs(2);
/// The timeout for a metadata change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// The basis of a plan.
struct Outlook {
    state: Arc<MetadataState>,
    applied_end: u64,
    live: BTreeSet<NodeId>,
    /// The nodes that get no new replicas.
    paused: BTreeSet<NodeId>,
}

/// The result of planning.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// No replica has to move, and no rebalance is in progress.
    Settled,
    /// The plan depends on sizes or damage, or has started reassignments. Any change of the metadata repeats it.
    Unsettled,
}

struct LastPlan {
    outlook: Outlook,
    at: Instant,
    outcome: Outcome,
}

impl LastPlan {
    /// Returns true if no new plan is needed yet.
    fn holds_for(&self, now: &Outlook) -> bool {
        let before = &self.outlook;
        let has_same_metadata = before.applied_end == now.applied_end
            || self.outcome == Outcome::Settled && now.state.has_same_placement(&before.state);
        has_same_metadata && before.live == now.live && before.paused == now.paused
            || now.state.moves().next().is_some() && self.at.elapsed() < PLAN_INTERVAL
    }
}

/// Plans and starts reassignments while this node leads the metadata group.
pub(crate) async fn plan_moves(cluster: Arc<Cluster>, joined: Arc<JoinedNode>) {
    let mut planned: Option<LastPlan> = None;
    // New replicas whose reassignments were canceled at the switching step. Each is canceled only once: if it is
    // already a voter, its reassignment continues.
    let mut asked_back: BTreeSet<ReplicaId> = BTreeSet::new();
    let mut suspects = SuspectReplicas::default();
    let mut failed_moves = FailedMoves::default();
    let mut rebuilds = Rebuilds::default();
    let mut ticks = LeaderTicks::new(INTERVAL);
    loop {
        if ticks.tick(&joined).await == Leadership::Gained {
            planned = None;
            rebuilds = Rebuilds::default();
        }
        rebuilds.advance(&cluster, &joined, failed_moves.paused()).await;
        let state = joined.metadata.state();
        let moved: BTreeSet<ReplicaId> = state.moves().filter_map(|row| Some(row.add?.replica)).collect();
        asked_back.retain(|replica| moved.contains(replica));
        let cancellations = failed_moves.cancellations(&joined, &state);
        let replaced = suspects.replacements(&joined, &state);
        for command in due(&joined, &state, &mut asked_back).into_iter().chain(cancellations).chain(replaced) {
            change(&joined, &command).await;
        }
        let outlook = Outlook {
            applied_end: *joined.metadata.applied_end().borrow(),
            state: joined.metadata.state(),
            live: joined.storing_nodes().into_iter().collect(),
            paused: failed_moves.paused(),
        };
        if planned.as_ref().is_some_and(|last| last.holds_for(&outlook)) {
            continue;
        }
        if let Some(outcome) = begin(&joined, outlook.paused.clone(), failed_moves.awaits_paused()).await {
            planned = Some(LastPlan { outlook, at: Instant::now(), outcome });
        }
    }
}

/// Returns the changes that need no plan: canceling reassignments to leaving nodes, unregistering leaving nodes that
/// have no replicas, raising the metadata level, and adjusting the internal topics.
fn due(joined: &JoinedNode, state: &MetadataState, asked_back: &mut BTreeSet<ReplicaId>) -> Vec<MetadataCommand> {
    let is_leaving = |node: NodeId| state.node(node).is_some_and(|row| row.leaving.is_some());
    let taken_back = state.moves().filter(|row| match (row.step, row.add) {
        (MoveStep::Adding | MoveStep::CatchingUp, Some(add)) => is_leaving(add.node),
        // If the leaving node is up, the reassignment may finish: the replica is then reassigned again.
        (MoveStep::Switching, Some(add)) => {
            is_leaving(add.node) && !joined.peer_statuses.is_up(add.node) && asked_back.insert(add.replica)
        }
        _ => false,
    });
    let taken_back = taken_back.map(|row| MetadataCommand::CancelMove { partition: row.partition });
    let taken_back: Vec<MetadataCommand> = taken_back.collect();
    let members = joined.metadata.raft().members();
    let is_member = |node: NodeId| members.voters.values().chain(members.learners.values()).any(|at| *at == node);
    let gone = state.nodes().filter(|row| row.leaving.is_some() && !state.carries(row.id));
    let gone = gone.filter(|row| members.committed && !members.joint && !is_member(row.id));
    let forgotten = gone.map(|row| MetadataCommand::ForgetNode { node: row.id });
    let level = raise_level(joined, state);
    taken_back
        .into_iter()
        .chain(forgotten)
        .chain(level)
        // A cluster that is to be restored gets its topics from the archive.
        .chain(system_topics::due(state, &joined.responsive_nodes()).into_iter().filter(|_| !joined.awaits_restore()))
        .collect()
}

/// Returns the command that raises the metadata level, if that is due.
pub(crate) fn raise_level(joined: &JoinedNode, state: &MetadataState) -> Option<MetadataCommand> {
    let level = state.level_within_reach().filter(|level| understood_by_all(joined, state, *level))?;
    Some(MetadataCommand::RaiseLevel { level })
}

/// Returns true if all nodes are up and report that they support a level. Their registration is not enough: a node that
/// is down may come back with an older build.
fn understood_by_all(joined: &JoinedNode, state: &MetadataState, level: u32) -> bool {
    let statuses = joined.peer_statuses.up();
    let supports_level = |node: NodeId| {
        let reported = statuses.get(&node).map(|status| status.levels);
        let ours = (node == joined.identity.node).then(|| joined.replicas.environment().levels);
        ours.or(reported).is_some_and(|levels| levels.understands(level))
    };
    let members = joined.metadata.raft().members();
    let of_metadata = members.voters.values().chain(members.learners.values()).copied();
    let registered = state.nodes().filter(|row| row.leaving != Some(Leaving::Dead)).map(|row| row.id);
    registered.chain(of_metadata.filter(|node| !state.is_shunned(*node))).all(supports_level)
}

/// Returns the nodes that cannot store records, and are neither leaving nor rebuilt. A rebalance does not end without
/// them. Unless they are only full, it moves nothing meanwhile, since that might have to be undone.
///
/// A node with a successor at its address counts until it is removed: see [`MetadataState::may_lack_its_volume`].
pub(crate) fn awaited(joined: &JoinedNode, state: &MetadataState) -> Vec<NodeId> {
    let live = joined.storing_nodes();
    let is_missing = |row: &NodeRow| !live.contains(&row.id) && !state.healing().rebuilds.contains_key(&row.id);
    let has_successor =
        |old: &NodeRow| state.at_address_of(old.id).any(|new| new.id > old.id && live.contains(&new.id));
    let staying = state.nodes().filter(|row| row.leaving.is_none());
    staying.filter(|row| is_missing(row) || has_successor(row)).map(|row| row.id).collect()
}

/// Plans and starts reassignments, none of them to a paused node, and returns `None` on failure. With `awaits_paused`,
/// replicas do not count as balanced while nodes are paused.
async fn begin(joined: &Arc<JoinedNode>, paused: BTreeSet<NodeId>, awaits_paused: bool) -> Option<Outcome> {
    let planning = joined.clone();
    let plan = move || {
        let state = planning.metadata.state();
        let awaited = awaited(&planning, &state);
        let even = state.is_evening() && awaited.iter().all(|node| planning.fitness_of(*node) == Fitness::Full);
        let capacity = limits::MOVES_PER_COMMAND_MAX.saturating_sub(state.moves().count());
        let goal = if even { Goal::Even } else { Goal::Required };
        let partitions = planning.weighed(state.planned());
        let mut nodes = state.loads(&planning.storing_nodes());
        let disks = planning.disks(&planning.view());
        for load in &mut nodes {
            load.takes_more &= !paused.contains(&load.node);
            let is_full = even && awaited.contains(&load.node);
            load.capacity = if is_full { Some(0) } else { disks.get(&load.node).map(|disk| disk.capacity) };
        }
        // The rebuild of a damaged node has its own rules.
        nodes.iter_mut().for_each(|load| load.takes_replicas |= state.healing().rebuilds.contains_key(&load.node));
        let mut changes = plan_at_most(&partitions, &nodes, goal, capacity);
        let outcome = if changes.is_empty() && !state.is_evening() { Outcome::Settled } else { Outcome::Unsettled };
        // A new replica could not copy the log past damage that no other replica can repair.
        if !changes.is_empty() {
            let damaged = planning.damaged_alone(&state);
            changes.retain(|change| !damaged.contains(&change.partition));
        }
        // A partition has only one reassignment at a time.
        changes.retain(|change| state.move_of(change.partition).is_none());
        changes.truncate(capacity);
        let is_complete = awaited.is_empty() && (paused.is_empty() || !awaits_paused);
        let settled = even && changes.is_empty() && is_complete && state.moves().next().is_none();
        (changes, settled.then(|| state.rebalance_end()), outcome)
    };
    let (changes, settled, outcome) = tokio::task::spawn_blocking(plan).await.ok()?;
    let is_done = match (settled, changes.is_empty()) {
        #[cfg(feature = "planted-bugs")]
        (Some(_), _) if quorate_planted_bugs::PlantedBug::RebalanceEndsDespiteJoin.is_planted() => {
            change(joined, &MetadataCommand::SetEvening { evening: false }).await
        }
        (Some(end), _) => change(joined, &end).await,
        (None, true) => true,
        (None, false) => change(joined, &MetadataCommand::StartMoves { changes }).await,
    };
    is_done.then_some(outcome)
}

impl JoinedNode {
    /// Returns the partitions whose only replica is damaged. They get no other replica until the records up to the
    /// damage are trimmed.
    fn damaged_alone(&self, state: &MetadataState) -> BTreeSet<PartitionId> {
        let view = self.view();
        let damaged = view.failed().map(|(_, status)| status).filter(|status| status.failure.is_some());
        damaged
            .filter(|status| state.is_alone(status.partition, status.replica))
            .map(|status| status.partition)
            .collect()
    }
}

async fn change(joined: &Arc<JoinedNode>, command: &MetadataCommand) -> bool {
    match joined.execute(command, Instant::now() + CHANGE_TIMEOUT).await {
        Ok((MetadataReply::Refused(refusal), _)) => {
            tracing::debug!(?command, %refusal, "a planned change was rejected");
            true
        }
        Ok((reply, _)) => {
            tracing::info!(?reply, "changed the reassignments, topics or nodes of the cluster");
            true
        }
        Err(error) => {
            tracing::debug!(?command, %error, "a planned change failed; retrying");
            false
        }
    }
}
