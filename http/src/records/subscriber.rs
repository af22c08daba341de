//! Reads a topic without an end: first what is there, then what comes.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use futures::FutureExt;
use quorate::{Client, LoginName, PartitionIndex, TopicInfo};
use tokio::{
    sync::broadcast::error::RecvError,
    time::{Instant, timeout},
};

use super::{
    cursor::Cursor,
    encode::Lines,
    outage::{self, Awaited},
    position::replaced,
    read::{Found, Gap, Size, read},
    tail::{Feed, Key},
};
use crate::{
    Shared,
    asker::Asker,
    host::{Host, Visitor},
    problem::Problem,
};

/// How much is read at once of what is there already.
const READ: Size = Size { read_bytes: 64 << 10, text_bytes: 256 << 10, records: usize::MAX };
/// The pause after a failure that may pass, such as a partition without a leader.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// What comes next.
#[derive(Debug)]
pub(super) enum Step {
    Records(Lines),
    /// Records are missing, and reading goes on after them.
    Gap(Gap),
}

/// A reader of a topic, or of one partition.
#[derive(Debug)]
pub(super) struct Follower {
    shared: Shared,
    /// Who follows. It keeps no client: thousands of addresses would each keep their connections to the nodes.
    login: Option<(LoginName, Option<[u8; 32]>)>,
    visitor: Visitor,
    topic: TopicInfo,
    key: Key,
    /// The partition that is read, if it is one only.
    only: Option<PartitionIndex>,
    /// What has been handed out.
    cursor: Cursor,
    /// The partitions that may have records between the cursor and the feed.
    behind: VecDeque<PartitionIndex>,
    /// Those of them that did not answer.
    awaited: Awaited,
    /// The partition that has just answered again: it is read however long that takes.
    back: Option<PartitionIndex>,
    /// The size of the last batches that were read.
    read_bytes: usize,
    feed: Option<Feed>,
    /// When it got that.
    joined: Instant,
}

impl Follower {
    pub(super) fn new(
        shared: Shared,
        asker: Asker,
        mut topic: TopicInfo,
        only: Option<PartitionIndex>,
        cursor: Cursor,
    ) -> Self {
        let key = Key::new(&asker, topic.id, only);
        // Thousands of followers need no lists of replicas.
        topic.partitions = Vec::new();
        let mark = asker.login.as_ref().and_then(|login| shared.host.login_mark(login));
        Self {
            shared,
            login: asker.login.map(|login| (login, mark)),
            visitor: asker.visitor,
            topic,
            key,
            only,
            cursor,
            behind: VecDeque::new(),
            awaited: Awaited::default(),
            back: None,
            read_bytes: 0,
            feed: None,
            joined: Instant::now(),
        }
    }

    /// The node, which tells when it stops.
    pub(super) fn host(&self) -> Arc<dyn Host> {
        self.shared.host.clone()
    }

    /// Where to go on after what was handed out.
    pub(super) fn cursor(&self) -> &Cursor {
        &self.cursor
    }

    /// The next records. Waits for them, and for what passes, such as a change of leaders. An error is the end.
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
                        // Whatever has ended it, the next reads tell, or it has passed.
                        Err(RecvError::Closed) => {
                            self.feed = None;
                            // At once, if the feed has lasted: who has lost his login is to hear so.
                            tokio::time::sleep_until(self.joined + RETRY_PAUSE).await;
                        }
                    }
                    continue;
                }
                // Large futures, which only few followers need at a time.
                Some(_) => match Box::pin(self.catch_up()).await {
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
            tracing::debug!(topic = %self.topic.name, detail = problem.detail, "a follower waits");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Reads next a partition that has answered again.
    fn take_back(&mut self, partition: PartitionIndex) {
        self.behind.push_front(partition);
        self.back = Some(partition);
    }

    /// A client in the name of who follows, as long as the secret that was shown still counts.
    fn client(&self) -> Result<Client, Problem> {
        if let Some((login, mark)) = &self.login
            // A certificate that names its user does not depend on the user's password.
            && !(self.visitor.certified.as_ref() == Some(login) && *login == LoginName::of_password(login.user.clone()))
            && self.shared.host.login_mark(login) != *mark
        {
            return Err(Problem::not_logged_in(format!(
                "the login {login} was revoked or has another secret: log in anew"
            )));
        }
        Ok(self.shared.clients.of(self.login.as_ref().map(|(login, _)| login), &self.visitor))
    }

    /// Gets a feed. What was appended before it is read afterwards, so nothing falls between.
    async fn join(&mut self) -> Result<(), Problem> {
        let client = self.client()?;
        let Self { shared, topic, key, .. } = self;
        let feed = shared.tails.join(&shared.read_bytes, &client, &topic.name, key).await?;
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
        (self.feed, self.joined) = (Some(feed), Instant::now());
        Ok(())
    }

    /// Reads what one partition has after the cursor, and puts it behind the others if there is more.
    async fn catch_up(&mut self) -> Result<Option<Step>, Problem> {
        let Some(&partition) = self.behind.front() else { return Ok(None) };
        if self.awaited.has(partition) {
            self.behind.pop_front();
            return Ok(None);
        }
        let (client, next) = (self.client()?, self.cursor.get(partition).unwrap_or_default());
        let is_patient = self.back.take() == Some(partition) || self.only.is_some();
        let Self { shared, topic, read_bytes, .. } = self;
        // Each read fetches its batch whole. In steps of 256 KiB, a batch of 8 MiB gave only 68,000 records/s.
        let size = Size { text_bytes: READ.text_bytes.max(*read_bytes / 6), ..READ };
        let reading = read(&shared.read_bytes, &client, topic, partition, next, size, read_bytes);
        let found = if is_patient { Some(reading.await) } else { timeout(outage::PATIENCE, reading).await.ok() };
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

    /// What is new in a part of the feed.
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
