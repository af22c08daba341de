//! Decides which replicas are rebuilt on other nodes. The time is an argument.
//!
//! A rebuild is an ordinary reassignment: it adds a replica before it removes one, and needs the partition's majority.
//! A wrong decision therefore costs only time and traffic.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::NodeId;
use quorate_metadata::{
    Change, HealingChange, Leaving, MetadataCommand, MoveStep, NodeRow, Placed, RebuildCause, plan_rebuild,
};

use super::{
    disks::{bytes_by_node, with_headroom, with_needed_space},
    holds::Outlook,
};
use crate::{health::fitness::Action, peers::Fitness};

/// The number of replicas that are rebuilt at once. Holds and free space are checked again before more are started.
const AT_ONCE: usize = 32;
/// The time for which a node must work before its rebuild ends.
const RECOVERED_AFTER: Duration = Duration::from_secs(30);
/// The delay after a hold has ended, because the nodes of a rack or a maintenance do not all return at once.
const AFTER_HOLD: Duration = Duration::from_secs(120);
/// The time for which the replicas of a damaged node wait for it to start under its new ID. Otherwise the other nodes
/// would get them all.
const SUCCESSOR_WAIT_MAX: Duration = Duration::from_secs(10);
/// The kind of the condition of an action that needs an operator.
pub(super) const HELD: &str = "healing_held";

#[derive(Debug, Default)]
struct Timers {
    /// Grows while the node does not work, and shrinks while it does. A brief recovery therefore does not restart the
    /// wait.
    broken_for: Duration,
    working_for: Duration,
    /// The remaining delay after a hold.
    held_for: Duration,
    successor_awaited_for: Duration,
}

/// The state that the metadata leader keeps between decisions. A new leader restarts the waits.
#[derive(Debug, Default)]
pub(super) struct Controller {
    timers: BTreeMap<NodeId, Timers>,
}

/// The inputs of one decision.
#[derive(Clone, Copy)]
pub(super) struct Inputs<'a> {
    pub(super) outlook: &'a Outlook<'a>,
    pub(super) rebuild_after: Duration,
    /// The time since the last decision.
    pub(super) elapsed: Duration,
    /// Returns the partitions, with their sizes, as they will be placed after the current reassignments.
    pub(super) planned: &'a dyn Fn() -> Vec<Placed>,
    /// The nodes on which new replicas have failed.
    pub(super) avoided: &'a BTreeSet<NodeId>,
}

/// The commands to execute in order, and the explanations for operators.
#[derive(Debug, Default)]
pub(super) struct Decision {
    pub(super) commands: Vec<MetadataCommand>,
    pub(super) actions: Vec<Action>,
}

/// Returns the reason why the replicas on a node fall behind, if they do.
fn cause(outlook: &Outlook<'_>, node: NodeId) -> Option<RebuildCause> {
    match outlook.fitness(node) {
        Fitness::Fit | Fitness::Recovering | Fitness::NoArchive | Fitness::Slow => None,
        Fitness::Partitioned => Some(RebuildCause::Partitioned),
        Fitness::Full => Some(RebuildCause::Full),
        // A stalled node does not withdraw if the other disks are hardly better.
        Fitness::Stalled => outlook.vitals.get(&node)?.is_withdrawn.then_some(RebuildCause::Stalled),
        Fitness::Failed => Some(RebuildCause::Failed),
        Fitness::Down => Some(RebuildCause::Down),
    }
}

/// Returns true if a node is down, and a working node has taken its peer address.
fn has_successor(outlook: &Outlook<'_>, old: &NodeRow) -> bool {
    #[cfg(feature = "planted-bugs")]
    if quorate_planted_bugs::PlantedBug::LostNodeRemains.is_planted() {
        return false;
    }
    let works = |new: &NodeRow| new.leaving.is_none() && outlook.fitness(new.id).stores_records();
    old.leaving.is_none() && outlook.fitness(old.id) == Fitness::Down && outlook.state.at_address_of(old.id).any(works)
}

impl Controller {
    pub(super) fn decide(&mut self, inputs: Inputs<'_>) -> Decision {
        let Inputs { outlook, rebuild_after, elapsed, planned, avoided } = inputs;
        let state = outlook.state;
        let mut decision = Decision::default();
        let mut has_turn = true;
        self.timers.retain(|node, _| state.node(*node).is_some());
        let successors = state.healing().rejoined.keys().filter_map(|node| state.node(*node));
        let has_no_room = |node| outlook.vitals.get(&node).is_none_or(|vitals| vitals.room_bytes == 0);
        let is_successor_starting = successors.clone().any(|row| row.leaving.is_none() && has_no_room(row.id));
        let started = successors
            .filter(|row| row.join_token != 0 && row.leaving.is_none() && outlook.fitness(row.id) != Fitness::Down);
        decision.commands.extend(started.map(|row| MetadataCommand::Heal(HealingChange::Started(row.id))));
        for row in state.nodes() {
            let node = row.id;
            let begun = state.healing().rebuilds.get(&row.id).copied();
            let timers = self.timers.entry(node).or_default();
            // The planner empties a node that an administrator removes.
            let Some(cause) = (if row.leaving.is_some() { begun } else { cause(outlook, node) }) else {
                timers.broken_for = timers.broken_for.saturating_sub(elapsed);
                timers.working_for += elapsed;
                if begun.is_some() && timers.working_for >= RECOVERED_AFTER.min(rebuild_after) {
                    *timers = Timers::default();
                    let copying = state
                        .moves()
                        .filter(|row| row.step < MoveStep::Switching && state.pin_of(row.partition).is_none());
                    let needless = copying.filter(|row| row.drop.is_some_and(|drop| drop.node == node));
                    decision
                        .commands
                        .extend(needless.map(|row| MetadataCommand::CancelMove { partition: row.partition }));
                    decision.commands.push(MetadataCommand::Heal(HealingChange::Restore(node)));
                }
                continue;
            };
            timers.broken_for = (timers.broken_for + elapsed).min(rebuild_after);
            timers.working_for = Duration::ZERO;
            // The files of a disk that hung at first must be kept, too.
            if cause == RebuildCause::Failed && begun.is_some_and(|begun| begun != cause) {
                decision.commands.push(MetadataCommand::Heal(HealingChange::Rebuild(node, cause)));
            }
            let wait = if begun.is_some() { Duration::ZERO } else { rebuild_after - timers.broken_for };
            let hold =
                outlook.maintenance(node).map(|why| ("maintenance", why)).or_else(|| Some((HELD, outlook.hold()?)));
            timers.held_for =
                if hold.is_some() { AFTER_HOLD.min(rebuild_after) } else { timers.held_for.saturating_sub(elapsed) };
            let wait = if hold.is_some() || begun.is_some() { wait } else { wait.max(timers.held_for) };
            let mut show = |kind, message| decision.actions.push(Action { node, kind, message });
            let not_rebuilt = |why: &str| format!("its replicas are not rebuilt, because {why}");
            if begun.is_some() && !state.carries(node) {
                if hold.is_none() && has_successor(outlook, row) {
                    decision.commands.push(MetadataCommand::SetLeaving { node, leaving: Some(Leaving::Dead) });
                }
                show(
                    Some("rebuilt"),
                    "its replicas have been rebuilt on other nodes; repair it, or remove it from the cluster"
                        .to_owned(),
                );
            } else if let Some((kind, why)) = hold {
                show(wait.is_zero().then_some(kind), not_rebuilt(&why));
            } else if !wait.is_zero() {
                show(None, format!("unless it recovers, a rebuild of its replicas is due in {} s", wait.as_secs()));
            } else if cause == RebuildCause::Damaged
                && is_successor_starting
                && timers.successor_awaited_for < SUCCESSOR_WAIT_MAX
            {
                timers.successor_awaited_for += elapsed;
                show(None, "its replicas are rebuilt once it has started under its new ID".to_owned());
            } else {
                let running = state.moves().filter(|row| row.drop.is_some_and(|drop| drop.node == node)).count();
                let mut changes = match plan(outlook, node, &planned(), avoided) {
                    Err(why) if running == 0 => {
                        show(Some(HELD), not_rebuilt(why));
                        continue;
                    }
                    changes => changes.unwrap_or_default(),
                };
                show(
                    Some("rebuilding"),
                    format!(
                        "its replicas are being rebuilt on other nodes, because it is {}; see `quorate cluster tasks`",
                        cause.name()
                    ),
                );
                if begun.is_none() {
                    decision.commands.push(MetadataCommand::Heal(HealingChange::Rebuild(node, cause)));
                }
                // One node at a time. A node whose remaining replicas cannot be rebuilt leaves the turn to the next.
                if !changes.is_empty() && std::mem::take(&mut has_turn) && running < AT_ONCE {
                    changes.truncate(AT_ONCE - running);
                    decision.commands.push(MetadataCommand::StartMoves { changes });
                }
            }
        }
        decision
    }
}

/// Returns the space that each node has left for the replicas of node `lost`. `planned` has the space that the
/// partitions need.
fn room(outlook: &Outlook<'_>, lost: NodeId, planned: &[Placed]) -> BTreeMap<NodeId, u64> {
    let needed = bytes_by_node(planned);
    let left = |node: NodeId, free: u64| {
        let usable = free.saturating_add(outlook.disks.get(&node).map_or(0, |disk| disk.stored));
        // A successor needs no headroom: the cluster only returns to its former state.
        let is_successor = outlook.state.at_address_of(lost).any(|new| new.id == node);
        let usable = if is_successor { with_headroom(usable) } else { usable };
        if free == 0 { 0 } else { usable.saturating_sub(needed.get(&node).copied().unwrap_or(0)) }
    };
    outlook.vitals.iter().map(|(node, vitals)| (*node, left(*node, vitals.room_bytes))).collect()
}

/// Returns the reassignments that can start, or the reason why a node has replicas for which none can.
fn plan(
    outlook: &Outlook<'_>,
    node: NodeId,
    planned: &[Placed],
    avoided: &BTreeSet<NodeId>,
) -> Result<Vec<Change>, &'static str> {
    let state = outlook.state;
    // A partition that retention has trimmed has reached its size, and a successor only restores the former placement.
    let trimmed = outlook.partitions_with(|replica| replica.log_start_offset > 0);
    let is_replaced = state.at_address_of(node).any(|new| outlook.is_target(new.id, avoided));
    let may_grow = |partition| !is_replaced && !trimmed.contains(&partition);
    #[cfg(feature = "planted-bugs")]
    let may_grow =
        |partition| may_grow(partition) && !quorate_planted_bugs::PlantedBug::RebuildWithoutHeadroom.is_planted();
    let planned = &with_needed_space(state, planned, &outlook.disks, may_grow);
    let mut room = room(outlook, node, planned);
    #[cfg(feature = "planted-bugs")]
    if quorate_planted_bugs::PlantedBug::RebuildIgnoresSpace.is_planted() {
        room.values_mut().for_each(|room| *room = u64::MAX);
    }
    room.retain(|node, room| outlook.is_target(*node, avoided) && *room > 0);
    let left: Vec<&Placed> = planned
        .iter()
        .filter(|placed| placed.nodes.contains(&node) && state.move_of(placed.partition).is_none())
        .collect();
    let free = || left.iter().filter(|placed| placed.pinned.is_none());
    let ready: BTreeSet<_> = free()
        .filter(|placed| outlook.has_majority_without(&placed.nodes, node))
        .map(|placed| placed.partition)
        .collect();
    let live: Vec<NodeId> =
        outlook.vitals.keys().copied().filter(|node| outlook.fitness(*node).stores_records()).collect();
    let changes = plan_rebuild(planned, &state.loads(&live), node, room, |partition| ready.contains(&partition));
    #[cfg(feature = "planted-bugs")]
    if quorate_planted_bugs::PlantedBug::RebuildDropsFirst.is_planted() {
        return Ok(changes.into_iter().map(|change| Change { add: None, ..change }).collect());
    }
    if !changes.is_empty() || left.is_empty() {
        Ok(changes)
    } else if !ready.is_empty() {
        Err("no fit node without a replica of their partitions has room for them and their growth; add a node, free \
             disk space, or lower the retention size")
    } else if free().next().is_some() {
        Err("their partitions have no majority without it; repair the node, or see `quorate topic recover --help`")
    } else {
        Err("their partitions are pinned to it; reassign them, or remove the node")
    }
}
