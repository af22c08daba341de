//! Backups, restores and tiering. `docs/internals/archive.md` explains the design, and `quorate_archive` defines the
//! objects.
//!
//! * `rounds.rs`: the metadata leader's task, which continues the newest point (`head.rs`). `cut.rs` chooses what a
//!   point contains, and `collect.rs` has the nodes upload it (`upload.rs`). `upkeep.rs` checks, summarizes and sweeps
//!   the objects, and `former_topics.rs` checks those of deleted topics.
//! * `calls.rs`: the requests between nodes. `access.rs` finds out whether only this node cannot use the store.
//! * `tiering.rs`: the task that lets the entries of tiered topics leave the disks.
//! * `cluster_restore.rs` and `topic_restore.rs` choose a point, which `plan.rs` checks and describes. `restore.rs`
//!   builds the logs of replicas from it, and `offsets.rs` restores groups.
//! * `admin.rs`, `deletion.rs` and `periods.rs`: the other requests of clients.

mod access;
mod admin;
mod calls;
mod cluster_restore;
mod collect;
mod cut;
mod deletion;
mod former_topics;
mod head;
mod offsets;
mod periods;
mod plan;
mod restore;
mod rounds;
mod tiering;
mod topic_restore;
mod upkeep;
mod upload;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate_archive::{Archive, Archives, Format};
use quorate_cluster_config::{ClusterId, PartitionId, RateLimiter};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{ApiError, ErrorCode};
use tokio::{
    sync::{Notify, watch},
    task::JoinSet,
    time::{Instant, sleep_until},
};

use crate::{coordinators::Coordinators, transaction_service::TransactionService};

pub use admin::verification;
pub(crate) use calls::has_runs;
pub use cluster_restore::{only_source, plan_for_cluster};
pub use deletion::backup_deadline;
pub use periods::{periods, periods_of_cluster};

/// This node's part in backups, restores and tiering.
#[derive(Debug)]
pub struct ArchiveService {
    groups: Arc<Coordinators>,
    transactions: Arc<TransactionService>,
    /// Held during an upload. That of a deposed leader may still be running.
    uploading: tokio::sync::Mutex<()>,
    /// Held during a sweep or a verification, which would miss what a sweep deletes.
    sweeping: tokio::sync::Mutex<()>,
    /// The limit of `archive.bytes_per_second` on uploads.
    upload_rate: Mutex<RateLimiter>,
    progress: Mutex<rounds::Progress>,
    round_requested: Notify,
    /// The last round that a client waits for, so that its uploads are no longer spread.
    hurried: watch::Sender<u64>,
    /// The downloaded bytes of each replica that this node restores, and their total.
    downloads: Mutex<BTreeMap<PartitionId, (u64, u64)>>,
    /// The damaged objects that this node has recently reported to the metadata leader.
    reported: Mutex<BTreeMap<String, Instant>>,
}

impl ArchiveService {
    pub(crate) fn new(groups: Arc<Coordinators>, transactions: Arc<TransactionService>) -> Arc<Self> {
        Arc::new(Self {
            groups,
            transactions,
            uploading: Default::default(),
            sweeping: Default::default(),
            upload_rate: Mutex::new(RateLimiter::new(Duration::ZERO)),
            progress: Default::default(),
            round_requested: Default::default(),
            hurried: Default::default(),
            downloads: Default::default(),
            reported: Default::default(),
        })
    }

    pub(crate) fn start(self: &Arc<Self>, tasks: &mut JoinSet<()>, joined: &Arc<JoinedNode>) {
        if joined.config.archive.restore_from.is_some() {
            tasks.spawn(cluster_restore::restore_cluster(joined.clone()));
        }
        tasks.spawn(self.clone().restore_replicas(joined.clone()));
        tasks.spawn(self.clone().restore_offsets(joined.clone()));
        tasks.spawn(self.clone().watch_access(joined.clone()));
        tasks.spawn(restore::end_restores(joined.clone()));
        tasks.spawn(self.clone().run_rounds(joined.clone()));
        tasks.spawn(self.clone().tier(joined.clone()));
    }

    /// Counts an upload, and waits until the rate limit allows all earlier ones.
    async fn wait_for_bandwidth(&self, joined: &JoinedNode, bytes: u64) {
        let now = Instant::now().into_std();
        let begin = {
            let mut rate = self.upload_rate.lock();
            let begin = rate.until(now).unwrap_or(now);
            rate.take(bytes, joined.config.archive.bytes_per_second as f64, now);
            begin
        };
        sleep_until(begin.into()).await;
    }
}

/// Fails unless this node's metadata is current, so that the client tries another node.
async fn refresh(joined: &Arc<JoinedNode>) -> Result<(), ApiError> {
    let message = "this node cannot reach the metadata leader; see `quorate cluster health`";
    joined
        .refresh_metadata(calls::CALL_TIMEOUT)
        .await
        .then_some(())
        .ok_or_else(|| ApiError::new(ErrorCode::NotReady, message))
}

fn archives(joined: &JoinedNode) -> &Archives {
    &joined.replicas.environment().archives
}

/// Returns the cluster's own archive.
fn own_archive(joined: &JoinedNode) -> Result<Archive, String> {
    let unset = || format!("node {} has no archive.url; set it on all nodes, and restart them", joined.identity.node);
    let format = match joined.metadata.state() {
        state if state.mirrors().is_ok() => Format::V3,
        state if state.tracks_backup().is_ok() => Format::V2,
        _ => Format::V1,
    };
    Ok(archives(joined).own(joined.identity.cluster).ok_or_else(unset)?.with_format(format))
}

/// Returns the archive of this cluster, or of one from which it descends.
async fn archive_of(joined: &JoinedNode, cluster: ClusterId) -> Result<Archive, String> {
    if cluster == joined.identity.cluster {
        own_archive(joined)
    } else {
        archives(joined).find(cluster).await.map_err(text)
    }
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message.into())
}

/// The errors of this module are messages for the operator.
fn text(error: impl ToString) -> String {
    error.to_string()
}
