//! Backups, restores and tiering. `docs/internals/archive.md` explains the design, and `quorate_archive` defines the objects.
//!
//! * `rounds.rs`: the metadata leader's task, which writes points and sweeps. `cut.rs` chooses what a point contains.
//! * `calls.rs`: its requests to all nodes, which upload through `upload.rs`.
//! * `tiering.rs`: the task that lets the entries of tiered topics leave the disks.
//! * `source.rs`: the choice of a point. `restore.rs` builds the logs of replicas from it.
//! * `admin.rs`: the requests of clients.

mod admin;
mod calls;
mod cut;
mod restore;
mod rounds;
mod source;
mod tiering;
mod upload;

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate_archive::{Archive, Archives};
use quorate_node_cluster::Member;
use tokio::{
    sync::Notify,
    task::JoinSet,
    time::{Instant, sleep_until},
};

use crate::{coordinators::Coordinators, transaction_service::TransactionService};

pub use source::choose_for_cluster;

/// This node's part in backups, restores and tiering.
#[derive(Debug)]
pub struct ArchiveService {
    groups: Arc<Coordinators>,
    transactions: Arc<TransactionService>,
    /// Held during an upload. That of a deposed leader may still be running.
    uploading: tokio::sync::Mutex<()>,
    /// Held during a sweep or a verification, which would miss what a sweep deletes.
    sweeping: tokio::sync::Mutex<()>,
    /// The time by which the rate limit allows what was uploaded.
    paid_until: Mutex<Option<Instant>>,
    progress: Mutex<rounds::Progress>,
    round_requested: Notify,
}

impl ArchiveService {
    pub(crate) fn new(groups: Arc<Coordinators>, transactions: Arc<TransactionService>) -> Arc<Self> {
        let (uploading, sweeping, paid_until, progress, round_requested) = Default::default();
        Arc::new(Self { groups, transactions, uploading, sweeping, paid_until, progress, round_requested })
    }

    pub(crate) fn start(self: &Arc<Self>, tasks: &mut JoinSet<()>, member: &Arc<Member>) {
        if member.config.archive.restore_from.is_some() {
            tasks.spawn(source::restore_cluster(member.clone()));
        }
        tasks.spawn(restore::restore_replicas(member.clone()));
        tasks.spawn(restore::end_restores(member.clone()));
        tasks.spawn(self.clone().run_rounds(member.clone()));
        tasks.spawn(self.clone().tier(member.clone()));
    }

    /// Waits until the rate limit allows an upload.
    async fn pace(&self, member: &Member, bytes: u64) {
        let time = Duration::from_secs_f64(bytes as f64 / member.config.archive.bytes_per_second as f64);
        let begin = {
            let mut paid_until = self.paid_until.lock();
            let begin = paid_until.unwrap_or_else(Instant::now).max(Instant::now());
            *paid_until = Some(begin + time);
            begin
        };
        sleep_until(begin).await;
    }
}

fn archives(member: &Member) -> &Archives {
    &member.replicas.environment().archives
}

/// Returns the cluster's own archive.
fn own_archive(member: &Member) -> Result<Archive, String> {
    let unset = || format!("node {} has no archive.url; set it on all nodes, and restart them", member.identity.node);
    archives(member).own(member.identity.cluster).ok_or_else(unset)
}

/// The errors of this module are messages for the operator.
fn text(error: impl ToString) -> String {
    error.to_string()
}
