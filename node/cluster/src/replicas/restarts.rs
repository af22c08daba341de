//! Reopens replicas that have stopped or could not start, once the cause may be gone: a shortage, an I/O error, or
//! damage that has been repaired since. Opening a log rewrites whatever a failed sync may have lost.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use quorate_cluster_config::{GroupId, ReplicaId};
use quorate_log_engine::{FailureKind, Shortage};
use quorate_protocol::ReplicaRole;
use quorate_raft::{ReplicaRecord, every};
use tokio::time::Instant;

use crate::{Cluster, JoinedNode, open_files, registry::Slot};

/// The interval of the loop, and the first pause between two attempts. The pause doubles up to [`PAUSE_MAX`].
const INTERVAL: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The interval between attempts to start replicas that lack disk space or file descriptors.
const SHORTAGE_INTERVAL: Duration = Duration::from_secs(3);
/// Stands for the journal among the attempts. No replica has this ID.
const JOURNAL: ReplicaId = ReplicaId(0);

/// The times of the first and of the next attempt for each replica that has failed recently.
#[derive(Default)]
struct Attempts(BTreeMap<ReplicaId, (Instant, Instant)>);

impl Attempts {
    /// If an attempt is due, records it and returns the time since the first one.
    fn begin(&mut self, replica: ReplicaId) -> Option<Duration> {
        let now = Instant::now();
        let (first, next) = self.0.entry(replica).or_insert((now, now));
        (now >= *next).then(|| {
            *next = now + (now - *first).min(PAUSE_MAX);
            now - *first
        })
    }
}

/// Reopens replicas until the node stops.
pub(crate) async fn restart_replicas(cluster: Arc<Cluster>, joined: Arc<JoinedNode>) {
    let mut warned = false;
    let mut attempts = Attempts::default();
    let mut ticks = every(INTERVAL);
    let mut shortage_ticks = every(SHORTAGE_INTERVAL);
    loop {
        tokio::select! {
            _ = ticks.tick() => restart_failed(&cluster, &joined, &mut attempts).await,
            _ = shortage_ticks.tick() => {
                let few_files = open_files::condition(&joined);
                if let Some(condition) = few_files.as_ref().filter(|_| !warned) {
                    tracing::warn!(reason = condition.message, "this node may run out of file descriptors");
                }
                warned = few_files.is_some();
                start_postponed(&joined).await;
            }
        }
    }
}

async fn restart_failed(cluster: &Cluster, joined: &Arc<JoinedNode>, attempts: &mut Attempts) {
    let metadata = joined.metadata.raft().status();
    let is_low = joined.space.is_low();
    joined.space.saw_stopped(joined.replicas.out_of_space().len() as u64 + u64::from(metadata.storage_full));
    if !joined.space.has_some()
        || joined.healing.probe_error.lock().as_ref().is_some_and(|error| error.kind.shortage().is_none())
    {
        return attempts.0.clear();
    }
    attempts.0.retain(|_, (_, next)| next.elapsed() < PAUSE_MAX);
    let mut has_failed = false;
    let can_restart =
        metadata.failure.is_some() && metadata.damage.is_none() && joined.metadata.not_understood().is_none();
    if can_restart && attempts.begin(joined.identity.metadata_replica).is_some() {
        has_failed |= !restart_metadata(cluster, joined).await;
    }
    let postponed = joined.space.postponed();
    for status in
        joined.replicas.statuses().failed().filter(|status| status.role == ReplicaRole::Failed && !status.in_doubt)
    {
        let replica = status.replica;
        let slot = joined.replicas.slot(status.replica);
        let must_wait = match &slot {
            Some(Slot::Running(stopped)) => {
                let status = stopped.raft().status();
                if status.storage_full { is_low } else { status.damage.is_some() }
            }
            _ => postponed.contains_key(&replica),
        };
        if must_wait || joined.metadata.state().is_no_replica_of(replica, status.partition) {
            continue;
        }
        let Some(failed_for) = attempts.begin(replica) else { continue };
        let is_overdue = joined.healing.config.rebuild_after.is_some_and(|after| failed_for >= after);
        match slot {
            Some(Slot::Running(stopped)) => joined.replicas.revive(stopped).await,
            // The disk works, but these files do not.
            Some(Slot::Refused(failure)) if is_overdue && failure.kind == FailureKind::Device => {
                joined.replicas.doubt(replica, failure)
            }
            _ => _ = start(joined, replica).await,
        }
        match joined.replicas.has_failed(replica) {
            true => has_failed = true,
            false => _ = joined.healing.counters.reopens.fetch_add(1, Relaxed),
        }
    }
    // A failed log that was set aside meanwhile would keep the journal out of use.
    let engine = joined.replicas.environment().engine.clone();
    let journal = joined.journal.clone();
    if (has_failed || engine.stats().writers.journals_out_of_use > 0 && attempts.begin(JOURNAL).is_some())
        && let Ok(Err(error)) = tokio::task::spawn_blocking(move || {
            engine.replay_failed_logs().and(engine.replay_incomplete_logs(&journal))
        })
        .await
    {
        tracing::warn!(%error, "cannot replay the journal into a log whose sync has failed; retrying");
    }
}

/// Returns true if the replica runs again.
async fn restart_metadata(cluster: &Cluster, joined: &JoinedNode) -> bool {
    let restarted = joined.metadata.restart().await.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot restart the metadata replica; retrying");
        if error.kind() == FailureKind::Corrupt {
            cluster.stop_to_rejoin(joined, &error);
        }
        false
    });
    if restarted {
        tracing::info!("restarted the metadata replica");
        joined.healing.counters.reopens.fetch_add(1, Relaxed);
    }
    restarted
}

async fn start_postponed(joined: &Arc<JoinedNode>) {
    let has_some = joined.space.has_some();
    let is_low = joined.space.is_low();
    let postponed = joined.space.postponed().into_iter();
    for (replica, _) in postponed.filter(|(_, shortage)| has_some && (!is_low || *shortage == Shortage::Files)) {
        if !start(joined, replica).await {
            // The other replicas would fail for the same reason.
            break;
        }
    }
}

/// Starts a replica that could not start before. Returns true if it is no longer waiting for resources.
async fn start(joined: &Arc<JoinedNode>, replica: ReplicaId) -> bool {
    let records = joined.replicas.records().clone();
    let Ok(Ok(record)) = tokio::task::spawn_blocking(move || records.get(replica)).await else { return false };
    let is_wanted = |record: &ReplicaRecord| {
        let gone = match record.group {
            GroupId::Partition(partition) => joined.metadata.state().is_no_replica_of(replica, partition),
            _ => true,
        };
        !gone && matches!(joined.replicas.slot(replica), Some(Slot::Refused(_)))
    };
    let Some(record) = record.filter(is_wanted) else {
        joined.space.forget_postponed(replica);
        return true;
    };
    if let Slot::Running(started) = joined.replicas.start(&record).await {
        tracing::info!(%replica, "started a replica that could not start before");
        tokio::spawn(super::reconciler::initialize_group(joined.clone(), started, record));
    }
    !joined.space.postponed().contains_key(&replica)
}
