//! The events that rely on the readiness probe, which must pass only if the next node may stop.

use std::collections::BTreeMap;

use quorate::{Client, NodeId, TopicId};

use super::{Lifetime, events::BRIEF_SECONDS_MAX, failed};
use crate::harness::free_ports;

const CAUGHT_UP: &str = "/readyz?caught-up";
/// Enough to cost five voters their majority, unless each is replaced in time.
const EMPTY_DISKS: usize = 3;

/// The high watermarks, by topic and partition.
type Watermarks = BTreeMap<(TopicId, u32), u64>;

impl Lifetime {
    pub(super) async fn roll_out(&mut self, first: usize) -> Result<(), String> {
        for machine in self.machines_from(first) {
            let id = self.id_of(machine).await?;
            self.machines.all[machine].node.try_stop().await?;
            self.wait_for_progress(true).await?;
            let committed =
                self.wait("a node describes the topics", async |_, client| watermarks(client).await).await?;
            // The probe relies on the leaders' statuses, which they cache briefly.
            self.pass_seconds(1).await?;
            self.machines.start_node(machine);
            self.wait_until_caught_up(machine).await?;
            check_replicas(&self.machines.all[machine].client().await?, id, &committed).await?;
        }
        Ok(())
    }

    pub(super) async fn roll_out_empty_disks(&mut self, first: usize) -> Result<(), String> {
        for machine in self.machines_from(first).take(EMPTY_DISKS) {
            self.lose_disk(machine).await?;
            self.wait_until_caught_up(machine).await?;
        }
        Ok(())
    }

    /// The node reaches its peers, but none reaches it.
    pub(super) async fn listen_at_wrong_port(&mut self, machine: usize) -> Result<(), String> {
        let node = &mut self.machines.all[machine].node;
        node.try_stop().await?;
        let port = node.peer_port;
        let advertised = node.peer_advertise.replace(node.peer_address());
        node.peer_port = free_ports(1)[0];
        self.machines.start_node(machine);
        for _ in 0..BRIEF_SECONDS_MAX {
            self.pass_seconds(1).await?;
            if self.machines.all[machine].node.probe(CAUGHT_UP).await.is_ok() {
                return Err("a node that no peer can reach passes the readiness probe".to_owned());
            }
        }
        let node = &mut self.machines.all[machine].node;
        node.try_stop().await?;
        node.peer_port = port;
        node.peer_advertise = advertised;
        self.machines.start_node(machine);
        Ok(())
    }

    fn machines_from(&self, first: usize) -> impl Iterator<Item = usize> + use<> {
        let count = self.machines.all.len();
        (0..count).cycle().skip(first).take(count)
    }

    async fn wait_until_caught_up(&mut self, machine: usize) -> Result<(), String> {
        self.wait("the node has caught up", async |this, _| this.machines.all[machine].node.probe(CAUGHT_UP).await)
            .await
    }
}

async fn watermarks(client: &Client) -> Result<Watermarks, String> {
    let mut watermarks = Watermarks::new();
    for topic in client.topics().await.map_err(failed)? {
        watermarks.extend(topic.partitions.iter().map(|of| ((topic.id, of.index), of.high_watermark)));
    }
    Ok(watermarks)
}

/// Checks that the replicas of a node have the records that were committed before it started.
async fn check_replicas(client: &Client, node: NodeId, committed: &Watermarks) -> Result<(), String> {
    for topic in client.topics().await.map_err(failed)? {
        for partition in &topic.partitions {
            let required = committed.get(&(topic.id, partition.index)).copied().unwrap_or(0);
            let mut own = partition.replicas.iter().filter(|replica| replica.node == node);
            if let Some(replica) = own.find(|replica| replica.log_end_offset < required) {
                let name = &topic.name;
                return Err(format!("the readiness probe has passed before offset {required} of {name}: {replica:?}"));
            }
        }
    }
    Ok(())
}
