//! The points of a run at which the operator acts.

use std::collections::BTreeSet;

use quorate::ReplicaId;
use quorate_faulty_vfs::SplitMix64;

use super::{Procedure, operator::Operator};
use crate::{
    chaos::{RunOptions, cluster::ChaosCluster, defects::Defects},
    history::Recorder,
};

/// The control plane checks of one run. They end with its first defect. A real run has only its lasting faults.
#[derive(Debug)]
pub(in crate::chaos) struct ControlPlane<'a> {
    pub(in crate::chaos) options: &'a RunOptions,
    pub(in crate::chaos) defects: &'a Defects,
    /// A summary of each procedure that was followed.
    pub(in crate::chaos) followed: &'a mut Vec<String>,
}

impl ControlPlane<'_> {
    /// Follows the procedure that needs a cluster without topics.
    pub(in crate::chaos) async fn before_topics(&mut self, cluster: &mut ChaosCluster) -> Result<(), String> {
        if self.is_on() && self.options.procedures().contains(&Procedure::EarlyReplacement) {
            self.follow(&mut Operator::new(cluster, self.defects).await?, Procedure::EarlyReplacement).await;
        }
        Ok(())
    }

    /// Checks that the healed cluster ends its tasks, and follows the other procedures while the clients keep running.
    /// `damaged` lists the nodes and replicas whose files were altered.
    pub(in crate::chaos) async fn after_faults(
        &mut self,
        cluster: &mut ChaosCluster,
        recorder: &Recorder,
        damaged: &BTreeSet<(u64, ReplicaId)>,
    ) -> Result<(), String> {
        if !self.is_on() {
            return Ok(());
        }
        let mut operator = Operator::new(cluster, self.defects).await?;
        operator.recorder = Some(recorder);
        operator.bad_disk = damaged.iter().map(|(node, _)| *node).find(|node| operator.members.contains(node));
        self.report(operator.wait_until_idle().await);
        for procedure in self.options.procedures().iter().filter(|procedure| **procedure != Procedure::EarlyReplacement)
        {
            if self.is_on() {
                self.follow(&mut operator, *procedure).await;
            }
        }
        Ok(())
    }

    /// Lets the cluster outlast each lasting fault of the run. `producers` are those that must each resume. Returns the
    /// victims.
    pub(in crate::chaos) async fn lasting_faults(
        &mut self,
        cluster: &mut ChaosCluster,
        recorder: &Recorder,
        producers: &[u32],
        damaged: &BTreeSet<(u64, ReplicaId)>,
    ) -> Result<BTreeSet<u64>, String> {
        let mut victims = BTreeSet::new();
        let mut rejoined = BTreeSet::new();
        for fault in self.options.lasting.iter().take_while(|_| self.defects.is_empty()) {
            let mut operator = Operator::new(cluster, self.defects).await?;
            operator.recorder = Some(recorder);
            operator.random = SplitMix64::stream(!self.options.seed, *fault as u64);
            operator.bad_disk = damaged.iter().map(|(node, _)| *node).find(|node| operator.members.contains(node));
            self.report(operator.wait_until_idle().await);
            let victim = operator.victim(&rejoined).await?;
            operator.client = operator
                .client_of(operator.members.iter().copied().rfind(|other| *other != victim).unwrap_or(victim))
                .await?;
            match operator.outlast(*fault, victim, producers).await {
                Ok(number) => rejoined.extend((number != victim).then_some(number)),
                Err(why) => {
                    self.defects.add(format!("with the lasting fault {} on node {victim}: {why}", fault.name()));
                    self.report(operator.restore().await);
                }
            }
            victims.insert(victim);
            self.followed.push(format!("lasting {}: {}", fault.name(), operator.steps.join(", ")));
        }
        Ok(&victims | &rejoined)
    }

    /// Checks the balance of replicas and leaders, once the clients have stopped, unless the run has no procedures.
    pub(in crate::chaos) async fn after_clients(&self, cluster: &mut ChaosCluster) -> Result<(), String> {
        if self.is_on() && !self.options.procedures().is_empty() {
            self.report(Operator::new(cluster, self.defects).await?.balance().await);
        }
        Ok(())
    }

    fn is_on(&self) -> bool {
        self.options.simulated.is_some() && self.defects.is_empty()
    }

    async fn follow(&mut self, operator: &mut Operator<'_>, procedure: Procedure) {
        operator.random = procedure.random(self.options.seed);
        self.report(match procedure {
            Procedure::EarlyReplacement => operator.replace_in_empty_cluster().await,
            Procedure::Placement => operator.create_topic_after_start().await,
            Procedure::Tasks => operator.list_tasks_after_start().await,
            Procedure::Join => operator.join_as_rebalance_ends().await,
            Procedure::CaughtUp => operator.stop_once_caught_up().await,
            Procedure::Recovery => operator.recover_topic().await,
        });
        self.report(operator.restore().await);
        self.followed.push(format!("{}: {}", procedure.name(), std::mem::take(&mut operator.steps).join(", ")));
    }

    fn report(&self, checked: Result<(), String>) {
        if let Err(why) = checked {
            self.defects.add(why);
        }
    }
}
