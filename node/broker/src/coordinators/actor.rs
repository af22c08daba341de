//! One coordinator. It works in turns: each decides many requests, and ends with the appends of all its decisions.

use std::{
    sync::{Arc, Weak, atomic::Ordering::Relaxed},
    time::Duration,
};

use quorate_cluster_config::{Name, PartitionId};
use quorate_coordinator::{KafkaRequest, Refusal, Topics};
use quorate_node_cluster::{Member, every};
use quorate_protocol::{ApiError, GroupRequest, GroupResponse, MemberId};
use quorate_raft::PartitionReplica;
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};

use super::{
    GroupCounts, Job, OwnJob,
    kafka::{Asked, Waiting},
    rows::Rows,
    sessions::Sessions,
    topics::KnownTopics,
};
use crate::{counters::COUNTERS, errors, locate::find};

/// Between two checks which members are still alive.
const TICK: Duration = Duration::from_millis(100);
/// Requests decided in one turn.
const JOBS_PER_TURN_MAX: usize = 256;

type Answer = oneshot::Sender<Result<GroupResponse, ApiError>>;

struct Actor {
    member: Weak<Member>,
    partition: PartitionId,
    rows: Rows,
    sessions: Sessions,
    /// Kafka's clients that wait for answers. How long they may wait is decided with their groups.
    waiting: Waiting,
    /// The times of Kafka's groups count from here.
    began: Instant,
    /// The metadata index as of which the topics of the groups are known.
    topics_as_of: u64,
    counts: watch::Sender<GroupCounts>,
}

/// Coordinates until the node stops.
pub(super) async fn run(
    member: Weak<Member>,
    partition: PartitionId,
    mut queue: mpsc::Receiver<Job>,
    counts: watch::Sender<GroupCounts>,
) {
    let (rows, sessions, waiting) = (Rows::default(), Sessions::default(), Waiting::default());
    let mut actor =
        Actor { member, partition, rows, sessions, waiting, began: Instant::now(), topics_as_of: 0, counts };
    let mut ticks = every(TICK);
    let mut jobs = Vec::new();
    loop {
        tokio::select! {
            // Heartbeats in the queue come first: their members must not be removed as silent.
            biased;
            count = queue.recv_many(&mut jobs, JOBS_PER_TURN_MAX) => if count == 0 { return },
            _ = ticks.tick(), if !actor.sessions.is_empty() || actor.rows.state.has_kafka_members() => {}
        }
        let Some(member) = actor.member.upgrade() else { return };
        actor.turn(&member, std::mem::take(&mut jobs)).await;
    }
}

impl Actor {
    async fn turn(&mut self, member: &Arc<Member>, queued: Vec<Job>) {
        // If the queue may hold more requests, heartbeats of silent members may be among them.
        let may_remove = queued.len() < JOBS_PER_TURN_MAX;
        let (mut jobs, mut asked, mut told) = (Vec::new(), Vec::new(), Vec::new());
        for job in queued {
            match job {
                Job::Own(job) => jobs.push(job),
                Job::Kafka(job) => asked.push(self.waiting.admit(job)),
                Job::Offsets(answer) => told.push(answer),
            }
        }
        if !told.is_empty() {
            // Also those that another coordinator has written since this one last had a request.
            self.topics_as_of = 0;
        }
        let led = find(member, self.partition).and_then(|group| {
            group.check_leader().map_err(|error| errors::of_proposal(self.partition, &error))?;
            Ok(group)
        });
        let outcome = match led {
            Ok(group) => self.decide_all(member, &group, jobs, asked, may_remove).await,
            Err(error) => Err((error, jobs.into_iter().map(|job| job.answer).collect())),
        };
        if let Err((error, unanswered)) = outcome {
            tracing::debug!(partition = %self.partition, %error, "a coordinator's turn failed");
            let unanswered: Vec<Answer> = unanswered;
            for answer in unanswered {
                drop(answer.send(Err(error.clone())));
            }
            self.sessions.end(&error);
            self.waiting.end(&error);
            self.rows = Rows::default();
            return;
        }
        for answer in told {
            drop(answer.send(self.rows.state.committed_offsets().collect()));
        }
    }

    async fn decide_all(
        &mut self,
        member: &Arc<Member>,
        group: &PartitionReplica,
        jobs: Vec<OwnJob>,
        asked: Vec<Asked>,
        may_remove: bool,
    ) -> Result<(), (ApiError, Vec<Answer>)> {
        let now = Instant::now();
        let since_begun = now.saturating_duration_since(self.began);
        let topics = KnownTopics::of(member);
        let is_stale = self.topics_as_of != topics.metadata_index();
        for job in &jobs {
            if let GroupRequest::Heartbeat(heartbeat) = &job.request
                && self.rows.state.check_own(&job.by, &job.request).is_ok()
            {
                self.sessions.heard_again(heartbeat, &job.connection, now);
            }
        }
        let is_idle = jobs.is_empty() && asked.is_empty() && !is_stale && !self.rows.state.is_due(since_begun);
        if is_idle && self.sessions.over(&self.rows.state, now).is_empty() {
            self.forget_abandoned(since_begun);
            self.sessions.answer(&self.rows.state, now);
            return Ok(());
        }
        let caught_up = self.rows.catch_up(group, self.partition).await;
        let was_behind = match caught_up {
            Ok(was_behind) => was_behind,
            Err(error) => return Err((error, jobs.into_iter().map(|job| job.answer).collect())),
        };
        if was_behind {
            self.sessions.follow(&self.rows.state, Instant::now());
            for ticket in self.waiting.restart(&asked) {
                self.rows.state.abandon(ticket, since_begun);
            }
        }
        let over = if may_remove { self.sessions.over(&self.rows.state, now) } else { Vec::new() };
        let mut lost = over.len() as u64;
        for (group, id, reason) in over {
            tracing::info!(%group, member = %id, reason, "a member was removed from its consumer group");
            self.rows.state.remove(&group, id, &topics);
        }
        if is_stale || was_behind {
            self.rows.state.refresh(&topics);
            self.rows.state.refresh_modern(&topics, since_begun);
        }
        self.topics_as_of = topics.metadata_index();
        let now_ms = member.replicas.environment().clock.now_ms();
        let mut answers = Vec::with_capacity(jobs.len());
        let mut commits = 0;
        for job in jobs {
            let is_commit = matches!(job.request, GroupRequest::Commit { .. });
            if let Some(decided) = self.decide(job, &topics, now_ms) {
                commits += u64::from(is_commit && matches!(decided.1, Outcome::Known(Ok(_))));
                answers.push(decided);
            }
        }
        for Asked { ticket, by, request } in asked {
            commits += u64::from(matches!(request, KafkaRequest::Commit { .. }));
            self.rows.state.ask_for(&by, ticket, request, &topics, since_begun);
        }
        // After the requests of this turn, whose clients may have gone, too.
        self.forget_abandoned(since_begun);
        let over = if may_remove { self.rows.state.expire(since_begun) } else { Vec::new() };
        lost += over.len() as u64;
        for (group, id, reason) in over {
            tracing::info!(%group, member = id, reason, "a Kafka client was removed from its consumer group");
        }
        let members_changed = match self.rows.write(group, self.partition, now_ms).await {
            Ok(members_changed) => members_changed,
            Err(error) => return Err((error, answers.into_iter().map(|(answer, _)| answer).collect())),
        };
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
        self.waiting.answer(self.rows.state.take_answers());
        for (answer, outcome) in answers {
            let outcome = match outcome {
                // Later decisions of this turn may have changed the assignment.
                Outcome::Member(group, id) => self.assignment(&group, id),
                Outcome::Known(outcome) => outcome,
            };
            drop(answer.send(outcome));
        }
        self.sessions.answer(&self.rows.state, now);
        self.rows.rewrite(group, self.partition, &topics, now_ms).await.map_err(|error| (error, Vec::new()))
    }

    fn forget_abandoned(&mut self, since_begun: Duration) {
        for ticket in self.waiting.take_abandoned() {
            self.rows.state.abandon(ticket, since_begun);
        }
    }

    fn assignment(&self, group: &Name, member: MemberId) -> Result<GroupResponse, ApiError> {
        let gone = || ApiError::from(Refusal::UnknownMember { group: group.clone(), member });
        self.rows.state.assignment(group, member).map(GroupResponse::Assignment).ok_or_else(gone)
    }

    /// Decides one request. `None` if its answer waits.
    fn decide(&mut self, job: OwnJob, topics: &KnownTopics, now_ms: i64) -> Option<(Answer, Outcome)> {
        let OwnJob { request, by, connection, answer } = job;
        let state = &mut self.rows.state;
        let handled = state.handle_for(&by, &request, topics, now_ms).map_err(ApiError::from);
        let GroupRequest::Heartbeat(heartbeat) = &request else { return Some((answer, Outcome::Known(handled))) };
        if handled.is_err() {
            return Some((answer, Outcome::Known(handled)));
        }
        let (group, id, now) = (heartbeat.group.clone(), heartbeat.member, Instant::now());
        self.sessions.heard(heartbeat, connection, now);
        let third = state.member(&group, id).map_or(Duration::ZERO, |member| member.settings.session_timeout / 3);
        let max_wait = heartbeat.max_wait.min(third);
        if !max_wait.is_zero() && state.epoch(&group, id) == Some(heartbeat.epoch) {
            self.sessions.park(heartbeat, max_wait, answer, now);
            return None;
        }
        Some((answer, Outcome::Member(group, id)))
    }
}

/// The answer to a request, given once all decisions of the turn are saved.
enum Outcome {
    Known(Result<GroupResponse, ApiError>),
    /// The assignment that the member has then.
    Member(Name, MemberId),
}
