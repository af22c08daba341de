//! The public handle of a member of a consumer group.

mod follow;
mod transactional;

use std::{
    collections::BTreeMap,
    fmt,
    num::NonZeroUsize,
    sync::{Arc, atomic::Ordering::AcqRel},
    time::{Duration, Instant},
};

use futures::{Stream, StreamExt, TryStreamExt, stream};
use quorate_cluster_config::{Name, PartitionId, TopicName, limits::OFFSETS_PER_COMMIT_MAX};
use quorate_protocol::{Committer, ErrorCode, GroupRequest, MemberId};

use tokio::time::timeout_at;

use super::{
    CommitMode, Lag, RebalanceEvent,
    builder::OnRebalance,
    membership::{Membership, Shared},
};
use crate::{
    consumer::{ConsumedRecord, Engine, OFFSETS_IN_FLIGHT_MAX, Position, Unreadable, not_read},
    error::Error,
    time::bounded,
};
pub(super) use transactional::Binding;

/// The time that a stream waits for records before it checks for other work.
const STREAM_WAIT: Duration = Duration::from_secs(60);

/// The member's read and commit settings.
#[derive(Default)]
pub(super) struct Settings {
    pub(super) from: Position,
    pub(super) commit_mode: CommitMode,
    pub(super) on_rebalance: Option<OnRebalance>,
    /// Present if only transactions commit processed records.
    pub(super) binding: Option<Binding>,
}

/// A member of a consumer group, which reads its assigned share of the partitions of the subscribed topics.
///
/// Each record is delivered to one member, at least once. The offsets of processed records are [committed](CommitMode)
/// and replicated like records. Partitions are assigned and revoked during [`poll`](Self::poll), so a member that polls
/// too infrequently delays the others and is removed after the rebalance timeout. Heartbeats are sent in the
/// background.
pub struct GroupConsumer {
    engine: Engine,
    membership: Membership,
    settings: Settings,
    incarnation: u64,
    /// The assignment that this consumer follows: its member id and epoch.
    followed: Option<(MemberId, u64)>,
    /// The time of the next attempt to start partitions that failed to start.
    retry_at: Option<Instant>,
    /// New partitions were started, and no poll has returned since then.
    took_up: bool,
    topics: BTreeMap<PartitionId, Arc<TopicName>>,
    /// Per partition, the offset after the last record handed out.
    handed_out: BTreeMap<PartitionId, u64>,
    /// The offsets after processed records that are not committed yet.
    processed: BTreeMap<PartitionId, u64>,
    committed_at: Instant,
}

impl fmt::Debug for GroupConsumer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("GroupConsumer")
            .field("group", &self.shared().group)
            .field("engine", &self.engine)
            .finish()
    }
}

impl GroupConsumer {
    pub(super) fn new(engine: Engine, membership: Membership, settings: Settings) -> Self {
        Self {
            engine,
            membership,
            settings,
            incarnation: 0,
            followed: None,
            retry_at: None,
            took_up: false,
            topics: BTreeMap::new(),
            handed_out: BTreeMap::new(),
            processed: BTreeMap::new(),
            committed_at: Instant::now(),
        }
    }

    fn shared(&self) -> &Arc<Shared> {
        &self.membership.shared
    }

    /// Returns the next records from one of the assigned partitions, in order. The result is empty if no records arrive
    /// within `timeout`. It is also empty once after new partitions are assigned, before any of their records are
    /// returned, so that an application that stores offsets with its results can [seek](Self::seek) first. Calling this
    /// marks all records from earlier polls as processed.
    ///
    /// # Errors
    /// The error of a single partition (as with [`Consumer::poll`](crate::Consumer::poll)), of the group coordinator,
    /// or of a commit under [`CommitMode::AfterProcessing`]. The next poll retries.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<ConsumedRecord>, Error> {
        self.poll_at_most(timeout, NonZeroUsize::MAX).await
    }

    /// Like [`poll`](Self::poll), but returns at most `count` records, for an application that processes them slowly.
    ///
    /// # Errors
    /// Same as [`poll`](Self::poll).
    pub async fn poll_at_most(&mut self, timeout: Duration, count: NonZeroUsize) -> Result<Vec<ConsumedRecord>, Error> {
        self.note_processed();
        self.engine.forget_unreadable();
        let deadline = Instant::now() + bounded(timeout);
        loop {
            if self.follow().await? {
                return Ok(Vec::new());
            }
            if !self.commit_as_member(deadline).await? {
                match Instant::now() >= deadline {
                    true => return Ok(Vec::new()),
                    false => continue,
                }
            }
            let shared = Arc::clone(self.shared());
            let until = self.next_work_due().map_or(deadline, |due| due.min(deadline));
            tokio::select! {
                // A gap needs no processing.
                gap = self.engine.make_some_ready(until) => self.processed.extend(gap?),
                () = shared.news.notified() => continue,
            }
            let records = self.engine.take_some_ready(count.get());
            if let Some(last) = records.last() {
                self.hand_out(last.id, self.engine.offset_after(last));
                return Ok(records);
            }
            if Instant::now() >= deadline {
                return Ok(records);
            }
        }
    }

    /// Returns an endless stream of records. Each record counts as processed once the next one is requested. The stream
    /// also yields the errors that [`poll`](Self::poll) would return.
    pub fn stream(&mut self) -> impl Stream<Item = Result<ConsumedRecord, Error>> + '_ {
        stream::unfold(self, |consumer| async move { Some((consumer.next_record().await, consumer)) })
    }

    async fn next_record(&mut self) -> Result<ConsumedRecord, Error> {
        self.note_processed();
        self.engine.forget_unreadable();
        let record = loop {
            let shared = Arc::clone(self.shared());
            // Between the records of one fetch there is seldom other work, so skip it.
            let has_work = self.next_work_due().is_some_and(|due| due <= Instant::now())
                || shared.has_news.swap(false, AcqRel)
                || self.settings.binding.as_ref().is_some_and(Binding::must_rewind);
            if !has_work && let Some(record) = self.engine.take_ready() {
                break record;
            }
            self.follow().await?;
            if !self.commit_as_member(Instant::now() + STREAM_WAIT).await? {
                continue;
            }
            if let Some(record) = self.engine.take_ready() {
                break record;
            }
            let until = self.next_work_due().unwrap_or_else(|| Instant::now() + STREAM_WAIT);
            tokio::select! {
                gap = self.engine.make_some_ready(until) => self.processed.extend(gap?),
                () = shared.news.notified() => {}
            }
        };
        self.hand_out(record.id, self.engine.offset_after(&record));
        Ok(record)
    }

    /// Returns the records that cannot be decoded, if the last poll failed because of them.
    #[must_use]
    pub fn unreadable(&self) -> Option<&Unreadable> {
        self.engine.unreadable()
    }

    /// Like [`Consumer::skip_unreadable`](crate::Consumer::skip_unreadable). The skipped records count as returned, so
    /// they are committed like the records of a poll, and no other member encounters them again.
    pub fn skip_unreadable(&mut self) -> Option<Unreadable> {
        let skipped = self.engine.skip_unreadable()?;
        self.hand_out(skipped.partition, skipped.offsets.end);
        Some(skipped)
    }

    /// Returns the partitions currently assigned to this member.
    #[must_use]
    pub fn assignment(&self) -> Vec<PartitionId> {
        self.engine.partitions().collect()
    }

    /// Returns the topic name of an assigned partition.
    #[must_use]
    pub fn topic(&self, partition: PartitionId) -> Option<&TopicName> {
        self.topics.get(&partition).map(Arc::as_ref)
    }

    /// Returns the member id, or `None` while the consumer is not a member of the group.
    #[must_use]
    pub fn member(&self) -> Option<MemberId> {
        self.shared().told().member
    }

    /// Returns the epoch of the current assignment. A partition is never assigned to two members in the same epoch.
    /// Returns `None` before the first assignment, and after a loss of membership until a poll has applied the next
    /// assignment.
    #[must_use]
    pub fn epoch(&self) -> Option<u64> {
        self.followed.filter(|(member, _)| self.member() == Some(*member)).map(|(_, epoch)| epoch)
    }

    /// Returns the offset of the next record that will be polled from a partition, or `None` if the partition is not
    /// assigned.
    #[must_use]
    pub fn position(&self, partition: PartitionId) -> Option<u64> {
        self.engine.position(partition)
    }

    /// Moves the read position in a partition, for example to an offset that was stored with the results. The committed
    /// offset does not change; to rewind the group, see [`Client::reset_group`](crate::Client::reset_group).
    ///
    /// # Errors
    /// [`ErrorCode::UnknownPartition`](crate::ErrorCode::UnknownPartition) if the partition is not assigned, or any
    /// error from looking up the offset.
    pub async fn seek(&mut self, partition: PartitionId, position: Position) -> Result<(), Error> {
        if !self.engine.reads(partition) {
            return Err(not_read("seek in", partition));
        }
        let offset = position.resolve(self.engine.client(), partition, self.engine.settings()).await?;
        self.engine.seek(partition, offset, position == Position::First);
        self.handed_out.remove(&partition);
        Ok(())
    }

    /// Takes back a record of the last poll, and the later ones of its partition. They are returned again, and only the
    /// records before them count as processed.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if the record is not from the last poll, or already counts as processed.
    pub fn put_back(&mut self, record: &ConsumedRecord) -> Result<(), Error> {
        let is_processed = self.processed.get(&record.id).is_some_and(|next| record.offset < *next);
        let Some(next) = self.handed_out.get_mut(&record.id).filter(|next| record.offset < **next && !is_processed)
        else {
            return Err(Error::InvalidArgument("only a record of the last poll can be put back".to_owned()));
        };
        *next = record.offset;
        self.engine.seek(record.id, record.offset, false);
        Ok(())
    }

    /// Stops fetching a partition until [`resume`](Self::resume) is called. The partition stays assigned to this
    /// member.
    ///
    /// # Errors
    /// [`ErrorCode::UnknownPartition`](crate::ErrorCode::UnknownPartition) if the partition is not assigned.
    pub fn pause(&mut self, partition: PartitionId) -> Result<(), Error> {
        if self.engine.set_paused(partition, true) { Ok(()) } else { Err(not_read("pause", partition)) }
    }

    /// Resumes a paused partition.
    ///
    /// # Errors
    /// [`ErrorCode::UnknownPartition`](crate::ErrorCode::UnknownPartition) if the partition is not assigned.
    pub fn resume(&mut self, partition: PartitionId) -> Result<(), Error> {
        if self.engine.set_paused(partition, false) { Ok(()) } else { Err(not_read("resume", partition)) }
    }

    /// Returns the lag of each assigned partition.
    ///
    /// # Errors
    /// [`Error::TimedOut`] if one of the partitions has no leader before the timeout.
    pub async fn lag(&self) -> Result<BTreeMap<PartitionId, Lag>, Error> {
        let client = self.engine.client();
        let isolation = self.engine.settings().isolation;
        let positions = self.engine.partitions().filter_map(|id| Some((id, self.engine.position(id)?)));
        stream::iter(positions.collect::<Vec<_>>())
            .map(|(id, offset)| async move { Ok((id, client.lag_isolated(id, offset, isolation).await?)) })
            .buffer_unordered(OFFSETS_IN_FLIGHT_MAX)
            .try_collect()
            .await
    }

    /// Commits the offsets of all records returned so far, and of the gaps that polls have passed.
    /// Returns once the commit is durable on a majority of replicas.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`UnknownMember`](crate::ErrorCode::UnknownMember) or
    /// [`MemberFenced`](crate::ErrorCode::MemberFenced) if a partition is no longer assigned to this member;
    /// [`Error::TimedOut`] if the coordinator does not respond in time. It is safe to retry a commit.
    /// [`Error::InvalidArgument`] if the member is [transactional](crate::GroupConsumerBuilder::transactional).
    pub async fn commit(&mut self) -> Result<(), Error> {
        self.require_unbound()?;
        self.note_processed();
        self.commit_processed().await
    }

    /// Commits the offsets of processed records, releases the partitions and leaves the group, so that other members
    /// take over immediately. A static member does not leave. The most recently returned records do not count as
    /// processed: call [`commit`](Self::commit) first if they have been.
    ///
    /// # Errors
    /// Same as [`commit`](Self::commit), except with [`CommitMode::Manual`]. The member leaves the group even if the
    /// commit fails.
    pub async fn close(mut self) -> Result<(), Error> {
        // First the event: the application may still hold results of what is committed next.
        let partitions = self.assignment();
        self.tell(RebalanceEvent::Revoked(partitions));
        let committed = match self.settings.commit_mode {
            CommitMode::Manual => Ok(()),
            _ => self.commit_processed().await,
        };
        let left = self.membership.leave().await;
        committed.and(left)
    }

    /// Commits specific offsets, for example after processing part of a poll's records. Each is the offset of the next
    /// record to read. Returns once the commit is durable on a majority of replicas. An offset below the committed
    /// offset has no effect.
    ///
    /// # Errors
    /// Same as [`commit`](Self::commit).
    pub async fn commit_offsets(&mut self, offsets: &[(PartitionId, u64)]) -> Result<(), Error> {
        self.require_unbound()?;
        self.send_commit(offsets).await
    }

    fn require_unbound(&self) -> Result<(), Error> {
        let message = "a transactional member commits only in transactions; call Transaction::commit_positions";
        self.settings.binding.as_ref().map_or(Ok(()), |_| Err(Error::InvalidArgument(message.to_owned())))
    }

    fn hand_out(&mut self, partition: PartitionId, next_offset: u64) {
        self.handed_out.insert(partition, next_offset);
        self.settings.binding.iter_mut().for_each(Binding::note_returned);
    }

    fn note_processed(&mut self) {
        self.processed.append(&mut self.handed_out);
    }

    fn tell(&mut self, event: RebalanceEvent) {
        let (RebalanceEvent::Assigned(partitions)
        | RebalanceEvent::Revoked(partitions)
        | RebalanceEvent::Lost(partitions)) = &event;
        if let Some(listener) = &mut self.settings.on_rebalance
            && !partitions.is_empty()
        {
            listener(&event);
        }
    }

    fn next_commit(&self) -> Option<Instant> {
        match self.settings.commit_mode {
            CommitMode::Interval(interval) if !self.processed.is_empty() => Some(self.committed_at + bounded(interval)),
            _ => None,
        }
    }

    /// Returns the time at which work other than reading is next due.
    fn next_work_due(&self) -> Option<Instant> {
        let retry_at = self.retry_at.filter(|_| !self.delays_rebalance());
        [self.next_commit(), retry_at].into_iter().flatten().min()
    }

    async fn commit_if_due(&mut self) -> Result<(), Error> {
        match self.settings.commit_mode {
            CommitMode::Interval(_) if self.next_commit().is_some_and(|due| due <= Instant::now()) => {
                if let Err(error) = self.commit_processed().await {
                    tracing::warn!(group = %self.shared().group, %error, "failed to commit offsets; will retry");
                }
                Ok(())
            }
            CommitMode::AfterProcessing => self.commit_processed().await,
            CommitMode::Interval(_) | CommitMode::Manual => Ok(()),
        }
    }

    /// Commits if a commit is due. Returns `false` if this member was removed from the group, as happens after a long
    /// suspension. In that case it first waits, until the deadline at most, for the heartbeat task to notice and
    /// rejoin.
    async fn commit_as_member(&mut self, deadline: Instant) -> Result<bool, Error> {
        match self.commit_if_due().await {
            Err(error) if error.code() == Some(ErrorCode::UnknownMember) => {
                let shared = self.shared();
                shared.changed.notify_one();
                drop(timeout_at(deadline.into(), shared.news.notified()).await);
                Ok(false)
            }
            committed => committed.map(|()| true),
        }
    }

    fn offsets_to_commit(&mut self) -> Vec<(PartitionId, u64)> {
        // The recovered partition has other records at these offsets, which no member has processed.
        for partition in self.engine.take_lost() {
            self.processed.remove(&partition);
        }
        self.processed.iter().map(|(id, offset)| (*id, *offset)).collect()
    }

    async fn commit_processed(&mut self) -> Result<(), Error> {
        let wanted = self.offsets_to_commit();
        self.committed_at = Instant::now();
        self.send_commit(&wanted).await?;
        for (partition, offset) in wanted {
            if self.processed.get(&partition) == Some(&offset) {
                self.processed.remove(&partition);
            }
        }
        Ok(())
    }

    async fn send_commit(&self, offsets: &[(PartitionId, u64)]) -> Result<(), Error> {
        let shared = self.shared();
        for chunk in offsets.chunks(OFFSETS_PER_COMMIT_MAX) {
            let Some((member, epoch)) = self.followed else { return Err(no_member(&shared.group)) };
            let request = GroupRequest::Commit {
                group: shared.group.clone(),
                committer: Committer::Member { member, epoch },
                offsets: chunk.iter().map(|(partition, offset)| (*partition, Some(*offset))).collect(),
            };
            shared.client.coordinate(&shared.group, "commit offsets for", request, Duration::ZERO).await?;
        }
        Ok(())
    }
}

/// The error of a commit without an assignment, as before the first poll.
fn no_member(group: &Name) -> Error {
    Error::Refused {
        action: format!("commit offsets for consumer group {group}"),
        place: Box::default(),
        code: ErrorCode::UnknownMember,
        message: "this consumer has no assigned partitions: it was removed from the group or has not polled yet; poll \
             before you commit"
            .into(),
        outcome_unknown: false,
    }
}
