//! A pipelined AppendEntries session to one peer: requests are sent without waiting for earlier responses.

use std::{
    collections::VecDeque,
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::{Stream, StreamExt};
use openraft::{
    errors::{RPCError, Unreachable},
    raft::{AppendEntriesRequest, AppendError, AppendResult},
};
use quorate_cluster_config::GroupKind;
use quorate_log_engine::{BackgroundBudget, BackgroundWork};
use tokio::time::{Instant, Sleep, sleep};

use super::{
    IsOld, IsVoter,
    notice_delay::{DELAY_MIN, NoticeDelay},
};
use crate::{
    append_session::has_records,
    background::yield_to_appends,
    bandwidth_limit::BandwidthLimit,
    codec,
    timer::tick_before,
    transport::{Lane, PeerTransport, Route, Session},
    types::{LogId, TypeConfig},
};

/// Maximum bytes in flight in one session. Above this limit, no further request is taken from Raft.
const IN_FLIGHT_BYTES_MAX: usize = 16 << 20;
/// Maximum requests in flight in one session.
pub(crate) const IN_FLIGHT_REQUESTS_MAX: usize = 256;
/// A session on the bulk lane returns to the append lane after this many requests in a row whose entries were in
/// memory. Each change of lane costs a round trip.
pub(super) const CAUGHT_UP_AFTER: u32 = 16;
/// A session is closed if a response is outstanding and none has arrived for this long.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The notifications of all partitions are sent at multiples of this time, so that they share wake-ups and writes.
const COMMIT_NOTICE_STEP: Duration = Duration::from_millis(20);

pub(super) type Rpc = RPCError<TypeConfig>;

pub(super) fn unreachable(error: impl std::error::Error + Send + Sync + 'static) -> Rpc {
    RPCError::Unreachable(Unreachable::new(&io::Error::other(error.to_string())))
}

/// Opens sessions, and selects the lane for each request.
#[derive(Clone)]
pub(super) struct LaneSelector {
    pub(super) transport: Arc<dyn PeerTransport>,
    pub(super) route: Route,
    pub(super) is_old: IsOld,
    pub(super) catch_up: BandwidthLimit,
    pub(super) background: Arc<BackgroundBudget>,
    pub(super) is_voter: IsVoter,
    /// The peer has acknowledged all entries before this log index.
    pub(super) acknowledged: Arc<AtomicU64>,
}

impl LaneSelector {
    /// Logs an error if the peer has lost entries it had acknowledged. openraft sends them again: see
    /// `allow_log_reversion`.
    fn note(&self, answer: &AppendResult<TypeConfig>) {
        match answer {
            Ok(matched) => {
                let end = matched.map_or(0, |matched| matched.index + 1);
                self.acknowledged.fetch_max(end, Ordering::Relaxed);
            }
            Err(AppendError::Conflict { log_id: at, .. }) if at.index < self.acknowledged.load(Ordering::Relaxed) => {
                self.acknowledged.store(0, Ordering::Relaxed);
                let Route { kind, to: replica, node, .. } = self.route;
                tracing::error!(
                    %replica, %node, ?kind, log_index = at.index,
                    "a replica has lost entries that it had acknowledged as durable; resending them: check its disk"
                );
            }
            Err(_) => {}
        }
    }

    /// Waits until entries from the disk may be sent.
    async fn throttle(&self, bytes: u64) {
        // Commits may be waiting for a voter.
        if self.route.kind == GroupKind::Partition && !(self.is_voter)(self.route.to) {
            yield_to_appends(&self.background, BackgroundWork::CatchUp, bytes).await;
        }
        self.catch_up.spend(bytes).await;
    }

    async fn open(&self, lane: Lane) -> Result<Session, Rpc> {
        let opening = tokio::time::timeout(ANSWER_TIMEOUT, self.transport.open_session(self.route, lane));
        opening.await.map_err(unreachable)?.map_err(unreachable)
    }
}

/// One AppendEntries session, which sends requests while it receives responses. Both are polled by the same future, so
/// that dropping the responses immediately drops the request stream and the lock it holds.
///
/// Entries that are no longer in memory use the bulk lane, so that new appends do not wait behind them. The lane
/// changes only when no request is in flight: requests keep their order within a lane, not across lanes.
pub(super) struct Pipeline<S> {
    session: Session,
    way: LaneSelector,
    lane: Lane,
    /// On the bulk lane: requests in a row whose entries were in memory.
    in_memory: u32,
    /// A request that waits for the lane to change.
    held: Option<AppendEntriesRequest<TypeConfig>>,
    input: Option<S>,
    /// The requests in flight, oldest first.
    in_flight: VecDeque<InFlight>,
    /// The bytes of these requests.
    bytes: usize,
    /// The time of the last response.
    answered: Instant,
    /// Fires when a response may be overdue. It is reset only then, because resetting a timer for each response costs
    /// more than the response.
    silence: Pin<Box<Sleep>>,
    /// Responses that arrived while a request was being sent; at most as many as there are requests in flight.
    answers: VecDeque<Bytes>,
    /// The last entry of the last request that was sent. `None` before the first one.
    sent: Option<Option<LogId>>,
    /// A pending commit notification. It is sent only if no other request carries the same information.
    notice: Option<CommitNotice>,
    /// Fires when a commit notification may have waited too long, if `armed` is set.
    notice_timer: Pin<Box<Sleep>>,
    armed: bool,
    notice_delay: NoticeDelay,
}

/// A notification that all entries sent to the peer are committed. The next request carries the same information, so a
/// busy partition saves one message per record. Only follower reads wait for it.
struct CommitNotice {
    request: AppendEntriesRequest<TypeConfig>,
    due: Instant,
}

/// The state kept for a request until its response arrives.
struct InFlight {
    bytes: usize,
    previous: Option<LogId>,
    last: Option<LogId>,
    sent: Instant,
}

impl InFlight {
    /// Returns true if the response can belong to this request. Raft relies on it to determine which entries are
    /// durable on the peer.
    fn fits(&self, answer: &AppendResult<TypeConfig>) -> bool {
        match answer {
            Ok(matched) => self.previous <= *matched && *matched <= self.last,
            Err(AppendError::Conflict { log_id: at, .. }) => self.previous == Some(*at),
            Err(AppendError::HigherVote(_)) => true,
        }
    }
}

impl<S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin> Pipeline<S> {
    pub(super) async fn open(way: LaneSelector, lane: Lane, input: S) -> Result<Self, Rpc> {
        Ok(Self {
            session: way.open(lane).await?,
            way,
            lane,
            in_memory: 0,
            held: None,
            input: Some(input),
            in_flight: VecDeque::new(),
            bytes: 0,
            answered: Instant::now(),
            silence: Box::pin(sleep(ANSWER_TIMEOUT)),
            answers: VecDeque::new(),
            sent: None,
            notice: None,
            notice_timer: Box::pin(sleep(DELAY_MIN)),
            notice_delay: NoticeDelay::default(),
            armed: false,
        })
    }

    pub(super) async fn next(&mut self) -> Option<Result<AppendResult<TypeConfig>, Rpc>> {
        loop {
            if let Some(answer) = self.answers.pop_front() {
                return Some(self.take(answer));
            }
            if self.in_flight.is_empty()
                && let Some(held) = self.held.take()
            {
                if let Err(error) = Box::pin(self.change_lane(&held)).await {
                    return Some(Err(error));
                }
                continue;
            }
            if self.input.is_none()
                && let Some(notice) = self.notice.take()
                && let Err(error) = self.send(&notice.request).await
            {
                return Some(Err(error));
            }
            if self.input.is_none() && self.in_flight.is_empty() {
                return None;
            }
            let room = self.held.is_none() && self.in_flight.is_empty()
                || self.held.is_none()
                    && self.bytes < IN_FLIGHT_BYTES_MAX
                    && self.in_flight.len() < IN_FLIGHT_REQUESTS_MAX;
            let waiting = !self.in_flight.is_empty();
            let overdue = self.in_flight.front().map(|oldest| oldest.sent.max(self.answered) + ANSWER_TIMEOUT);
            let input = self.input.as_mut().filter(|_| room);
            let more = input.is_some();
            tokio::select! {
                biased;
                answer = self.session.answers.next(), if waiting => {
                    let Some(answer) = answer else {
                        return Some(Err(unreachable(io::Error::other("the stream to the peer was disconnected"))));
                    };
                    self.answers.push_back(answer);
                }
                request = async { match input { Some(input) => input.next().await, None => None } }, if more => {
                    let Some(request) = request else {
                        self.input = None;
                        continue;
                    };
                    self.notice = None;
                    if self.lane_for(&request) != self.lane {
                        self.held = Some(request);
                    } else if self.is_commit_notice(&request) {
                        self.keep(request);
                    } else if let Err(error) = self.send(&request).await {
                        return Some(Err(error));
                    }
                }
                () = self.notice_timer.as_mut(), if self.armed => {
                    self.armed = false;
                    if let Some(notice) = self.notice.take() {
                        if notice.due > Instant::now() {
                            self.keep_until(notice);
                        } else if let Err(error) = self.send(&notice.request).await {
                            return Some(Err(error));
                        }
                    }
                }
                () = self.silence.as_mut(), if waiting => {
                    let overdue = overdue.unwrap_or_else(Instant::now);
                    if overdue <= Instant::now() {
                        return Some(Err(unreachable(io::Error::other("the peer is not responding"))));
                    }
                    self.silence.as_mut().reset(overdue);
                }
            }
        }
    }

    /// Returns true if a request is only a commit notification. The first request of a session may be a probe of the
    /// peer's log.
    fn is_commit_notice(&self, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        // Metadata entries are rare, and every node waits for them.
        self.way.route.kind == GroupKind::Partition
            && request.entries.is_empty()
            && self.sent == Some(request.prev_log_id)
            && request.leader_commit >= request.prev_log_id
    }

    fn keep(&mut self, request: AppendEntriesRequest<TypeConfig>) {
        let delay = self.notice_delay.get(|| self.way.transport.has_follower_reads(self.way.route.node));
        let due = tick_before(Instant::now() + delay, COMMIT_NOTICE_STEP);
        self.keep_until(CommitNotice { request, due });
    }

    fn keep_until(&mut self, notice: CommitNotice) {
        // Resetting the timer for each record costs more than letting it fire early.
        if !self.armed || notice.due < self.notice_timer.deadline() {
            self.notice_timer.as_mut().reset(notice.due);
            self.armed = true;
        }
        self.notice = Some(notice);
    }

    /// The lane a request belongs on.
    fn lane_for(&mut self, request: &AppendEntriesRequest<TypeConfig>) -> Lane {
        let first = request.entries.first().map(|entry| entry.log_id.index);
        match (self.lane, first) {
            (Lane::Heartbeat, _) | (_, None) => self.lane,
            (Lane::Append, Some(first)) if (self.way.is_old)(first) => Lane::Bulk,
            (Lane::Append, Some(_)) => Lane::Append,
            (Lane::Bulk, Some(first)) if (self.way.is_old)(first) => {
                self.in_memory = 0;
                Lane::Bulk
            }
            (Lane::Bulk, Some(_)) => {
                self.in_memory += 1;
                if self.in_memory < CAUGHT_UP_AFTER { Lane::Bulk } else { Lane::Append }
            }
        }
    }

    /// Opens a session on the lane of the request, which is then sent.
    async fn change_lane(&mut self, request: &AppendEntriesRequest<TypeConfig>) -> Result<(), Rpc> {
        self.lane = if self.lane == Lane::Bulk { Lane::Append } else { Lane::Bulk };
        self.in_memory = 0;
        self.session = self.way.open(self.lane).await?;
        self.send(request).await
    }

    /// Passes a request to the transport. Responses are received meanwhile, because a peer that cannot send its
    /// responses stops accepting requests.
    async fn send(&mut self, request: &AppendEntriesRequest<TypeConfig>) -> Result<(), Rpc> {
        let (parts, bytes) = codec::encode_append(request);
        // The wait for the rate limit must not be part of the log read: openraft holds back a purge, and all commands
        // behind it, until the reads of a closed session have ended. Probes do not wait, because commits may depend on
        // them.
        match request.entries.len() {
            _ if self.lane != Lane::Bulk || self.in_memory > 0 => {}
            0 => {}
            1 if self.sent.is_none() => self.way.catch_up.owe(bytes as u64),
            _ => Box::pin(self.way.throttle(bytes as u64)).await,
        }
        let previous = request.prev_log_id;
        let last = request.entries.last().map(|entry| entry.log_id).or(previous);
        self.sent = Some(last);
        let sent = Instant::now();
        if !request.entries.is_empty() {
            self.notice_delay.record(request.entries.iter().all(has_records), sent);
        }
        self.in_flight.push_back(InFlight { bytes, previous, last, sent });
        self.bytes += bytes;
        let mut sending = self.session.requests.send(parts);
        // Lazy, because nearly all requests are accepted in the first poll.
        let mut deadline = std::pin::pin!(async { Box::pin(sleep(ANSWER_TIMEOUT)).await });
        loop {
            let room = self.answers.len() < self.in_flight.len();
            tokio::select! {
                biased;
                sent = &mut sending => return sent.map_err(unreachable),
                answer = self.session.answers.next(), if room => match answer {
                    Some(answer) => self.answers.push_back(answer),
                    None => return Err(unreachable(io::Error::other("the stream to the peer was disconnected"))),
                },
                () = &mut deadline => {
                    return Err(unreachable(io::Error::other("the peer is not accepting further requests")));
                }
            }
        }
    }

    fn take(&mut self, answer: Bytes) -> Result<AppendResult<TypeConfig>, Rpc> {
        self.answered = Instant::now();
        let request = self.in_flight.pop_front();
        if self.in_flight.is_empty() {
            // A node has thousands of idle sessions.
            self.in_flight = VecDeque::new();
            self.answers.shrink_to_fit();
        }
        self.bytes -= request.as_ref().map_or(0, |request| request.bytes);
        let answer = codec::decode_reply(answer).map_err(unreachable)?;
        if request.is_some_and(|request| request.fits(&answer)) {
            self.way.note(&answer);
            Ok(answer)
        } else {
            Err(unreachable(io::Error::other("the peer's response does not match the request")))
        }
    }
}
