//! The task that sends a member's heartbeats, and the state it shares with the consumer.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{
            AtomicBool,
            Ordering::{Relaxed, Release},
        },
    },
    time::{Duration, Instant},
};

use parking_lot::{Mutex, MutexGuard};
use quorate_cluster_config::{Name, PartitionId};
use quorate_protocol::{Assignment, ErrorCode, GroupRequest, GroupResponse, Heartbeat, MemberId, MemberSettings};
use tokio::{sync::Notify, task::AbortHandle};

use super::coordinator::unexpected;
use crate::{backoff::Backoff, client::Client, error::Error};

/// The delay after which a heartbeat is repeated on a second connection.
const LATE_MAX: Duration = Duration::from_secs(2);

/// The state shared by the consumer and the heartbeat task. Invariant: a partition is in `owned` before the consumer
/// reads it, and each heartbeat carries a consistent snapshot of the epoch and `owned`. The coordinator therefore never
/// considers a partition released when it is about to be read.
#[derive(Debug, Default)]
pub(super) struct MemberState {
    pub(super) member: Option<MemberId>,
    pub(super) assignment: Assignment,
    /// The partitions that the consumer reads or has not finished with.
    pub(super) owned: BTreeSet<PartitionId>,
    /// The number of times this member was removed and rejoined. Partitions owned before that are lost.
    pub(super) incarnation: u64,
    /// The error from the last attempt to rejoin.
    pub(super) failure: Option<Error>,
}

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) client: Client,
    pub(super) group: Name,
    settings: MemberSettings,
    told: Mutex<MemberState>,
    /// The member id it joins with, until that is confirmed. Retries use the same id, so a lost response creates no
    /// second member.
    joining: Mutex<Option<MemberId>>,
    /// There is something new for the consumer.
    pub(super) news: Notify,
    /// The same as a flag, which is cheap to check.
    pub(super) has_news: AtomicBool,
    /// `owned` has changed.
    pub(super) changed: Notify,
}

impl Shared {
    pub(super) fn notify(&self) {
        self.has_news.store(true, Release);
        self.news.notify_one();
    }

    pub(super) fn told(&self) -> MutexGuard<'_, MemberState> {
        self.told.lock()
    }
}

/// A member of a group; it leaves when this is dropped, unless it is a static one.
#[derive(Debug)]
pub(super) struct Membership {
    pub(super) shared: Arc<Shared>,
    task: AbortHandle,
}

impl Membership {
    pub(super) async fn join(client: Client, group: Name, settings: MemberSettings) -> Result<Self, Error> {
        let told = Mutex::default();
        let news = Notify::new();
        let changed = Notify::new();
        let has_news = AtomicBool::new(false);
        let joining = Mutex::default();
        let shared = Arc::new(Shared { client, group, settings, told, joining, news, has_news, changed });
        if let Err(error) = shared.join(None).await {
            // The join may still have succeeded.
            let abandoned = Arc::clone(&shared);
            tokio::spawn(async move { abandoned.abandon().await });
            return Err(error);
        }
        let task = tokio::spawn(keep(Arc::clone(&shared))).abort_handle();
        Ok(Self { shared, task })
    }

    /// Leaves the group, so that other members take over immediately. A static member remains until its session
    /// expires, because it is expected to return.
    pub(super) async fn leave(&self) -> Result<(), Error> {
        self.task.abort();
        self.shared.leave().await
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.task.abort();
        // Fire and forget: if the request fails, the session expires.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let shared = Arc::clone(&self.shared);
            runtime.spawn(async move { shared.leave().await });
        }
    }
}

/// Sends heartbeats for as long as there is a consumer.
async fn keep(shared: Arc<Shared>) {
    let mut backoff = Backoff::default();
    let mut heard = Instant::now();
    let mut was = None;
    loop {
        let deadline = heard + shared.settings.session_timeout;
        let beat = tokio::select! {
            beat = tokio::time::timeout_at(deadline.into(), shared.heartbeat(heard)) => beat,
            // The heartbeat in flight has an outdated `owned`: send a new one.
            () = shared.changed.notified() => continue,
        };
        match beat.unwrap_or_else(|_| Err(silence(&shared, heard))) {
            Ok(()) => {
                heard = Instant::now();
                backoff.reset();
                continue;
            }
            Err(error) => {
                let gone = matches!(error.code(), Some(ErrorCode::UnknownMember | ErrorCode::UnknownGroup));
                // By now the coordinator has removed this member, and another one may read its partitions.
                let is_late = heard.elapsed() >= shared.settings.session_timeout;
                if gone || is_late {
                    tracing::warn!(group = %shared.group, %error, "this member was removed from the group; rejoining");
                    was = shared.told().member.or(was);
                    shared.lose(None);
                    match shared.join(was).await {
                        Ok(()) => heard = Instant::now(),
                        Err(error) => {
                            // Another process now uses this static member's name: rejoining would make the two replace
                            // each other forever.
                            let is_over = error.code() == Some(ErrorCode::MemberFenced);
                            shared.lose(Some(error));
                            if is_over {
                                return;
                            }
                        }
                    }
                } else {
                    tracing::debug!(group = %shared.group, %error, "heartbeat failed");
                }
            }
        }
        // Not beyond the end of the session, when the member must stop reading.
        let left = (heard + shared.settings.session_timeout).saturating_duration_since(Instant::now());
        let pause = backoff.next();
        tokio::time::sleep(if left.is_zero() { pause } else { pause.min(left) }).await;
    }
}

fn silence(shared: &Shared, heard: Instant) -> Error {
    Error::TimedOut {
        action: format!("maintain membership in consumer group {}", shared.group),
        place: Box::default(),
        waited: heard.elapsed(),
        reason: "the group coordinator did not respond".to_owned(),
        code: None,
        outcome_unknown: false,
    }
}

impl Shared {
    /// Clears the member id and all partitions. `failure` is the reason the member could not rejoin.
    fn lose(&self, failure: Option<Error>) {
        let mut told = self.told();
        let incarnation = told.incarnation + 1;
        *told = MemberState { incarnation, failure, ..MemberState::default() };
        drop(told);
        self.notify();
    }

    fn joining(&self) -> MutexGuard<'_, Option<MemberId>> {
        self.joining.lock()
    }

    /// Removes a member that may or may not have joined.
    async fn abandon(&self) {
        let member = self.joining().take();
        if let Some(member) = member {
            drop(self.send_leave(member).await);
        }
    }

    /// Joins. `was` is the previous member id, which the coordinator may not have removed yet.
    async fn join(&self, was: Option<MemberId>) -> Result<(), Error> {
        let member = *self.joining().get_or_insert_with(|| MemberId(rand::random()));
        let group = self.group.clone();
        let join = Some(self.settings.clone());
        let max_wait = Duration::ZERO;
        let heartbeat = Heartbeat { group, member, epoch: 0, join, was, owned: Vec::new(), max_wait };
        let assignment = self.send(heartbeat).await?;
        *self.joining() = None;
        let mut told = self.told();
        told.member = Some(member);
        told.assignment = assignment;
        told.failure = None;
        drop(told);
        self.notify();
        Ok(())
    }

    /// Sends a heartbeat. The coordinator may hold it until a quarter of the session has passed since the last
    /// response, at `heard`. If each heartbeat could wait that long, frequent interruptions would let the session
    /// expire.
    async fn heartbeat(&self, heard: Instant) -> Result<(), Error> {
        let heartbeat = {
            let told = self.told();
            Heartbeat {
                group: self.group.clone(),
                // Without an id, the coordinator returns *unknown member*, and the task joins.
                member: told.member.unwrap_or(MemberId(0)),
                epoch: told.assignment.epoch.max(1),
                join: None,
                was: None,
                owned: told.owned.iter().copied().collect(),
                max_wait: (self.settings.session_timeout / 4).saturating_sub(heard.elapsed()),
            }
        };
        let assignment = self.send(heartbeat).await?;
        let mut told = self.told();
        if assignment.epoch > told.assignment.epoch {
            told.assignment = assignment;
            drop(told);
            self.notify();
        }
        Ok(())
    }

    async fn send(&self, heartbeat: Heartbeat) -> Result<Assignment, Error> {
        let send = |max_wait| {
            let request = GroupRequest::Heartbeat(Heartbeat { max_wait, ..heartbeat.clone() });
            Box::pin(self.client.coordinate(&self.group, "maintain membership in", request, max_wait))
        };
        let is_separate = &self.client.router().separates_groups;
        let late = tokio::time::sleep(heartbeat.max_wait + LATE_MAX.min(self.settings.session_timeout / 4));
        let response = tokio::select! {
            response = send(heartbeat.max_wait) => response,
            () = late, if !is_separate.load(Relaxed) => {
                is_separate.store(true, Relaxed);
                send(Duration::ZERO).await
            }
        };
        match response? {
            GroupResponse::Assignment(assignment) => Ok(assignment),
            other => Err(unexpected("maintain membership in a consumer group", &other)),
        }
    }

    async fn leave(&self) -> Result<(), Error> {
        if self.settings.instance.is_some() {
            return Ok(());
        }
        let Some(member) = self.told().member.take() else { return Ok(()) };
        self.send_leave(member).await
    }

    async fn send_leave(&self, member: MemberId) -> Result<(), Error> {
        let request = GroupRequest::Leave { group: self.group.clone(), member };
        self.client.coordinate(&self.group, "leave", request, Duration::ZERO).await.map(drop)
    }
}
