//! Runs the controllers of rebuilds and of the disk balance, as a part of the planner's loop on the metadata leader.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use quorate_cluster_config::NodeId;
use quorate_metadata::{HealingChange, MetadataCommand, MetadataReply};
use tokio::time::Instant;

use super::{
    controller::{Controller, Decision, Inputs},
    disk_balance::DiskBalance,
    holds::Outlook,
};
use crate::{
    Cluster, JoinedNode,
    health::fitness::Action,
    metadata::audited_command::{AuditActor, with_audit_record},
};

/// The most time that one iteration adds to the waits. The other nodes only seem to be down after this one was paused.
const STEP_MAX: Duration = Duration::from_secs(2);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);

/// The rebuilds during one term of the metadata leader.
#[derive(Debug, Default)]
pub(crate) struct Rebuilds {
    controllers: Controllers,
    last: Option<Instant>,
}

#[derive(Debug, Default)]
struct Controllers {
    rebuild: Controller,
    disks: DiskBalance,
}

impl Rebuilds {
    /// Decides, and executes the decision. `avoided` are the nodes on which new replicas have failed.
    pub(crate) async fn advance(
        &mut self,
        cluster: &Arc<Cluster>,
        joined: &Arc<JoinedNode>,
        avoided: BTreeSet<NodeId>,
    ) {
        let elapsed = self.last.replace(Instant::now()).map_or(Duration::ZERO, |last| last.elapsed().min(STEP_MAX));
        let mut controllers = std::mem::take(&mut self.controllers);
        let is_calm = controllers.disks.is_idle()
            && joined.metadata.state().nodes().all(|row| !joined.fitness_of(row.id).is_unfit());
        let cluster = cluster.clone();
        let deciding = joined.clone();
        let decide = move || (decide(&mut controllers, &cluster, &deciding, elapsed, &avoided), controllers);
        // Planning is slow with many partitions.
        let Ok((decision, controllers)) =
            (if is_calm { Ok(decide()) } else { tokio::task::spawn_blocking(decide).await })
        else {
            return;
        };
        self.controllers = controllers;
        let before = joined.healing.rebuilds.lock().replace((Instant::now(), decision.actions.clone()));
        let is_new =
            |action: &&Action| action.kind.is_some() && before.as_ref().is_none_or(|(_, all)| !all.contains(action));
        decision
            .actions
            .iter()
            .filter(is_new)
            .for_each(|action| tracing::warn!(node = %action.node, "{}", action.message));
        for command in decision.commands {
            let command = with_audit_record(joined, AuditActor::CLUSTER, command);
            match joined.execute(&command, Instant::now() + COMMAND_TIMEOUT).await {
                Ok((MetadataReply::MovesStarted { count }, _)) => {
                    _ = joined.healing.counters.rebuilds.fetch_add(count.into(), Relaxed)
                }
                failed @ (Ok((MetadataReply::Refused(_), _)) | Err(_)) => {
                    return tracing::debug!(?failed, "a step of a rebuild failed; retrying");
                }
                Ok(_) => {}
            }
        }
    }
}

fn decide(
    controllers: &mut Controllers,
    cluster: &Cluster,
    joined: &JoinedNode,
    elapsed: Duration,
    avoided: &BTreeSet<NodeId>,
) -> Decision {
    let state = joined.metadata.state();
    let outlook = Outlook::of(cluster, joined, &state);
    let mut decision = match joined.healing.config.rebuild_after {
        Some(rebuild_after) => {
            let planned = || joined.weighed(state.planned());
            let inputs = Inputs { outlook: &outlook, rebuild_after, elapsed, planned: &planned, avoided };
            let mut decision = controllers.rebuild.decide(inputs);
            let balance = controllers.disks.decide(inputs);
            decision.actions.extend(balance.actions);
            // Both plans would use the same room.
            if decision.commands.is_empty() {
                decision.commands = balance.commands;
            }
            decision
        }
        // Rebuilds from before the setting was changed end. A damaged node is then removed like any dead one.
        None => {
            let end = |node: &NodeId| match state.node(*node).and_then(|row| row.leaving) {
                None => MetadataCommand::Heal(HealingChange::Restore(*node)),
                leaving => MetadataCommand::SetLeaving { node: *node, leaving },
            };
            Decision { commands: state.healing().rebuilds.keys().map(end).collect(), actions: Vec::new() }
        }
    };
    if outlook.is_paused() {
        let message = "healing is paused in the whole cluster; see `quorate cluster healing status`".to_owned();
        decision.actions.push(Action { node: joined.identity.node, kind: Some(PAUSED), message });
    }
    decision
}

/// The kind of the condition that the metadata leader reports during a pause.
pub(super) const PAUSED: &str = "healing_paused";
