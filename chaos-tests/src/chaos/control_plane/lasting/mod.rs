//! While a majority of a partition's replicas is healthy and connected, it accepts writes. If a healthy node has room,
//! it returns to its full number of replicas. No operator acts until both have been checked.

mod fault;
mod holds;

use std::{collections::BTreeSet, fs, time::Duration};

use futures::future::try_join_all;
use quorate::{HealingRequest, NodeHealing, NodeId, PartitionInfo, ReplicaId, ReplicaRole};
use quorate_testing::simulation::is_simulated;
use tokio::time::{Instant, sleep};

pub use self::fault::LastingFault;
use super::operator::{Operator, TASKS_MAX, append_to_all, create_topic, failed};
use crate::{
    chaos::{
        cluster::{REPLICAS, connect},
        healed::writable,
        options::topic_names,
    },
    harness::eventually,
};

/// The value of `healing.rebuild_after` in a run with lasting faults.
pub(in crate::chaos) const REBUILD_AFTER: Duration = Duration::from_secs(10);
/// The timeout for each reaction of the cluster that needs no rebuild.
const REACTION_MAX: Duration = Duration::from_secs(45);
/// The timeout for each partition to acknowledge further writes during a rebuild.
const OUTAGE_MAX: Duration = Duration::from_secs(20);
/// Less than the time for which a node that has recovered gets no leadership.
const PROBATION: Duration = Duration::from_secs(20);

impl Operator<'_> {
    /// Returns the node that leads the metadata or the most partitions. `spared` nodes have already rejoined once.
    pub(super) async fn victim(&mut self, spared: &BTreeSet<u64>) -> Result<u64, String> {
        let info = self.client.cluster_info().await.map_err(failed)?;
        let partitions = self.partitions().await?;
        let leader = info.metadata_leader.filter(|_| self.random.chance(1, 2));
        let rank = |node: NodeId| {
            let has_replicas = partitions.iter().flat_map(|of| &of.replicas).any(|replica| replica.node == node);
            (has_replicas, leader == Some(node), partitions.iter().filter(|of| of.leader == Some(node)).count())
        };
        let busiest = self.members.difference(spared).copied().max_by_key(|number| rank(NodeId(*number)));
        self.bad_disk
            .filter(|node| self.members.contains(node))
            .or(busiest)
            .ok_or_else(|| "no node is left for the fault".to_owned())
    }

    /// Injects a fault, checks the cluster's response, and then ends the fault. Returns the victim's number afterward.
    pub(super) async fn outlast(
        &mut self,
        fault: LastingFault,
        mut victim: u64,
        producers: &[u32],
    ) -> Result<u64, String> {
        self.steps.push(format!("node {victim} of {}", self.members.len()));
        if fault.is_held() {
            return self.stay_held(fault, victim).await.map(|()| victim);
        }
        let old = victim;
        let replicas = self.replicas_on(victim).await?;
        let began = Instant::now();
        self.inject(fault, victim)?;
        let node = &self.cluster.nodes[victim as usize - 1];
        let resumed = tokio::select! {
            resumed = self.work_without(victim, producers, began) => resumed,
            () = fault::stutter(node), if fault == LastingFault::Stutter => Err("the stutter has ended".to_owned()),
        };
        if fault == LastingFault::Stutter {
            node.resume();
        }
        let is_rebuilt = fault.is_damage() || self.members.len() > REPLICAS && !fault.keeps_replicas();
        let checked = async {
            self.steps.push(format!("writes without it after {:.1} s", resumed?.as_secs_f64()));
            if fault.is_damage() {
                victim = self.rejoin(fault, victim).await?;
            }
            // After a later rejoin, the replicas are already moving to other nodes. A few may all go to others that are
            // as empty.
            let must_refill = victim != old && began.elapsed() < REBUILD_AFTER && replicas.len() >= self.members.len();
            if is_rebuilt {
                tokio::select! {
                    rebuilt = self.wait_for_full_strength(old) => rebuilt?,
                    outage = self.first_outage() => return Err(format!("during the rebuild: {outage}")),
                }
                self.steps.push(format!("full strength after {:.1} s", began.elapsed().as_secs_f64()));
                if must_refill && self.replicas_on(victim).await?.is_empty() {
                    return Err("the node was not refilled after it had rejoined".to_owned());
                }
                self.survive_another_failure(victim).await?;
            }
            Ok::<_, String>(())
        };
        let checked = checked.await;
        if fault == LastingFault::HungDisk {
            self.node(victim).hold_sync(false);
        }
        checked?;
        self.restore().await?;
        let works = async || match self.healing_of(victim).await {
            Ok(of) if of.fitness != "recovering" => Err(format!("{of:?}")),
            _ => Ok(()),
        };
        self.wait_until("the node works again without a restart", works).await?;
        match fault {
            // With real processes, an election may give it a partition.
            LastingFault::FullDisk if is_simulated() && !is_rebuilt => {
                sleep(PROBATION).await;
                self.leads_nothing(victim).await.map_err(|why| format!("leadership has returned too early: {why}"))?;
            }
            _ if is_rebuilt => self.clean_up(fault, victim, &replicas).await?,
            _ => {}
        }
        self.wait_until_idle().await.map(|()| victim)
    }

    /// Checks that the cluster names the victim, and works without it. Returns the time until all partitions had
    /// acknowledged writes under other leaders.
    async fn work_without(&self, victim: u64, producers: &[u32], began: Instant) -> Result<Duration, String> {
        let recorder = self.recorder.ok_or("the clients have stopped")?;
        eventually("the faulty node leads nothing", REACTION_MAX, async || self.leads_nothing(victim).await).await?;
        writable(recorder, None, REACTION_MAX).await?;
        let resumed = began.elapsed();
        let is_named = async || match self.healing_of(victim).await? {
            of if ["fit", "recovering"].contains(&of.fitness.as_str()) => Err(format!("{of:?}")),
            _ => Ok(()),
        };
        eventually("the status names the faulty node", REACTION_MAX, is_named).await?;
        try_join_all(producers.iter().map(|producer| writable(recorder, Some(*producer), REACTION_MAX))).await?;
        // A new client that tries the victim first.
        let addresses = [&victim]
            .into_iter()
            .chain(&self.members)
            .map(|number| self.cluster.nodes[*number as usize - 1].client_address());
        let client = connect(&self.cluster.with_login(&addresses.collect::<Vec<_>>().join(",")), REACTION_MAX).await?;
        append_to_all(&client, &create_topic(&client, REPLICAS as u32, REPLICAS as u32).await?).await?;
        Ok(resumed)
    }

    /// Starts a stopped node with damaged data, and returns its new ID.
    async fn rejoin(&mut self, fault: LastingFault, old: u64) -> Result<u64, String> {
        fault::damage(self.node(old), fault)?;
        self.node(old).start();
        let new = self.cluster.nodes.len() as u64 + 1;
        let has_joined = async || {
            let nodes = self.client.cluster_info().await.map_err(failed)?.nodes;
            if nodes.iter().any(|node| node.id.0 == new) {
                Ok(())
            } else {
                Err(format!("{:?}", self.healing_of(old).await))
            }
        };
        eventually("the damaged node has a new ID", REACTION_MAX, has_joined).await?;
        self.members.remove(&old);
        self.members.insert(self.cluster.renumber(old));
        Ok(new)
    }

    async fn wait_for_full_strength(&self, victim: u64) -> Result<(), String> {
        let look = async || {
            let topics = self.client.topics().await.map_err(failed)?;
            let of_full = topics.iter().filter(|topic| topic.config.replication_factor as usize == REPLICAS);
            let partitions: Vec<_> = of_full.flat_map(|topic| &topic.partitions).collect();
            if let Some(short) = partitions.iter().find(|partition| partition.replicas.len() < REPLICAS) {
                return Ok(Err(format!("a replica was removed before its replacement was ready: {short:?}")));
            }
            let mut replicas = partitions.iter().flat_map(|partition| &partition.replicas);
            let weak = replicas
                .find(|of| of.node.0 == victim || !matches!(of.role, ReplicaRole::Leader | ReplicaRole::Follower));
            weak.map_or(Ok(Ok(())), |weak| Err(format!("{weak:?}")))
        };
        eventually("all partitions have their full number of replicas", TASKS_MAX, look).await?.0
    }

    /// Returns only if a partition stops acknowledging writes.
    async fn first_outage(&self) -> String {
        let Some(recorder) = self.recorder else { return "the clients have stopped".to_owned() };
        loop {
            if let Err(outage) = writable(recorder, None, OUTAGE_MAX).await {
                return outage;
            }
        }
    }

    async fn survive_another_failure(&mut self, victim: u64) -> Result<(), String> {
        let other = self.members.iter().copied().find(|number| *number != victim).unwrap_or(victim);
        self.node(other).kill_9();
        let written = writable(self.recorder.ok_or("the clients have stopped")?, None, REACTION_MAX).await;
        self.node(other).start();
        written.map(drop).map_err(|why| format!("after node {other} has failed too: {why}"))
    }

    /// Waits until the rebuild has ended. Then deletes the files that the victim has set aside, which would block an
    /// erasure.
    async fn clean_up(
        &mut self,
        fault: LastingFault,
        victim: u64,
        replicas: &BTreeSet<ReplicaId>,
    ) -> Result<(), String> {
        let has_ended = async || {
            let nodes = self.client.healing(HealingRequest::Status).await.map_err(failed)?.nodes;
            let marked = nodes.iter().find(|of| of.node.0 == victim && of.action.is_some());
            marked.map_or(Ok(()), |of| Err(format!("{of:?}")))
        };
        self.wait_until("the rebuild has ended", has_ended).await?;
        self.wait_until_idle().await?;
        let node = self.node(victim);
        for directory in replicas.iter().map(|replica| node.data_dir.join(format!("replicas/replica-{replica}"))) {
            let names = node.files().list(&directory).unwrap_or_default();
            if names.is_empty() && matches!(fault, LastingFault::FailedDisk | LastingFault::FailedStore) {
                return Err(format!("the files of a failed disk were deleted: {}", directory.display()));
            }
            match node.disk() {
                Some(disk) => names.iter().for_each(|name| disk.lose(&directory.join(name))),
                None => drop(fs::remove_dir_all(&directory)),
            }
        }
        if let Some(disk) = node.disk() {
            let journal = node.data_dir.join("journal");
            let names = node.files().list(&journal).unwrap_or_default();
            names.iter().filter(|name| name.starts_with("damaged-")).for_each(|name| disk.lose(&journal.join(name)));
        }
        let entries = ["store", "journal", "replicas"]
            .into_iter()
            .flat_map(|part| fs::read_dir(node.data_dir.join(part)))
            .flatten();
        for entry in entries.flatten().filter(|entry| entry.file_name().to_string_lossy().starts_with("damaged-")) {
            fs::remove_file(entry.path()).or_else(|_| fs::remove_dir_all(entry.path())).map_err(failed)?;
        }
        Ok(())
    }

    /// Returns the partitions of the topics that exist throughout the run.
    async fn partitions(&self) -> Result<Vec<PartitionInfo>, String> {
        let mut topics = self.client.topics().await.map_err(failed)?;
        topics.retain(|topic| topic_names().any(|name| topic.name.to_string() == name));
        Ok(topics.into_iter().flat_map(|topic| topic.partitions).collect())
    }

    async fn replicas_on(&self, node: u64) -> Result<BTreeSet<ReplicaId>, String> {
        let replicas = self.partitions().await?.into_iter().flat_map(|partition| partition.replicas);
        Ok(replicas.filter(|replica| replica.node.0 == node).map(|replica| replica.id).collect())
    }

    async fn leads_nothing(&self, node: u64) -> Result<(), String> {
        let led = self.partitions().await?.into_iter().find(|of| of.leader.is_none_or(|leader| leader.0 == node));
        led.map_or(Ok(()), |partition| Err(format!("{partition:?}")))
    }

    async fn healing_of(&self, node: u64) -> Result<NodeHealing, String> {
        let nodes = self.client.healing(HealingRequest::Status).await.map_err(failed)?.nodes;
        nodes.into_iter().find(|of| of.node.0 == node).ok_or_else(|| "it counts as fit".to_owned())
    }
}
