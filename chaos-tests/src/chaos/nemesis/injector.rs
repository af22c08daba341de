//! Injects and heals the faults of a plan.
//!
//! Faults may overlap. A process belongs to the fault that hit it last: a kill takes over a paused process. Healing a
//! fault does not affect processes that another fault has taken over.

mod damage;
mod deletion;
mod membership;
mod mid_commit;
mod recycling;
mod schedule;
mod vote_loss;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use quorate::{Client, PartitionId, ReplicaId, ReplicaRole};
use tokio::time::sleep;

use super::{Action, Commits, Entry, NemesisKind, Observer, Role, State, Step, aim};
use crate::{
    chaos::{
        cluster::{ChaosCluster, connect},
        defects::Defects,
    },
    harness::{Node, NodeKind},
    history::Recorder,
    node_faults::NodeFaults,
    proxy::CLIENTS,
};
pub(in crate::chaos) use deletion::trim;
use membership::Owed;

/// Roles that were seen longer ago may have changed.
const ROLES_AGE_MAX: Duration = Duration::from_secs(2);
/// The longest time for which syncs are held before a power cut.
const SYNC_HELD_MS_MAX: u64 = 200;
/// With this many doubted replicas on a node, no more are damaged. If more than three, and a tenth of its replicas, are
/// in doubt, the cluster replaces none of them.
const DOUBTED_MAX: usize = 2;
/// The time between two checks whether a node is there or has done what it was asked.
const PAUSE: Duration = Duration::from_millis(200);
/// Timeout for a node to stop after SIGTERM.
const STOP_MAX: Duration = Duration::from_secs(15);
/// The longest time for which a process is paused before it is killed.
const PAUSE_BEFORE_KILL_MAX: Duration = Duration::from_secs(2);
/// The time limit of one request to the cluster.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(3);

/// A summary of the injected faults.
#[derive(Debug)]
pub(in crate::chaos) struct Injected {
    pub(in crate::chaos) journal: Vec<Entry>,
    /// Nodes and replicas whose files were altered.
    pub(in crate::chaos) damaged: BTreeSet<(u64, ReplicaId)>,
    /// Nodes whose reads, writes or syncs have failed.
    pub(in crate::chaos) failed: BTreeSet<u64>,
    /// The reasons why the faults ended early.
    pub(in crate::chaos) undone: Vec<String>,
}

/// The way in which a fault holds a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Held {
    Killed,
    Paused,
}

/// Injects faults into a cluster.
#[derive(Debug)]
pub(in crate::chaos) struct Injector<'a> {
    cluster: &'a mut ChaosCluster,
    observer: &'a Observer,
    recorder: &'a Recorder,
    defects: &'a Defects,
    /// The fault that holds a node's process, and how, by node.
    held: BTreeMap<u64, (u64, Held)>,
    in_force: BTreeMap<u64, Action>,
    /// The faults in force, by the time at which they are to be healed and their numbers.
    due: BTreeMap<(Instant, u64), Step>,
    /// The time of the last connection reset.
    reset_at: Instant,
    /// The failures of disks and clocks, by fault.
    node_faults: BTreeMap<u64, (Vec<u64>, NodeFaults)>,
    admin: Client,
    commits: Commits,
    /// The members of the cluster.
    members: BTreeSet<u64>,
    /// Members that are being removed. Their processes exit automatically.
    leaving: BTreeSet<u64>,
    /// The member with the bad disk.
    bad_disk: u64,
    /// Nodes and replicas whose files were altered.
    damaged: BTreeSet<(u64, ReplicaId)>,
    /// Nodes whose reads, writes or syncs have failed.
    failed: BTreeSet<u64>,
    /// The replica whose files were altered, by node and partition.
    altered: BTreeMap<(u64, PartitionId), ReplicaId>,
    /// The node that has joined, by fault.
    grown: BTreeMap<u64, u64>,
    /// Requests that the cluster has yet to complete.
    owed: Vec<Owed>,
    /// Records written so that segments are sealed.
    written: u64,
    journal: Vec<Entry>,
    undone: Vec<String>,
}

impl<'a> Injector<'a> {
    pub(in crate::chaos) async fn new(
        cluster: &'a mut ChaosCluster,
        observer: &'a Observer,
        recorder: &'a Recorder,
        defects: &'a Defects,
    ) -> Result<Self, String> {
        let members = cluster.running();
        Ok(Self {
            admin: connect(&cluster.servers(), ADMIN_TIMEOUT).await?,
            commits: Commits::default(),
            bad_disk: members.last().copied().unwrap_or_default(),
            members,
            leaving: BTreeSet::new(),
            cluster,
            observer,
            recorder,
            defects,
            held: BTreeMap::new(),
            in_force: BTreeMap::new(),
            due: BTreeMap::new(),
            reset_at: Instant::now(),
            node_faults: BTreeMap::new(),
            damaged: BTreeSet::new(),
            failed: BTreeSet::new(),
            altered: BTreeMap::new(),
            grown: BTreeMap::new(),
            owed: Vec::new(),
            written: 0,
            journal: Vec::new(),
            undone: Vec::new(),
        })
    }

    /// Installs a fault and schedules its end.
    async fn install(&mut self, step: &Step) {
        let (roles, age) = self.observer.roles(&self.members, self.bad_disk);
        // Taken before the installation, which may do most of its harm before it is complete.
        let began_ns = self.recorder.now_ns();
        let installed = match aim(step, &roles) {
            Ok(_) if step.role == Role::BadDisk && !self.members.contains(&self.bad_disk) => {
                Err(format!("node {}, which has the bad disk, is being replaced", self.bad_disk))
            }
            Ok(action) => self.act(step, action).await,
            Err(why) => Err(why),
        };
        match installed {
            Ok(action) => {
                let certain = age <= ROLES_AGE_MAX || step.role.is_fixed();
                let state = if certain { State::Installed } else { State::Indeterminate };
                self.log_at(began_ns, step, state, format!("{action}; roles observed {} ms ago", age.as_millis()));
                self.in_force.insert(step.fault, action);
                self.due.insert((Instant::now() + step.lasts, step.fault), *step);
            }
            Err(why) => self.log(step, State::Skipped, why),
        }
    }

    /// Carries out an action on the nodes that other faults leave free. Returns what was done.
    async fn act(&mut self, step: &Step, action: Action) -> Result<Action, String> {
        let fault = step.fault;
        Ok(match action.clone() {
            Action::Kill(nodes) => {
                if step.kind == NemesisKind::PowerCut {
                    self.await_recycling(&nodes).await;
                }
                Action::Kill(self.kill(step, &nodes).await?)
            }
            Action::Pause(nodes) => Action::Pause(self.pause(fault, &nodes)?),
            Action::PauseKill(nodes) => {
                let hit = self.take(fault, Held::Killed, &nodes, |held| held.is_none())?;
                hit.iter().for_each(|number| self.node(*number).pause());
                self.meanwhile(sleep((step.lasts / 2).min(PAUSE_BEFORE_KILL_MAX))).await;
                hit.iter().for_each(|number| self.node(*number).kill_9());
                Action::PauseKill(hit)
            }
            Action::Stop(nodes) => {
                let hit = self.take(fault, Held::Killed, &nodes, |held| held.is_none())?;
                for number in &hit {
                    self.stop(*number).await;
                }
                Action::Stop(hit)
            }
            Action::Rolling(nodes) => self.roll(fault, &nodes).await?,
            Action::Links(links) => {
                self.has_effect(links.iter().map(|(link, _)| vec![link.from, link.to]))?;
                self.cluster.break_links(fault, links.clone())?;
                Action::Links(links)
            }
            Action::Reset(links) => {
                self.has_effect(links.iter().map(|link| vec![link.from, link.to]))?;
                self.cluster.reset(&links)?;
                Action::Reset(links)
            }
            Action::Faults(nodes, faults) => {
                self.has_effect(nodes.iter().map(|node| vec![*node]))?;
                if faults.disk_fails() {
                    self.failed.extend(&nodes);
                }
                self.node_faults.insert(fault, (nodes.clone(), faults));
                self.apply_node_faults(&nodes);
                if faults.reads_fail {
                    // The node serves reads from memory. It reads its logs when it starts.
                    self.restart(&nodes);
                }
                Action::Faults(nodes, faults)
            }
            Action::Damage(node) => {
                if self.owed.iter().any(|owed| matches!(owed, Owed::GiveUp(_))) {
                    return Err("the replicas of a lost disk have not been rebuilt yet".to_owned());
                }
                let mut replicas = self.replicas_on(node).await?;
                // With more replicas in doubt at once, the cluster doubts the whole disk and replaces none of them.
                // Damaged replicas count, too, before the node has noticed.
                let altered = |partition| self.altered.get(&(node, partition));
                let bad = replicas.iter().filter(|(partition, replica, role)| {
                    *role == ReplicaRole::Failed || altered(*partition) == Some(replica)
                });
                let bad = bad.count();
                if bad >= DOUBTED_MAX {
                    return Err(format!("{bad} damaged replicas of node {node} have not been replaced yet"));
                }
                // The cluster replaces a partition's replica on the same node only once an hour.
                replicas.retain(|(partition, ..)| !self.altered.contains_key(&(node, *partition)));
                self.take(fault, Held::Killed, &[node], |held| held.is_none())?;
                self.node(node).kill_9();
                let count = replicas.len().max(1);
                replicas.rotate_left(step.choice as usize % count);
                let target = &*self.node(node);
                let altered = replicas.iter().find_map(|(partition, replica, _)| {
                    damage::alter(target, *replica, step.choice)
                        .inspect_err(|why| tracing::debug!(why, "not damaged"))
                        .map(|cut_off| (*partition, *replica, cut_off))
                        .ok()
                });
                let Some((partition, replica, cut_off)) = altered else {
                    self.release(fault);
                    return Err("no log is long enough".to_owned());
                };
                if cut_off {
                    let what = format!("damage to the log of replica {} on node {node}", replica.0);
                    self.defects.add(format!("{what} is mistaken for a torn write: durable data is truncated"));
                }
                self.altered.insert((node, partition), replica);
                self.damaged.insert((node, replica));
                Action::Damage(node)
            }
            Action::Drain(node) => self.drain(node).await?,
            Action::Grow => {
                let number = self.grow().await?;
                self.grown.insert(fault, number);
                Action::Grow
            }
            Action::Replace(node) => self.lose(node)?,
            Action::Wipe(node) => self.wipe(node).await?,
            Action::Trim(choice) => {
                self.trim(choice).await?;
                action
            }
            Action::Snapshot(node, cut) => {
                self.cluster.break_links(fault, cut)?;
                if let Err(why) = self.outrun(node).await {
                    self.heal_links(fault);
                    return Err(why);
                }
                action
            }
            Action::MidCommit(_) => Action::MidCommit(Some(self.interrupt_commit(step).await?)),
            Action::VoteLoss { leader, voter, elected } => {
                self.lose_vote(fault, leader, voter, &elected).await?;
                action
            }
        })
    }

    fn node(&mut self, number: u64) -> &mut Node {
        &mut self.cluster.nodes[number as usize - 1]
    }

    async fn stop(&mut self, number: u64) {
        self.node(number).begin_to_stop();
        let deadline = Instant::now() + STOP_MAX;
        let stopped = loop {
            match self.node(number).has_stopped() {
                Some(stopped) => break stopped,
                None if Instant::now() >= deadline => break Err(format!("it is still running after {STOP_MAX:?}")),
                None => self.meanwhile(sleep(PAUSE)).await,
            }
        };
        self.node(number).kill_9();
        if let Err(why) = stopped {
            self.defects.add(format!("node {number} did not stop cleanly: {why}"));
        }
    }

    /// Restarts nodes one after the other, each once the previous one answers again.
    async fn roll(&mut self, fault: u64, nodes: &[u64]) -> Result<Action, String> {
        let mut rolled = Vec::new();
        for number in nodes {
            let Ok(_) = self.take(fault, Held::Killed, &[*number], |held| held.is_none()) else { continue };
            self.stop(*number).await;
            self.release(fault);
            rolled.push(*number);
            // Wait for this node, or two would be down at once.
            if !self.back(*number).await {
                break;
            }
        }
        if rolled.is_empty() {
            Err("all nodes are affected by other faults".to_owned())
        } else {
            Ok(Action::Rolling(rolled))
        }
    }

    /// Applies the current failures of disks and clocks to these nodes.
    fn apply_node_faults(&mut self, nodes: &[u64]) {
        for number in nodes.iter().filter(|number| self.members.contains(number)) {
            let of_node = self.node_faults.values().filter(|(nodes, _)| nodes.contains(number));
            let faults = of_node.map(|(_, faults)| *faults).fold(NodeFaults::default(), NodeFaults::and);
            self.undone.extend(self.cluster.nodes[*number as usize - 1].set_faults(faults).err());
        }
    }

    /// Kills the nodes at the same time, so that none can continue without the others. If a kill is a power cut, syncs
    /// are held for a moment before, like on a slow disk: records acknowledged in that time must not depend on them.
    async fn kill(&mut self, step: &Step, nodes: &[u64]) -> Result<Vec<u64>, String> {
        let hit = self.take(step.fault, Held::Killed, nodes, |held| held != Some(Held::Killed))?;
        let at: Vec<usize> = hit.iter().map(|number| *number as usize - 1).collect();
        let power_loss = |node: &Node| node.kind != NodeKind::Shipped;
        let forgetful = at.iter().map(|at| &self.cluster.nodes[*at]).filter(|node| power_loss(node));
        if forgetful.inspect(|node| node.hold_sync(true)).count() > 0 {
            self.meanwhile(sleep(Duration::from_millis(step.choice % SYNC_HELD_MS_MAX))).await;
        }
        let nodes = &mut self.cluster.nodes;
        at.iter().for_each(|at| nodes[*at].begin_to_kill());
        at.iter().for_each(|at| nodes[*at].kill_9());
        at.iter().map(|at| &nodes[*at]).filter(|node| power_loss(node)).for_each(|node| node.hold_sync(false));
        Ok(hit)
    }

    fn pause(&mut self, fault: u64, nodes: &[u64]) -> Result<Vec<u64>, String> {
        let hit = self.take(fault, Held::Paused, nodes, |held| held.is_none())?;
        hit.iter().for_each(|number| self.cluster.nodes[*number as usize - 1].pause());
        Ok(hit)
    }

    /// Fails unless all members of some group run and no other fault holds them. Otherwise the fault would do nothing.
    fn has_effect(&self, mut groups: impl Iterator<Item = Vec<u64>>) -> Result<(), String> {
        let at_work = |number: &u64| *number == CLIENTS || (self.runs(*number) && !self.held.contains_key(number));
        let is_any = groups.any(|group| group.iter().all(at_work));
        if is_any { Ok(()) } else { Err("its targets are affected by other faults".to_owned()) }
    }

    fn runs(&self, number: u64) -> bool {
        self.members.contains(&number) && self.cluster.nodes[number as usize - 1].is_running()
    }

    /// Assigns processes to the fault: those of `nodes` that run and for which `may` returns true.
    fn take(
        &mut self,
        fault: u64,
        how: Held,
        nodes: &[u64],
        may: impl Fn(Option<Held>) -> bool,
    ) -> Result<Vec<u64>, String> {
        let held = |number: &u64| self.held.get(number).map(|(_, held)| *held);
        let hit: Vec<u64> = nodes.iter().copied().filter(|number| may(held(number)) && self.runs(*number)).collect();
        if hit.is_empty() {
            return Err(format!("{nodes:?} are affected by another fault"));
        }
        self.held.extend(hit.iter().map(|number| (*number, (fault, how))));
        Ok(hit)
    }

    fn heal(&mut self, step: &Step) {
        let Some(action) = self.in_force.remove(&step.fault) else { return };
        match &action {
            Action::Links(_) | Action::VoteLoss { .. } | Action::Snapshot(..) => self.heal_links(step.fault),
            Action::Faults(nodes, faults) => {
                self.node_faults.remove(&step.fault);
                self.apply_node_faults(nodes);
                // After a failed write or sync a replica accepts no more entries until its node is restarted, as an
                // operator would do it.
                if faults.disk_fails() {
                    self.restart(nodes);
                }
            }
            Action::Drain(node) => self.owed.push(Owed::Undrain(*node)),
            Action::Grow => self.owed.extend(self.grown.remove(&step.fault).map(Owed::Remove)),
            _ => {}
        }
        self.release(step.fault);
        self.log(step, State::Healed, action.to_string());
    }

    fn heal_links(&mut self, fault: u64) {
        if let Err(why) = self.cluster.heal(fault) {
            self.defects.add(format!("links cannot be healed: {why}"));
        }
    }

    /// Kills processes and starts them again, except those that another fault has killed and will start.
    fn restart(&mut self, nodes: &[u64]) {
        for number in nodes.iter().filter(|number| self.members.contains(number)) {
            if self.held.get(number).is_none_or(|(_, held)| *held == Held::Paused) {
                self.held.remove(number);
                let node = &mut self.cluster.nodes[*number as usize - 1];
                node.kill_9();
                node.start();
            }
        }
    }

    /// Resumes or starts the processes that the fault holds.
    fn release(&mut self, fault: u64) {
        let ours: Vec<(u64, Held)> =
            self.held.iter().filter(|(_, (by, _))| *by == fault).map(|(node, (_, held))| (*node, *held)).collect();
        for (number, held) in ours {
            self.held.remove(&number);
            match held {
                Held::Killed if self.members.contains(&number) => self.node(number).start(),
                Held::Killed => {}
                Held::Paused => self.node(number).resume(),
            }
        }
    }

    /// Reports processes that ended although no fault killed them, and starts them again. Two kinds may end: nodes with
    /// a failing disk, which are started once the disk works again, and nodes that leave the cluster.
    fn find_crashes(&mut self) {
        for number in self.members.clone() {
            let failing = |(nodes, faults): &(Vec<u64>, NodeFaults)| nodes.contains(&number) && faults.disk_fails();
            let failing = self.node_faults.values().any(failing);
            let may_end = failing || self.leaving.contains(&number);
            let node = self.node(number);
            let Some(status) = node.unexpected_exit() else { continue };
            let last_line = node.log_tail().lines().last().unwrap_or_default().to_owned();
            node.kill_9();
            if may_end && status.code().is_some() {
                tracing::info!(number, last_line, "a node exited that has a failing disk or is leaving the cluster");
                continue;
            }
            node.start();
            self.held.remove(&number);
            self.defects.add(format!("node {number} exited unexpectedly with {status}: {last_line}"));
        }
    }

    fn log(&mut self, step: &Step, state: State, detail: String) {
        self.log_at(self.recorder.now_ns(), step, state, detail);
    }

    fn log_at(&mut self, at_ns: u64, step: &Step, state: State, detail: String) {
        let Step { fault, kind, role, .. } = *step;
        tracing::info!(fault, %kind, ?role, ?state, detail);
        self.journal.push(Entry { at_ns, fault, kind, role, state, detail });
    }
}
