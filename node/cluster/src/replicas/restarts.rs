//! Starts partition replicas that could not start for lack of disk space or file descriptors, and restarts the metadata
//! replica if it stopped for the same reason.
//!
//! Partition replicas that stopped on a full disk are handled in `maintenance.rs`.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{GroupId, ReplicaId};
use quorate_log_engine::Shortage;
use quorate_raft::{PartitionReplica, ReplicaRecord, every};

use crate::{Member, open_files, registry::Slot};

/// The interval between attempts.
const INTERVAL: Duration = Duration::from_secs(3);

/// Tries to start such replicas every [`INTERVAL`] while the disk has free space.
pub(crate) async fn restart_after_shortages(member: Arc<Member>) {
    let mut warned = false;
    let mut ticks = every(INTERVAL);
    loop {
        ticks.tick().await;
        let few_files = open_files::condition(&member);
        if let Some(condition) = few_files.as_ref().filter(|_| !warned) {
            tracing::warn!(reason = condition.message, "this node may run out of file descriptors");
        }
        warned = few_files.is_some();
        let stopped = member.replicas.out_of_space().len() as u64;
        member.space.saw_stopped(stopped + u64::from(member.metadata.raft().status().storage_full));
        if !member.space.has_some() {
            continue;
        }
        match member.metadata.revive().await {
            Ok(true) => tracing::info!("disk space is available again; restarted the metadata replica"),
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, "cannot restart the metadata replica; retrying"),
        }
        let is_low = member.space.is_low();
        let postponed = member.space.postponed().into_iter();
        for (replica, _) in postponed.filter(|(_, shortage)| !is_low || *shortage == Shortage::Files) {
            if !start(&member, replica).await {
                // The other replicas would fail for the same reason.
                break;
            }
        }
    }
}

/// Starts a replica that could not start before. Returns true if it is no longer waiting for resources.
async fn start(member: &Arc<Member>, replica: ReplicaId) -> bool {
    let records = member.replicas.records().clone();
    let Ok(Ok(record)) = tokio::task::spawn_blocking(move || records.get(replica)).await else { return false };
    let is_wanted = |record: &ReplicaRecord| {
        let gone = match record.group {
            GroupId::Partition(partition) => member.metadata.state().is_no_replica_of(replica, partition),
            _ => true,
        };
        !gone && matches!(member.replicas.slot(replica), Some(Slot::Refused(_)))
    };
    let Some(record) = record.filter(is_wanted) else {
        member.space.forget_postponed(replica);
        return true;
    };
    if let Slot::Running(started) = member.replicas.start(&record).await {
        tracing::info!(%replica, "started a replica that was waiting for disk space or file descriptors");
        tokio::spawn(initialize_group(started, record));
    }
    !member.space.postponed().contains_key(&replica)
}

/// Initializes the Raft group of a new partition, unless another replica already has. All use the same members.
async fn initialize_group(replica: Arc<PartitionReplica>, record: ReplicaRecord) {
    let replica = replica.raft();
    if record.first_members.is_empty() || !matches!(replica.is_initialized().await, Ok(false)) {
        return;
    }
    match replica.initialize(&record.first_members).await {
        Ok(()) => _ = replica.stand(&replica.ballot()).await,
        Err(error) => {
            tracing::error!(replica = %record.replica, %error, "cannot initialize the Raft group of a partition")
        }
    }
}
