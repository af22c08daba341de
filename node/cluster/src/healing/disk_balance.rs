//! Decides which replicas leave a node whose disk is filling up. The time is an argument.
//!
//! It continues while rebuilds wait for a common cause: if several disks are full, only moving replicas to a node with
//! room helps.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::NodeId;
use quorate_metadata::{MetadataCommand, Placed, USAGE_MAX_PERCENT, plan_disk_balance};

use super::{
    controller::{Decision, Inputs},
    disks::Disk,
    holds::Outlook,
};
use crate::{health::fitness::Action, peers::Fitness};

/// The time for which a disk must be filling up before replicas leave it. It outlasts a retention check and the
/// deletion of replicas that have left.
const DELAY: Duration = Duration::from_secs(60);
/// The maximum number of reassignments in one plan.
const AT_ONCE: usize = 256;

/// The time for which each disk has been filling up, since the last plan or reassignment for it.
#[derive(Debug, Default)]
pub(super) struct DiskBalance {
    filling_for: BTreeMap<NodeId, Duration>,
}

impl DiskBalance {
    /// Returns true if no disk was filling up at the last decision.
    pub(super) fn is_idle(&self) -> bool {
        self.filling_for.is_empty()
    }

    pub(super) fn decide(&mut self, inputs: Inputs<'_>) -> Decision {
        let Inputs { outlook, rebuild_after, elapsed, planned, avoided } = inputs;
        let state = outlook.state;
        let mut decision = Decision::default();
        let waited_before = std::mem::take(&mut self.filling_for);
        for (&node, disk) in &outlook.disks {
            let Some(usage) = usage_to_reduce(outlook, node, *disk, rebuild_after) else { continue };
            let is_moving = state.moves().any(|row| row.drop.is_some_and(|drop| drop.node == node));
            let hold = outlook.maintenance(node).or_else(|| outlook.transition());
            let mut waited = waited_before.get(&node).copied().unwrap_or_default() + elapsed;
            if is_moving || hold.is_some() {
                waited = Duration::ZERO;
            }
            // One node at a time, because each plan uses the same room.
            if waited >= DELAY.min(rebuild_after) && decision.commands.is_empty() {
                waited = Duration::ZERO;
                decision.commands.extend(plan(outlook, node, &planned(), avoided));
            }
            self.filling_for.insert(node, waited);
            let action = match hold {
                _ if is_moving => "replicas are moving to other nodes; see `quorate cluster tasks`".to_owned(),
                Some(why) => format!("no replica is moved, because {why}"),
                None => "replicas move to other nodes if those have room; otherwise add a node, or free disk space"
                    .to_owned(),
            };
            let message = format!("its disk is {}% full; {action}", usage.min(100));
            decision.actions.push(Action { node, kind: None, message });
        }
        decision
    }
}

/// Returns the usage of a disk that is filling up, in percent, unless something else empties it.
fn usage_to_reduce(outlook: &Outlook<'_>, node: NodeId, disk: Disk, rebuild_after: Duration) -> Option<u64> {
    outlook.state.node(node).filter(|row| row.leaving.is_none())?;
    let full = outlook.vitals.get(&node).filter(|vitals| vitals.fitness == Fitness::Full);
    // A rebuild leaves behind the partitions that have no majority without the node. A full node can still hand them
    // over.
    if full.is_none() && outlook.state.healing().rebuilds.contains_key(&node) {
        return None;
    }
    match disk.usage() {
        Some(usage) => (usage > USAGE_MAX_PERCENT).then_some(usage),
        // Other files have filled it. They may soon be deleted, so the rebuild with its longer delay comes first.
        None => (disk.stored > 0 && full?.duration >= rebuild_after).then_some(100),
    }
}

fn plan(
    outlook: &Outlook<'_>,
    node: NodeId,
    planned: &[Placed],
    avoided: &BTreeSet<NodeId>,
) -> Option<MetadataCommand> {
    let state = outlook.state;
    let mut targets = Vec::from_iter(outlook.disks.keys().copied().filter(|node| outlook.is_target(*node, avoided)));
    targets.retain(|target| !state.may_lack_its_volume(*target));
    // A new replica may be unable to copy the log past the damage.
    let damaged = outlook.partitions_with(|replica| replica.failure.is_some());
    let mut loads = state.loads(&targets);
    loads.iter_mut().for_each(|load| load.capacity = outlook.disks.get(&load.node).map(|disk| disk.capacity));
    // The reserve of a full disk has room for a change of members.
    let can_change = |placed: &&Placed| {
        let working = placed.nodes.iter().filter(|node| outlook.fitness(**node) <= Fitness::Full);
        2 * working.count() > placed.nodes.len()
            && state.move_of(placed.partition).is_none()
            && !damaged.contains(&placed.partition)
    };
    let ready = BTreeSet::from_iter(planned.iter().filter(can_change).map(|placed| placed.partition));
    let changes = plan_disk_balance(planned, &loads, node, AT_ONCE, |partition| ready.contains(&partition));
    (!changes.is_empty()).then_some(MetadataCommand::StartMoves { changes })
}
