//! What must hold after each event: the cluster has healed, tolerates as many failures as before, says so, has all
//! records, and keeps nothing of the past.

use std::{path::PathBuf, time::Instant};

use quorate::{Client, ClusterInfo, HealingRequest, NodeId, NodeState};

use super::{Lifetime, failed, machines::Machine};
use crate::harness::replicas_agree;

const METADATA_VOTERS: usize = 5;
/// The files of a node besides its logs, and those of each log. Each truncation adds a segment.
const FILES_PER_NODE_MAX: usize = 16;
const FILES_PER_LOG_MAX: usize = 24;

/// Returns the reasons for which `quorate cluster health` would fail.
async fn problems(client: &Client) -> Result<Vec<String>, String> {
    let mut problems =
        Vec::from_iter(client.cluster_info().await.map_err(failed)?.problems().iter().map(ToString::to_string));
    let conditions = client.conditions().await.map_err(failed)?;
    problems.extend(conditions.into_iter().filter(|condition| condition.unhealthy).map(|condition| condition.message));
    Ok(problems)
}

fn require(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise()) }
}

impl Lifetime {
    pub(super) async fn check(&mut self) -> Result<(), String> {
        self.wait_until_healed().await?;
        self.machines.all.iter_mut().for_each(|machine| machine.may_exit = false);
        self.wait_for_progress(false).await?;
        // A rebalance is the documented remedy, so the operator runs one only if health asks for it.
        if self
            .wait("health tells the truth about racks", async |_, client| exposed_to_rack(client).await)
            .await?
            .is_some()
        {
            self.machines.client().await?.rebalance().await.map_err(failed)?;
            self.wait_until_healed().await?;
            let is_tolerant = async |_: &Self, client: &Client| exposed_to_rack(client).await?.map_or(Ok(()), Err);
            self.wait("the rebalance restores the tolerance of a rack", is_tolerant).await?;
        }
        self.wait("health names the topics with few replicas", async |_, client| {
            let conditions = client.conditions().await.map_err(failed)?;
            require(conditions.iter().any(|of| of.kind == "few_replicas"), || format!("{conditions:?}"))
        })
        .await?;
        self.workload.check_records(&self.machines.client().await?).await?;
        self.wait("no machine keeps outdated files or rows", async |this, client| {
            let info = client.cluster_info().await.map_err(failed)?;
            this.machines.all.iter().try_for_each(|machine| check_files(machine, &info))?;
            this.machines.all.iter().try_for_each(|machine| check_rows(machine, &info, this.initial_rows))
        })
        .await
    }

    /// Checks that health reports a fault, and that the topics which tolerate it accept records.
    pub(super) async fn check_degraded(&mut self) -> Result<(), String> {
        self.wait("health reports the fault", async |_, client| {
            require(!problems(client).await?.is_empty(), || "the cluster counts as healthy".to_owned())
        })
        .await?;
        self.wait_for_progress(true).await
    }

    pub(super) async fn wait_for_progress(&mut self, is_degraded: bool) -> Result<(), String> {
        let since = Instant::now();
        self.wait("the topics accept records", async |this, _| this.workload.has_progress(since, is_degraded)).await
    }

    /// Waits until the cluster is healthy and idle, with one node for each machine, and all its voters and replicas.
    pub(super) async fn wait_until_healed(&mut self) -> Result<ClusterInfo, String> {
        self.wait("the cluster heals", async |this, client| {
            let info = client.cluster_info().await.map_err(failed)?;
            this.machines.all.iter().try_for_each(|machine| machine.id(&info).map(drop))?;
            let are_up = info.nodes.iter().all(|node| node.state == NodeState::Up);
            let states = || Vec::from_iter(info.nodes.iter().map(|node| (node.id.0, node.state)));
            require(are_up && info.nodes.len() == this.machines.all.len(), || format!("the nodes are {:?}", states()))?;
            let voters = voters(&info);
            require(voters.len() == METADATA_VOTERS, || format!("the metadata voters are {voters:?}"))?;
            let tasks = client.tasks().await.map_err(failed)?;
            require(tasks.moves.is_empty() && tasks.leaving.is_empty() && !tasks.evening, || format!("{tasks:?}"))?;
            let healing = client.healing(HealingRequest::Status).await.map_err(failed)?;
            require(healing.nodes.iter().all(|node| node.action.is_none()), || format!("{healing:?}"))?;
            let problems = problems(client).await?;
            require(problems.is_empty(), || problems.join("; "))?;
            for topic in client.topics().await.map_err(failed)? {
                let wanted = topic.config.replication_factor as usize;
                let topic = replicas_agree(client, &topic.name).await?;
                require(topic.partitions.iter().all(|of| of.replicas.len() == wanted), || format!("{topic:?}"))?;
            }
            Ok(info)
        })
        .await
    }
}

fn voters(info: &ClusterInfo) -> Vec<NodeId> {
    info.nodes.iter().filter(|node| node.metadata_voter).map(|node| node.id).collect()
}

/// Describes a group of three or more replicas that the loss of one rack would stop. Fails unless health agrees.
async fn exposed_to_rack(client: &Client) -> Result<Option<String>, String> {
    let info = client.cluster_info().await.map_err(failed)?;
    let mut groups = vec![("the metadata".to_owned(), voters(&info))];
    for topic in client.topics().await.map_err(failed)? {
        for partition in topic.partitions.iter().filter(|partition| partition.replicas.len() >= 3) {
            let nodes = partition.replicas.iter().map(|replica| replica.node).collect();
            groups.push((format!("partition {} of {}", partition.index, topic.name), nodes));
        }
    }
    let exposed = groups.into_iter().find_map(|(name, members)| {
        let racks = Vec::from_iter(info.nodes.iter().filter(|node| members.contains(&node.id)).map(|node| &node.rack));
        let is_essential = |rack| 2 * racks.iter().filter(|other| *other == rack).count() >= racks.len();
        racks.iter().any(is_essential).then(|| format!("{name} is in the racks {racks:?}"))
    });
    let is_reported = client.conditions().await.map_err(failed)?.iter().any(|of| of.kind == "rack_tolerance");
    require(is_reported == exposed.is_some(), || {
        format!("rack_tolerance is {is_reported}, but exposed is {exposed:?}")
    })?;
    Ok(exposed)
}

/// Checks that a machine has a log for each of its replicas and for the metadata, and few other files.
fn check_files(machine: &Machine, info: &ClusterInfo) -> Result<(), String> {
    let id = machine.id(info)?;
    let log_count =
        1 + info.nodes.iter().filter(|node| node.id == id).map(|node| node.replica_count as usize).sum::<usize>();
    let unused = machine.unused_logs();
    let is_current = |path: &PathBuf| !unused.iter().any(|log| path.starts_with(log));
    let mut directories = machine.node.replica_directories();
    directories.retain(is_current);
    require(directories.len() == log_count, || format!("{} has {directories:?} for {log_count} logs", machine.name))?;
    let mut files = machine.node.disk().map(quorate_faulty_vfs::Disk::paths).unwrap_or_default();
    files.retain(is_current);
    let files_max = FILES_PER_NODE_MAX + FILES_PER_LOG_MAX * log_count;
    require(files.len() <= files_max, || format!("{} has {} files for {log_count} logs", machine.name, files.len()))
}

/// Checks the size of a key-value store. Its share of the replicas varies, and the metadata keeps the ID of each
/// removed node.
fn check_rows(machine: &Machine, info: &ClusterInfo, initial_rows: Option<usize>) -> Result<(), String> {
    let Some((rows, initial)) = machine.node.store_rows().zip(initial_rows) else { return Ok(()) };
    let last_id = info.nodes.iter().map(|node| node.id.0 as usize).max().unwrap_or(0);
    require(rows <= 2 * initial + last_id, || {
        format!("the store of {} has grown from {initial} to {rows} rows", machine.name)
    })
}
