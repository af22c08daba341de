//! Nothing is rebuilt while a safety rule holds.

use quorate::{HealingRequest, NodeId};
use tokio::time::sleep;

use super::{LastingFault, REBUILD_AFTER};
use crate::{
    chaos::control_plane::operator::{Operator, failed},
    node_faults::NodeFaults,
};

impl Operator<'_> {
    pub(super) async fn stay_held(&mut self, fault: LastingFault, victim: u64) -> Result<(), String> {
        let others: Vec<u64> = self.members.iter().copied().filter(|number| *number != victim).collect();
        match fault {
            LastingFault::Drained => self.client.drain_node(NodeId(victim), true).await.map_err(failed)?,
            LastingFault::Paused => {
                drop(self.client.healing(HealingRequest::Pause(100 * REBUILD_AFTER)).await.map_err(failed)?)
            }
            LastingFault::NoRoom => {
                others.iter().try_for_each(|other| {
                    self.node(*other).set_faults(NodeFaults { nearly_full: true, ..NodeFaults::default() })
                })?;
            }
            // Earlier faults may have added nodes.
            _ => others[..others.len() / 3].iter().for_each(|other| self.node(*other).kill_9()),
        }
        let before = self.replicas_on(victim).await?;
        self.inject(fault, victim)?;
        sleep(2 * REBUILD_AFTER).await;
        let after = self.replicas_on(victim).await?;
        if after != before {
            return Err(format!(
                "replicas were rebuilt although healing must wait: node {victim} had {before:?}, and has {after:?}"
            ));
        }
        let explained = async || match self.healing_of(victim).await?.action {
            Some(action) if action.contains("not rebuilt") => Ok(action),
            action => Err(format!("the action is {action:?}")),
        };
        let action = self.wait_until("the status explains the wait", explained).await?;
        self.steps.push(action);
        self.restore().await?;
        self.client.drain_node(NodeId(victim), false).await.map_err(failed)?;
        self.client.healing(HealingRequest::Resume).await.map(drop).map_err(failed)
    }
}
