//! The task of one coordinator. It works in turns: each turn decides a batch of requests and then appends all of its
//! decisions.

use std::{
    sync::{Arc, Weak, atomic::Ordering::Relaxed},
    time::Duration,
};

use quorate_cluster_config::{Name, PartitionId};
use quorate_coordinator::{CoordinatorState, KafkaRequest, Refusal, Row, Topics};
use quorate_node_cluster::{JoinedNode, every};
use quorate_protocol::{ApiError, GroupRequest, GroupResponse, MemberId};
use quorate_raft::PartitionReplica;
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};

use super::{
    Call, GroupCounts, Job, NativeJob,
    kafka::{TicketedRequest, Waiting},
    next_event,
    rows::Rows,
    sessions::Sessions,
    topics::KnownTopics,
};
use crate::{counters::COUNTERS, locate::find_led};

/// The interval between liveness checks of members.
const TICK: Duration = Duration::from_millis(100);
/// The minimum interval between searches for unused groups.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of requests decided in one turn.
const JOBS_PER_TURN_MAX: usize = 256;

type Responder = oneshot::Sender<Result<GroupResponse, ApiError>>;

struct Actor {
    joined: Weak<JoinedNode>,
    partition: PartitionId,
    rows: Rows<CoordinatorState>,
    /// The term in which the rows were last read.
    term: u64,
    sessions: Sessions,
    /// The Kafka requests that are waiting for a response. The state of their group determines their timeout.
    waiting: Waiting,
    /// The origin of the times in Kafka groups.
    started: Instant,
    /// The metadata index at which the groups' topics were last refreshed.
    topics_as_of: u64,
    next_sweep: Instant,
    counts: watch::Sender<GroupCounts>,
}

/// Runs the coordinator until the node stops.
pub(super) async fn run(
    joined: Weak<JoinedNode>,
    partition: PartitionId,
    mut queue: mpsc::Receiver<Job>,
    counts: watch::Sender<GroupCounts>,
) {
    let rows = Rows::default();
    let sessions = Sessions::default();
    let waiting = Waiting::default();
    let mut actor = Actor {
        joined,
        partition,
        rows,
        term: 0,
        sessions,
        waiting,
        started: Instant::now(),
        topics_as_of: 0,
        next_sweep: Instant::now(),
        counts,
    };
    let mut ticks = every(TICK);
    let mut jobs = Vec::new();
    loop {
        tokio::select! {
            // Process queued heartbeats first, so that their members do not time out.
            biased;
            count = queue.recv_many(&mut jobs, JOBS_PER_TURN_MAX) => if count == 0 { return },
            _ = ticks.tick(), if !actor.sessions.is_empty() || actor.rows.state.has_kafka_members() => {}
        }
        let Some(joined) = actor.joined.upgrade() else { return };
        actor.turn(&joined, std::mem::take(&mut jobs)).await;
    }
}

impl Actor {
    async fn turn(&mut self, joined: &Arc<JoinedNode>, queued: Vec<Job>) {
        // If more requests may be queued, they may include heartbeats of members that appear to have timed out.
        let may_remove = queued.len() < JOBS_PER_TURN_MAX;
        let mut jobs = Vec::new();
        let mut requests = Vec::new();
        let mut calls = Vec::new();
        for job in queued {
            match job {
                Job::Native(job) => jobs.push(job),
                Job::Kafka(job) => requests.push(self.waiting.admit(job)),
                Job::Call(call) => calls.push(call),
            }
        }

        let outcome = match find_led(joined, self.partition) {
            Ok(group) => self.decide_all(joined, &group, jobs, requests, calls, may_remove).await,
            Err(error) => Err((error, jobs.into_iter().map(|job| job.responder).collect())),
        };
        if let Err((error, responders)) = outcome {
            tracing::debug!(partition = %self.partition, %error, "a coordinator failed to process its requests");
            let responders: Vec<Responder> = responders;
            for responder in responders {
                drop(responder.send(Err(error.clone())));
            }
            self.sessions.end(&error);
            self.waiting.end(&error);
            self.rows = Rows::default();
        }
    }

    async fn decide_all(
        &mut self,
        joined: &Arc<JoinedNode>,
        group: &PartitionReplica,
        jobs: Vec<NativeJob>,
        requests: Vec<TicketedRequest>,
        calls: Vec<Call>,
        may_remove: bool,
    ) -> Result<(), (ApiError, Vec<Responder>)> {
        let now = Instant::now();
        let elapsed = now.saturating_duration_since(self.started);
        let topics = KnownTopics::of(joined);
        let is_stale = self.topics_as_of != topics.metadata_index();
        for job in &jobs {
            if let GroupRequest::Heartbeat(heartbeat) = &job.request
                && self.rows.state.check_own(&job.by, &job.request).is_ok()
            {
                self.sessions.refresh_heartbeat(heartbeat, &job.connection, now);
            }
        }
        let is_idle =
            jobs.is_empty() && requests.is_empty() && calls.is_empty() && !is_stale && !self.rows.state.is_due(elapsed);
        if is_idle && self.sessions.expired(&self.rows.state, now).is_empty() {
            self.forget_abandoned(elapsed);
            self.sessions.respond(&self.rows.state, now);
            return Ok(());
        }
        let caught_up = self.rows.catch_up(group, self.partition).await;
        let was_behind = match caught_up {
            Ok(was_behind) => was_behind,
            Err(error) => return Err((error, jobs.into_iter().map(|job| job.responder).collect())),
        };
        if std::mem::replace(&mut self.term, group.term()) != self.term || was_behind {
            self.rows.state.connections.restart(next_event());
        }
        if was_behind {
            self.sessions.follow(&self.rows.state, Instant::now());
            for ticket in self.waiting.restart(&requests) {
                self.rows.state.abandon(ticket, elapsed);
            }
        }
        let expired = if may_remove { self.sessions.expired(&self.rows.state, now) } else { Vec::new() };
        let mut lost = expired.len() as u64;
        for (group, id, reason) in expired {
            tracing::info!(%group, member = %id, reason, "a member was removed from its consumer group");
            self.rows.state.remove(&group, id, &topics);
        }
        if is_stale || was_behind {
            self.rows.state.refresh(&topics);
            self.rows.state.refresh_modern(&topics, elapsed);
        }
        self.topics_as_of = topics.metadata_index();
        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP_INTERVAL;
            if let count @ 1.. = self.rows.state.make_room(&topics) {
                tracing::info!(
                    count,
                    "deleted empty consumer groups without usable offsets, to make room for new ones"
                );
            }
        }
        let now_ms = joined.replicas.environment().clock.now_ms();
        let mut responses = Vec::with_capacity(jobs.len());
        let mut commits = 0;
        for job in jobs {
            let is_commit = matches!(job.request, GroupRequest::Commit { .. });
            if let Some((responder, outcome)) = self.decide(job, &topics, now_ms) {
                commits += u64::from(is_commit && matches!(outcome, Outcome::Known(Ok(_))));
                responses.push((responder, outcome));
            }
        }
        for TicketedRequest { ticket, by, request } in requests {
            commits += u64::from(matches!(request, KafkaRequest::Commit { .. }));
            self.rows.state.ask_for(&by, ticket, request, &topics, elapsed);
        }
        let called: Vec<_> = calls.into_iter().map(|call| call(&mut self.rows.state, now_ms, elapsed)).collect();
        // This follows the requests of this turn, because their clients may also have disconnected.
        self.forget_abandoned(elapsed);
        let expired = if may_remove { self.rows.state.expire(elapsed) } else { Vec::new() };
        lost += expired.len() as u64;
        for (group, id, reason) in expired {
            tracing::info!(%group, member = id, reason, "a Kafka client was removed from its consumer group");
        }
        let changes = self.rows.state.take_changes();
        if let Err(error) = self.rows.append(group, self.partition, &changes, now_ms).await {
            return Err((error, responses.into_iter().map(|(responder, _)| responder).collect()));
        }
        let is_offsets = |row: &Row| {
            matches!(
                row,
                Row::Offsets { .. }
                    | Row::OffsetNotes { .. }
                    | Row::PendingOffsets { .. }
                    | Row::CopiedOffsets { .. }
                    | Row::MirrorProgress { .. }
            )
        };
        let members_changed = !changes.iter().all(is_offsets);
        called.into_iter().for_each(|respond| respond());
        COUNTERS.group_commits.fetch_add(commits, Relaxed);
        COUNTERS.group_members_lost.fetch_add(lost, Relaxed);
        let now = Instant::now();
        if members_changed {
            self.sessions.follow(&self.rows.state, now);
        }
        self.counts.send_modify(|counts| {
            counts.groups = self.rows.state.group_count() as u64;
            if members_changed || was_behind {
                counts.members = self.rows.state.member_total() as u64;
            }
        });
        self.waiting.respond(self.rows.state.take_answers());
        for (responder, outcome) in responses {
            let outcome = match outcome {
                // Later decisions of this turn may have changed the assignment.
                Outcome::Member(group, id) => self.assignment(&group, id),
                Outcome::Known(outcome) => outcome,
            };
            drop(responder.send(outcome));
        }
        self.sessions.respond(&self.rows.state, now);
        self.rows
            .rewrite(group, self.partition, |state| state.snapshot(&topics), now_ms)
            .await
            .map_err(|error| (error, Vec::new()))
    }

    fn forget_abandoned(&mut self, elapsed: Duration) {
        for ticket in self.waiting.take_abandoned() {
            self.rows.state.abandon(ticket, elapsed);
        }
    }

    fn assignment(&self, group: &Name, member: MemberId) -> Result<GroupResponse, ApiError> {
        let gone = || ApiError::from(Refusal::UnknownMember { group: group.clone(), member });
        self.rows.state.assignment(group, member).map(GroupResponse::Assignment).ok_or_else(gone)
    }

    /// Decides one request. Returns `None` if its response is deferred.
    fn decide(&mut self, job: NativeJob, topics: &KnownTopics, now_ms: i64) -> Option<(Responder, Outcome)> {
        let NativeJob { request, by, connection, responder } = job;
        let state = &mut self.rows.state;
        let handled = state.handle_for(&by, &request, topics, now_ms).map_err(ApiError::from);
        let GroupRequest::Heartbeat(heartbeat) = &request else { return Some((responder, Outcome::Known(handled))) };
        if handled.is_err() {
            return Some((responder, Outcome::Known(handled)));
        }
        let group = heartbeat.group.clone();
        let id = heartbeat.member;
        let now = Instant::now();
        self.sessions.record_heartbeat(heartbeat, connection, now);
        let third = state.member(&group, id).map_or(Duration::ZERO, |member| member.settings.session_timeout / 3);
        let max_wait = heartbeat.max_wait.min(third);
        if !max_wait.is_zero() && state.epoch(&group, id) == Some(heartbeat.epoch) {
            self.sessions.park(heartbeat, max_wait, responder, now);
            return None;
        }
        Some((responder, Outcome::Member(group, id)))
    }
}

/// The response to a request, which is sent once all decisions of the turn are durable.
enum Outcome {
    Known(Result<GroupResponse, ApiError>),
    /// The member's assignment at that time.
    Member(Name, MemberId),
}
