//! Injects the planned faults into a cluster.

use std::{
    collections::VecDeque,
    ops::{Deref, DerefMut},
    time::Duration,
};

use quorate_faulty_vfs::{self as disk, Filter, PowerCut};
use tokio::{
    sync::watch,
    time::{interval, sleep},
};

use super::faults::{Fault, Step, Target};
use crate::{
    Cluster, TestingError,
    member::Member,
    network::{CLIENTS, Link, Rule},
};

const RESET_INTERVAL: Duration = Duration::from_millis(250);

/// The cluster of a [`Simulation`](super::Simulation). It has all methods of [`Cluster`].
#[derive(Debug)]
pub struct SimulatedCluster {
    pub(super) cluster: Cluster,
    /// The faults that are still to come, and whether each is injected or only its time passes.
    pub(super) steps: VecDeque<(Step, bool)>,
    pub(super) has_had_faults: bool,
}

impl SimulatedCluster {
    /// Runs `work` while faults are injected, one at a time: power cuts, restarts, pauses, network partitions, lost
    /// responses, connection resets, slow links, slow disks and clock jumps. Each lasts up to 8 s.
    ///
    /// The faults end when `work` does, or after [`faults_for`](super::Simulation::faults_for). Returns the result of
    /// `work` once the nodes are up again. Put timeouts inside `work`: if this future is dropped, the current fault is
    /// never healed.
    ///
    /// # Errors
    /// [`TestingError::Start`] or [`TestingError::TimedOut`] if the cluster does not recover.
    pub async fn with_faults<T>(&mut self, work: impl Future<Output = T>) -> Result<T, TestingError> {
        let (working, has_ended) = watch::channel(());
        let work = async {
            let result = work.await;
            drop(working);
            Ok(result)
        };
        let (result, ()) = tokio::try_join!(biased; work, self.inject_until(has_ended))?;
        for member in &mut self.cluster.nodes {
            member.wait_until_started().await?;
        }
        self.cluster.wait_until_up_if_possible().await?;
        Ok(result)
    }

    async fn inject_until(&mut self, mut has_ended: watch::Receiver<()>) -> Result<(), TestingError> {
        while let Some((step, is_injected)) = self.steps.pop_front() {
            let gap = if is_injected { step.gap } else { step.gap + step.duration };
            tokio::select! {
                () = sleep(gap) => {}
                _ = has_ended.changed() => break,
            }
            if is_injected {
                eprintln!("{step}");
                self.has_had_faults = true;
                let end = async { drop(tokio::time::timeout(step.duration, has_ended.changed()).await) };
                self.inject(step, end).await?;
            }
        }
        Ok(())
    }

    /// Injects a fault, and heals it at `end`.
    async fn inject(&mut self, step: Step, end: impl Future<Output = ()>) -> Result<(), TestingError> {
        let links = self.cluster.links.clone();
        let count = self.cluster.nodes.len() as u64;
        let (Fault::PowerCut(target, _)
        | Fault::Stop(target)
        | Fault::Pause(target)
        | Fault::Isolate(target)
        | Fault::CutClients(target)
        | Fault::LoseResponses(target)
        | Fault::ResetClients(target)
        | Fault::Delay(target, _)
        | Fault::SlowDisk(target, _)
        | Fault::ClockJump(target, _)) = step.fault;
        let mut members = self.running(target);
        let outgoing = |member: &&mut Member| {
            let from = member.node.number;
            (CLIENTS..=count).filter(move |to| *to != from).map(move |to| Link { from, to })
        };
        let (responses, to_peers): (Vec<_>, Vec<_>) =
            members.iter().flat_map(outgoing).partition(|link| link.to == CLIENTS);
        let both =
            |links: &[Link], rule| links.iter().flat_map(|link| [(*link, rule), (link.reversed(), rule)]).collect();
        let rules = match step.fault {
            Fault::Isolate(_) => both(&to_peers, Rule::Drop),
            Fault::CutClients(_) => both(&responses, Rule::Drop),
            Fault::LoseResponses(_) => responses.iter().map(|link| (*link, Rule::Drop)).collect(),
            Fault::Delay(_, delay) => both(&[&responses[..], &to_peers].concat(), Rule::Delay(delay)),
            _ => Vec::new(),
        };
        links.install(step.number, rules);
        members.iter_mut().try_for_each(|member| member.check_exit())?;
        for Member { node, .. } in members.iter_mut().map(|member| &mut **member) {
            match step.fault {
                Fault::PowerCut(_, seed) => node.kill(PowerCut::Any(seed ^ node.number)),
                Fault::Stop(_) => node.begin_stop(),
                Fault::Pause(_) => node.process().into_iter().for_each(super::Process::pause),
                Fault::SlowDisk(_, max) => {
                    _ = node.disk.inject(Filter::syncs(), disk::Fault::Slow { min: max / 2, max })
                }
                Fault::ClockJump(_, ms) => node.clock.add_ms(ms),
                _ => {}
            }
        }
        let reset = async {
            let mut ticks = interval(RESET_INTERVAL);
            loop {
                ticks.tick().await;
                links.reset(&responses);
            }
        };
        tokio::select! {
            () = end => {}
            () = reset, if matches!(step.fault, Fault::ResetClients(_)) => {}
        }
        links.heal(step.number);
        for member in members {
            match step.fault {
                Fault::PowerCut(..) => member.launch()?,
                Fault::Stop(_) => {
                    member.stop().await?;
                    member.launch()?;
                }
                Fault::Pause(_) => member.node.process().into_iter().for_each(super::Process::resume),
                Fault::SlowDisk(..) => member.node.disk.heal_all(),
                Fault::ClockJump(_, ms) => member.node.clock.add_ms(-ms),
                _ => {}
            }
        }
        Ok(())
    }

    /// Nodes that the test has stopped are left alone.
    fn running(&mut self, target: Target) -> Vec<&mut Member> {
        self.cluster.nodes.iter_mut().filter(|member| target.includes(member.number) && member.is_running()).collect()
    }
}

impl Deref for SimulatedCluster {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for SimulatedCluster {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}
