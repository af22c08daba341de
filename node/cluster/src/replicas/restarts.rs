//! Starts partition replicas that could not start for lack of disk space or open files, and the metadata replica if it stopped for
//! that.
//!
//! Not here: partition replicas that stopped on a full disk (`upkeep.rs`).

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{GroupId, ReplicaId};
use quorate_log_engine::Shortage;
use quorate_raft::{PartitionReplica, ReplicaRecord};

use crate::{Member, open_files, registry::Slot, timer::every};

/// Between two tries.
const INTERVAL: Duration = Duration::from_secs(3);

/// Tries to start such replicas every [`INTERVAL`] while the disk has room.
pub(crate) async fn restart_after_shortages(member: Arc<Member>) {
    let mut said = false;
    let mut ticks = every(INTERVAL);
    loop {
        ticks.tick().await;
        let few_files = open_files::condition(&member);
        if let Some(condition) = few_files.as_ref().filter(|_| !said) {
            tracing::warn!(reason = condition.message, "this node can run out of open files");
        }
        said = few_files.is_some();
        let stopped = member.replicas.without_room().len() as u64;
        member.space.saw_stopped(stopped + u64::from(member.metadata.raft().status().storage_full));
        if !member.space.has_some() {
            continue;
        }
        match member.metadata.revive().await {
            Ok(true) => tracing::info!("there is room again: the metadata replica goes on"),
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, "the metadata replica is started again later"),
        }
        let is_low = member.space.is_low();
        let postponed = member.space.postponed().into_iter();
        for (replica, _) in postponed.filter(|(_, shortage)| !is_low || *shortage == Shortage::Files) {
            if !start(&member, replica).await {
                // The other replicas lack the same.
                break;
            }
        }
    }
}

/// Starts a replica that could not start before; returns whether it lacks nothing any more.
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
        tracing::info!(%replica, "a replica that had no room or no open file is started");
        tokio::spawn(begin(started, record));
    }
    !member.space.postponed().contains_key(&replica)
}

/// Begins the Raft group of a new partition, unless another replica has. All of them begin it with the same members.
async fn begin(replica: Arc<PartitionReplica>, record: ReplicaRecord) {
    let replica = replica.raft();
    if record.first_members.is_empty() || !matches!(replica.is_initialized().await, Ok(false)) {
        return;
    }
    match replica.initialize(&record.first_members).await {
        Ok(()) => _ = replica.stand(&replica.ballot()).await,
        Err(error) => tracing::error!(replica = %record.replica, %error, "the Raft group of a partition cannot begin"),
    }
}
