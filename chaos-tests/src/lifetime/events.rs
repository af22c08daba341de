//! The events in the lifetime of a cluster. The operator does only what the manual requires.

use std::fmt;

use clap::ValueEnum;
use quorate::{NodeId, TopicConfig, TopicName};

use super::{
    Lifetime, failed,
    machines::{MACHINES_MIN, Machine, RACKS, REBUILD_AFTER_SECONDS, RESERVE_BYTES},
};
use crate::{
    harness::{create_topic, free_ports},
    node_faults::NodeFaults,
};

/// The longest outage. Some end before the rebuild, some during it, and some after it.
const OUTAGE_SECONDS_MAX: u64 = REBUILD_AFTER_SECONDS * 3 / 2;
/// The longest fault that must end before a rebuild begins.
pub(super) const BRIEF_SECONDS_MAX: u64 = REBUILD_AFTER_SECONDS / 4;

/// A kind of event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Event {
    /// A node restarts with an empty disk
    LostDisk,
    /// A node starts before its volume is mounted, and then again with it
    LateVolume,
    /// A node restarts with a corrupt journal
    Corruption,
    /// The key-value store of a node reports corruption while a topic cannot do without that node
    CorruptStore,
    /// The power fails, and some disks return errors while the nodes start
    StartupErrors,
    /// Another program fills a disk for a while
    FullDisk,
    /// Another program fills the disks of a rack, each after the previous one was rebuilt
    FullRack,
    /// A topic grows while a node is down, and the other disks are too small for it
    Growth,
    /// A rack is down for a while
    RackOutage,
    /// A node restarts at other addresses
    NewAddress,
    /// Each node restarts as soon as the previous one passes the readiness probe
    Rollout,
    /// Three nodes restart with empty disks, each as soon as the previous one passes the readiness probe
    EmptyRollout,
    /// A node restarts at a peer port that it does not advertise
    WrongPort,
    /// A node is added, or removed if there is a spare one
    Resize,
}

impl fmt::Display for Event {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| formatter.write_str(value.get_name()))
    }
}

impl Lifetime {
    /// Returns once the cause of the event has ended. The cluster may still be healing.
    pub(super) async fn inject(&mut self, event: Event, machine: usize) -> Result<(), String> {
        match event {
            // A node rejoins only once a day, and the manual then advises a new disk.
            Event::Corruption if self.machines.all[machine].set_aside.is_empty() => self.corrupt(machine).await,
            Event::LostDisk | Event::Corruption => self.lose_disk(machine).await,
            Event::LateVolume => self.mount_late(machine).await,
            Event::CorruptStore => self.corrupt_store(machine).await,
            Event::StartupErrors => self.start_with_errors().await,
            Event::FullDisk => self.fill_one_disk(machine).await,
            Event::FullRack => self.fill_rack(machine).await,
            Event::Growth => self.grow_during_outage(machine).await,
            Event::RackOutage => self.lose_rack(machine).await,
            Event::NewAddress => self.change_address(machine).await,
            Event::Rollout => self.roll_out(machine).await,
            Event::EmptyRollout => self.roll_out_empty_disks(machine).await,
            Event::WrongPort => self.listen_at_wrong_port(machine).await,
            Event::Resize => self.resize(machine).await,
        }
    }

    pub(super) async fn id_of(&mut self, machine: usize) -> Result<NodeId, String> {
        self.wait("a node is up", async |this, client| {
            this.machines.all[machine].id(&client.cluster_info().await.map_err(failed)?)
        })
        .await
    }

    async fn wait_for_new_id(&mut self, machine: usize, old: NodeId) -> Result<(), String> {
        self.wait("the machine has a new node", async |this, client| {
            let id = this.machines.all[machine].id(&client.cluster_info().await.map_err(failed)?)?;
            if id == old { Err(format!("it is still node {old}")) } else { Ok(()) }
        })
        .await
    }

    /// Restarts a machine whose data is gone.
    async fn replace_node(&mut self, machine: usize, old: NodeId) -> Result<(), String> {
        self.check_degraded().await?;
        self.machines.start_node(machine);
        let client = self.machines.client().await?;
        let deleted = self.workload.delete_topics_of(&client, old).await?;
        self.wait_for_new_id(machine, old).await?;
        for replication_factor in deleted {
            self.workload.add_topic(&client, replication_factor).await?;
        }
        Ok(())
    }

    pub(super) async fn lose_disk(&mut self, machine: usize) -> Result<(), String> {
        let old = self.id_of(machine).await?;
        let lost = &mut self.machines.all[machine];
        lost.node.kill_9();
        lost.node.wipe().map_err(|error| error.to_string())?;
        lost.set_aside.clear();
        self.replace_node(machine, old).await
    }

    async fn corrupt(&mut self, machine: usize) -> Result<(), String> {
        let old = self.id_of(machine).await?;
        let damaged = &mut self.machines.all[machine];
        damaged.node.kill_9();
        let journal = damaged.node.data_dir.join("journal/current");
        damaged.node.alter_file(&journal, |bytes| bytes[10] ^= 1).map_err(|error| error.to_string())?;
        damaged.set_aside = damaged.node.replica_directories();
        damaged.may_exit = true;
        self.replace_node(machine, old).await
    }

    /// The cluster would refuse a rejoin, so the node must keep running.
    async fn corrupt_store(&mut self, machine: usize) -> Result<(), String> {
        let client = self.machines.client().await?;
        let holders = self.machines.with_replicas_of(&client, self.workload.intolerant_topic()?).await?;
        let machine = holders[machine % holders.len()];
        let topic = TopicName::parse("deleted").map_err(|error| error.to_string())?;
        create_topic(&client, &topic, TopicConfig { partitions: 1, ..TopicConfig::default() }).await?;
        self.machines.all[machine].node.set_faults(NodeFaults { store_is_corrupt: true, ..NodeFaults::default() })?;
        self.machines.all[machine].has_failed = true;
        // The node must apply this, and so write to its store.
        self.wait("a topic is deleted", async |_, client| match client.delete_topic(&topic).await {
            Err(error) if client.topics().await.map_err(failed)?.iter().any(|of| of.name == topic) => {
                Err(failed(error))
            }
            _ => Ok(()),
        })
        .await?;
        self.check_degraded().await?;
        self.pass_time(OUTAGE_SECONDS_MAX).await?;
        let node = &mut self.machines.all[machine].node;
        node.kill_9();
        node.set_faults(NodeFaults::default())?;
        self.machines.start_node(machine);
        Ok(())
    }

    async fn mount_late(&mut self, machine: usize) -> Result<(), String> {
        let old = self.id_of(machine).await?;
        let unmounted = self.machines.without_volume(machine);
        let mut mounted = std::mem::replace(&mut self.machines.all[machine].node, unmounted);
        mounted.kill_9();
        self.machines.start_node(machine);
        self.wait_for_new_id(machine, old).await?;
        self.pass_time(BRIEF_SECONDS_MAX).await?;
        let mut unmounted = std::mem::replace(&mut self.machines.all[machine].node, mounted);
        unmounted.try_stop().await?;
        unmounted.wipe().map_err(|error| error.to_string())?;
        self.machines.start_node(machine);
        Ok(())
    }

    async fn start_with_errors(&mut self) -> Result<(), String> {
        let before = self.wait_until_healed().await?;
        let rejoins_before: usize = self.machines.all.iter().map(Machine::rejoin_count).sum();
        let none = NodeFaults::default();
        let faults = [
            none,
            NodeFaults { syncs_fail: true, ..none },
            NodeFaults { reads_fail: true, ..none },
            NodeFaults { writes_fail: true, ..none },
            NodeFaults { store_fails: true, ..none },
        ];
        self.machines.all.iter_mut().for_each(|machine| machine.node.kill_9());
        for index in 0..self.machines.all.len() {
            let fault = faults[self.below(faults.len())];
            self.machines.all[index].node.set_faults(fault)?;
            self.machines.all[index].may_exit = fault != none;
            self.machines.start_node(index);
        }
        self.pass_time(BRIEF_SECONDS_MAX).await?;
        self.machines.all.iter().try_for_each(|machine| machine.node.set_faults(none))?;
        let after = self.wait_until_healed().await?;
        if self.machines.all.iter().map(Machine::rejoin_count).sum::<usize>() > rejoins_before {
            return Err("a node has taken an I/O error for corruption".to_owned());
        }
        match before.nodes.iter().find(|old| after.nodes.iter().all(|node| node.id != old.id)) {
            Some(old) => Err(format!("node {} has given up its ID, although its data was intact", old.id)),
            None => Ok(()),
        }
    }

    async fn fill_one_disk(&mut self, machine: usize) -> Result<(), String> {
        self.fill_disk(machine).await?;
        self.pass_time(OUTAGE_SECONDS_MAX).await?;
        self.machines.all[machine].node.set_faults(NodeFaults::default())
    }

    /// The rack's replicas are rebuilt in the other racks, and do not return automatically.
    async fn fill_rack(&mut self, machine: usize) -> Result<(), String> {
        let rack = self.in_rack(self.machines.all[machine].rack);
        for machine in &rack {
            self.fill_disk(*machine).await?;
            self.pass_seconds(OUTAGE_SECONDS_MAX).await?;
        }
        rack.into_iter().try_for_each(|machine| self.machines.all[machine].node.set_faults(NodeFaults::default()))
    }

    async fn fill_disk(&mut self, machine: usize) -> Result<(), String> {
        let faults = NodeFaults { full: true, no_space: self.random.chance(1, 2), ..NodeFaults::default() };
        let node = &self.machines.all[machine].node;
        node.set_faults(faults)?;
        // The harness leaves too much space for the small reserve of these nodes.
        if let Some(disk) = node.disk().filter(|_| !faults.no_space) {
            disk.set_capacity(Some(disk.bytes_used() + RESERVE_BYTES / 4));
        }
        self.check_degraded().await
    }

    async fn lose_rack(&mut self, machine: usize) -> Result<(), String> {
        let lost = self.in_rack(self.machines.all[machine].rack);
        lost.iter().for_each(|index| self.machines.all[*index].node.kill_9());
        self.check_degraded().await?;
        self.pass_time(OUTAGE_SECONDS_MAX).await?;
        lost.into_iter().for_each(|index| self.machines.start_node(index));
        Ok(())
    }

    fn in_rack(&self, rack: &str) -> Vec<usize> {
        (0..self.machines.all.len()).filter(|index| self.machines.all[*index].rack == rack).collect()
    }

    async fn change_address(&mut self, machine: usize) -> Result<(), String> {
        let node = &mut self.machines.all[machine].node;
        node.try_stop().await?;
        let ports = free_ports(2);
        node.client_port = ports[0];
        node.peer_port = ports[1];
        self.machines.start_node(machine);
        Ok(())
    }

    async fn resize(&mut self, machine: usize) -> Result<(), String> {
        let mut racks = RACKS.into_iter().map(|rack| self.in_rack(rack));
        let Some(largest) = racks.find(|machines| machines.len() > MACHINES_MIN / RACKS.len()) else {
            let added = self.machines.add(self.machines.all[machine].rack);
            self.machines.start_node(added);
            return Ok(());
        };
        let leaving = largest[machine % largest.len()];
        let id = self.id_of(leaving).await?;
        self.machines.client().await?.remove_node(id, Some(quorate::Departure::Serving)).await.map_err(failed)?;
        // It runs until it has been removed, and is not restarted.
        let _leaving = self.machines.all.remove(leaving);
        self.wait_until_healed().await.map(drop)
    }
}
