//! A subscription to a topic: it reads existing records first, then new ones as they arrive.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::FutureExt;
use quorate::{Client, Isolation, LoginName, PartitionIndex, TopicInfo};
use tokio::{
    sync::broadcast::error::RecvError,
    time::{Instant, timeout},
};

use super::{
    cursor::Cursor,
    encode::Lines,
    fetch::Fetch,
    outage::{self, Awaited},
    position::replaced,
    read::{Found, Gap, Size, read},
    tail::{Feed, Key},
};
use crate::{
    Shared,
    budget::ReadersBudget,
    caller::Caller,
    host::{Host, Visitor},
    problem::Problem,
};

/// The read size while catching up.
const READ_BYTES: usize = 64 << 10;
const READ: Size = Size { text_bytes: 256 << 10, records: usize::MAX };
/// The backoff after a transient error, such as a partition without a leader.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The next item of a subscription.
#[derive(Debug)]
pub(super) enum Step {
    Records(Lines),
    /// Records are missing or unreadable, and reading resumes after them.
    Gap(Gap),
}

/// A reader of a topic, or of one partition.
#[derive(Debug)]
pub(super) struct Subscriber {
    shared: Shared,
    /// The subscriber's login. No client is kept, because thousands of addresses would each hold connections to the
    /// nodes.
    login: Option<(LoginName, Option<[u8; 32]>)>,
    visitor: Visitor,
    budget: ReadersBudget,
    topic: TopicInfo,
    key: Key,
    /// The partition that is read, if it is one only.
    only: Option<PartitionIndex>,
    /// The record key, if only its records are read. Such a subscriber waits at the leader instead of joining a feed.
    record_key: Option<Bytes>,
    /// The position after the records delivered so far.
    cursor: Cursor,
    /// The partitions that may have records between the cursor and the feed.
    behind: VecDeque<PartitionIndex>,
    /// The partitions among those that did not respond.
    awaited: Awaited,
    /// The partition that has just become available again. It is read without a timeout.
    back: Option<PartitionIndex>,
    /// The size of the last batches that were read.
    read_bytes: usize,
    feed: Option<Feed>,
    /// The time at which the feed was joined.
    joined: Instant,
}

impl Subscriber {
    pub(super) fn new(
        shared: Shared,
        caller: Caller,
        mut topic: TopicInfo,
        only: Option<PartitionIndex>,
        cursor: Cursor,
        isolation: Isolation,
    ) -> Self {
        let key = Key::new(&caller, topic.id, only, isolation);
        // Thousands of subscribers need no lists of replicas.
        topic.partitions = Vec::new();
        let mark = caller.login.as_ref().and_then(|login| shared.host.login_mark(login));
        Self {
            shared,
            login: caller.login.map(|login| (login, mark)),
            visitor: caller.visitor,
            budget: caller.read_bytes,
            topic,
            key,
            only,
            record_key: None,
            cursor,
            behind: VecDeque::new(),
            awaited: Awaited::default(),
            back: None,
            read_bytes: 0,
            feed: None,
            joined: Instant::now(),
        }
    }

    /// Restricts the subscription of one partition to a record key, if there is one.
    pub(super) fn of_key(self, record_key: Option<Bytes>) -> Self {
        Self { record_key, ..self }
    }

    /// Returns the host, which signals shutdown.
    pub(super) fn host(&self) -> Arc<dyn Host> {
        self.shared.host.clone()
    }

    /// Returns the position after the records delivered so far.
    pub(super) fn cursor(&self) -> &Cursor {
        &self.cursor
    }

    /// Waits for the next records, retrying transient errors such as leader changes. An error ends the subscription.
    pub(super) async fn next(&mut self) -> Result<Step, Problem> {
        loop {
            // The backlog of the others may never end.
            if let Some(partition) = self.awaited.next().now_or_never().flatten() {
                self.take_back(partition);
            }
            let problem = match &mut self.feed {
                Some(feed) if self.behind.is_empty() => {
                    let received = tokio::select! {
                        received = feed.recv() => received,
                        Some(partition) = self.awaited.next() => {
                            self.take_back(partition);
                            continue;
                        }
                    };
                    match received {
                        Ok(lines) => {
                            if let Some(step) = self.take(&lines) {
                                return Ok(step);
                            }
                        }
                        Err(RecvError::Lagged(_)) => self.behind = self.cursor.partitions().collect(),
                        // If the cause persists, the next reads report it.
                        Err(RecvError::Closed) => {
                            self.feed = None;
                            // No delay if the feed was long-lived, so that a revoked login is reported promptly.
                            tokio::time::sleep_until(self.joined + RETRY_PAUSE).await;
                        }
                    }
                    continue;
                }
                // Large futures, which only few subscribers need at a time.
                Some(_) => match Box::pin(self.catch_up()).await {
                    Ok(Some(step)) => return Ok(step),
                    Ok(None) => continue,
                    Err(problem) => problem,
                },
                None if self.record_key.is_some() => match Box::pin(self.follow_key()).await {
                    Ok(Some(step)) => return Ok(step),
                    Ok(None) => continue,
                    Err(problem) => problem,
                },
                None => match Box::pin(self.join()).await {
                    Ok(()) => continue,
                    Err(problem) => problem,
                },
            };
            if !problem.retryable {
                return Err(problem);
            }
            tracing::debug!(topic = %self.topic.name, detail = problem.detail, "a subscription is retrying after an error");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Schedules a partition that is available again to be read next.
    fn take_back(&mut self, partition: PartitionIndex) {
        self.behind.push_front(partition);
        self.back = Some(partition);
    }

    /// Returns a client for the subscriber, provided that the presented secret is still valid.
    fn client(&self) -> Result<Client, Problem> {
        if let Some((login, mark)) = &self.login
            // A certificate that names its user does not depend on the user's password.
            && !(self.visitor.certified.as_ref() == Some(login) && *login == LoginName::of_password(login.user.clone()))
            && self.shared.host.login_mark(login) != *mark
        {
            return Err(Problem::not_logged_in(format!(
                "the login {login} was revoked or its secret has changed: log in again"
            )));
        }
        Ok(self.shared.clients.of(self.login.as_ref().map(|(login, _)| login), &self.visitor))
    }

    /// Joins a feed. Earlier records are read afterward, so that none is missed.
    async fn join(&mut self) -> Result<(), Problem> {
        let client = self.client()?;
        let Self { shared, budget, topic, key, .. } = self;
        let within = shared.host.extended(outage::PARTITION_TIMEOUT);
        let feed = shared.tails.join(budget, &client, &topic.name, key, within).await?;
        let now = client.topic(&topic.name).await?;
        if now.id != topic.id {
            return Err(replaced(&topic.name));
        }
        topic.config.partitions = now.config.partitions;
        if self.only.is_none() {
            for new in
                (0..now.config.partitions).filter(|partition| self.cursor.get(*partition).is_none()).collect::<Vec<_>>()
            {
                self.cursor.set(new, 0);
            }
        }
        self.behind = self.cursor.partitions().collect();
        self.feed = Some(feed);
        self.joined = Instant::now();
        Ok(())
    }

    /// Reads one partition from the cursor, and requeues it if there is more.
    async fn catch_up(&mut self) -> Result<Option<Step>, Problem> {
        let Some(&partition) = self.behind.front() else { return Ok(None) };
        if self.awaited.has(partition) {
            self.behind.pop_front();
            return Ok(None);
        }
        let client = self.client()?;
        let next = self.cursor.get(partition).unwrap_or_default();
        let has_no_timeout = self.back.take() == Some(partition) || self.only.is_some();
        let within = self.shared.host.extended(outage::PARTITION_TIMEOUT);
        let Self { budget, topic, key, read_bytes, .. } = self;
        // Each read fetches its batch whole. In steps of 256 KiB, a batch of 8 MiB gave only 68,000 records/s.
        let size = Size { text_bytes: READ.text_bytes.max(*read_bytes / 6), ..READ };
        let isolation = key.isolation;
        let bytes = READ_BYTES;
        let fetch =
            Fetch { budget, client: &client, topic, partition, from: next, isolation, key: None, bytes, timeout: None };
        let reading = read(fetch, size, read_bytes);
        let found = if has_no_timeout { Some(reading.await) } else { timeout(within, reading).await.ok() };
        self.behind.pop_front();
        let Some(found) = found.filter(|found| !found.as_ref().is_err_and(|problem| problem.retryable)) else {
            self.awaited.add(client, topic.name.clone(), partition);
            return Ok(None);
        };
        match found? {
            Found::Records(lines, end) => {
                if lines.next_offset() < end {
                    self.behind.push_back(partition);
                }
                self.cursor.set(partition, lines.next_offset());
                Ok((lines.len() > 0).then_some(Step::Records(lines)))
            }
            Found::Gap(gap) => {
                self.behind.push_back(partition);
                self.cursor.set(partition, gap.to);
                Ok(Some(Step::Gap(gap)))
            }
        }
    }

    /// Reads the next records of the record key. If there are none, it waits for some, without holding memory.
    async fn follow_key(&mut self) -> Result<Option<Step>, Problem> {
        let (Some(key), Some(partition), client) = (&self.record_key, self.only, &self.client()?) else {
            return Ok(None);
        };
        let budget = &self.budget;
        let topic = &self.topic;
        let from = self.cursor.get(partition).unwrap_or_default();
        let isolation = Isolation::Committed;
        let fetch = Fetch {
            budget,
            client,
            topic,
            partition,
            from,
            isolation,
            key: Some(key),
            bytes: READ_BYTES,
            timeout: None,
        };
        let (next_offset, step) = match read(fetch, READ, &mut self.read_bytes).await? {
            Found::Gap(gap) => (gap.to, Some(Step::Gap(gap))),
            Found::Records(lines, _) if lines.len() > 0 => (lines.next_offset(), Some(Step::Records(lines))),
            Found::Records(lines, _) => {
                let stream = client.key(&topic.name, key.clone());
                match stream.read_raw(topic, lines.next_offset(), 1, Duration::MAX).await {
                    Ok(waited) if waited.raw.batches.is_empty() => (waited.raw.next_offset, None),
                    // The next read returns the records, or reports the gap.
                    Ok(_) | Err(quorate::Error::OffsetOutOfRange { .. }) => (lines.next_offset(), None),
                    Err(error) => return Err(error.into()),
                }
            }
        };
        self.cursor.set(partition, next_offset);
        Ok(step)
    }

    /// Returns the records in a part of the feed that have not been delivered yet.
    fn take(&mut self, lines: &Arc<Lines>) -> Option<Step> {
        let partition = lines.partition;
        let next = match self.cursor.get(partition) {
            Some(next) => next,
            // The topic has grown. Its new partitions are read from their first record.
            None => {
                self.topic.config.partitions = self.topic.config.partitions.max(partition + 1);
                self.cursor.set(partition, 0);
                0
            }
        };
        if lines.first > next {
            self.behind.push_back(partition);
            return None;
        }
        let part = lines.part(next, usize::MAX);
        self.cursor.set(partition, part.next_offset().max(next));
        (part.len() > 0).then_some(Step::Records(part))
    }
}
