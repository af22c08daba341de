//! The clients of a run with an archive. Their records describe themselves, so a restored cluster can be checked alone.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use quorate::{ArchiveRequest, Client, Isolation, Name, PartitionId, Position, Record, ServeFrom, TopicName};
use quorate_faulty_vfs::SplitMix64;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

/// The topic whose offsets [`GROUP`] commits.
pub(super) const PLAIN: &str = "backup/plain";
/// Each transaction writes the same record to these two topics. The first one is tiered.
pub(super) const TIERED: &str = "backup/tiered";
pub(super) const MIRROR: &str = "backup/mirror";
pub(super) const GROUP: &str = "backup-readers";
pub(super) const ABORTED: &str = "aborted";

/// The acknowledged writes that a point must contain.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Covered {
    /// The number of committed transactions.
    pub(super) committed: usize,
    /// The end offset of the plain records.
    pub(super) plain_end: u64,
}

/// What the clients have seen.
#[derive(Debug, Default)]
pub(super) struct Seen {
    /// The records of committed transactions.
    pub(super) committed: Vec<Record>,
    /// The end of the acknowledged records of [`PLAIN`].
    pub(super) plain_end: u64,
    /// The hash of each requested point, with the two figures above from before the request.
    pub(super) points: BTreeMap<String, Covered>,
    /// The records that were read from random offsets of [`TIERED`].
    pub(super) reads: Vec<(u64, Record)>,
    sent: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Clients {
    pub(super) client: Client,
    pub(super) seen: Arc<Mutex<Seen>>,
}

pub(super) fn text(error: impl ToString) -> String {
    error.to_string()
}

pub(super) fn topic(name: &str) -> Result<TopicName, String> {
    name.parse().map_err(text)
}

impl Clients {
    pub(super) fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts all clients. They ignore errors, and run until the set is dropped.
    pub(super) fn start(&self, pause: Duration, seed: u64) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        for kind in 0..4 {
            let clients = self.clone();
            let mut random = SplitMix64::stream(seed, kind);
            tasks.spawn(async move {
                loop {
                    let (_ignored, pauses) = match kind {
                        0 => (clients.append_and_commit().await, 1),
                        1 => (clients.transact(&mut random, pause).await, 1),
                        2 => (clients.read_anywhere(&mut random).await, 10),
                        _ => (clients.point(Duration::from_secs(5)).await.map(drop), 20),
                    };
                    sleep(pause * pauses).await;
                }
            });
        }
        tasks
    }

    pub(super) fn record(&self, label: &str) -> Record {
        let mut seen = self.seen();
        seen.sent += 1;
        Record::new(format!("{label} {:0300}", seen.sent), 1)
    }

    pub(super) async fn append_and_commit(&self) -> Result<(), String> {
        let id = PartitionId { topic: self.client.topic(&topic(PLAIN)?).await.map_err(text)?.id, index: 0 };
        let appended = self.client.append(&topic(PLAIN)?).records([self.record("plain")]).await.map_err(text)?;
        let end = appended.first_offset + appended.count;
        self.seen().plain_end = end;
        self.client.reset_group(&Name::parse(GROUP).map_err(text)?, &[(id, Some(end))]).await.map_err(text)
    }

    /// Runs transactions until one fails.
    async fn transact(&self, random: &mut SplitMix64, pause: Duration) -> Result<(), String> {
        let mut producer = self.client.transactional("backup").build().await.map_err(text)?;
        loop {
            let mut transaction = producer.begin();
            let is_aborted = random.chance(1, 3);
            let record = self.record(if is_aborted { ABORTED } else { "committed" });
            for name in [TIERED, MIRROR] {
                transaction.send(&topic(name)?, record.clone()).await.map_err(text)?;
            }
            sleep(pause).await;
            if is_aborted {
                transaction.abort().await.map_err(text)?;
            } else {
                transaction.commit().await.map_err(text)?;
                self.seen().committed.push(record);
            }
        }
    }

    async fn read_anywhere(&self, random: &mut SplitMix64) -> Result<(), String> {
        let id = PartitionId { topic: self.client.topic(&topic(TIERED)?).await.map_err(text)?.id, index: 0 };
        let offset = random.below(self.client.end_offset(id, Isolation::Committed).await.map_err(text)?.max(1));
        let builder =
            self.client.consumer(&topic(TIERED)?).from(Position::Offset(offset)).serve_from(ServeFrom::AnyReplica);
        let records = builder.build().await.map_err(text)?.poll(Duration::from_secs(1)).await.map_err(text)?;
        self.seen().reads.extend(records.into_iter().map(|read| (read.offset, read.record)));
        Ok(())
    }

    /// Waits for a whole point that covers what is acknowledged now, and returns its hash.
    pub(super) async fn point(&self, within: Duration) -> Result<String, String> {
        let covered = {
            let seen = self.seen();
            Covered { committed: seen.committed.len(), plain_end: seen.plain_end }
        };
        let round = self.client.archive(ArchiveRequest::Now).await.map_err(text)?.next_round;
        let deadline = Instant::now() + within;
        loop {
            let status = self.client.archive(ArchiveRequest::Status).await.map_err(text)?;
            if let Some(point) = status.point.filter(|point| point.round >= round) {
                self.seen().points.insert(point.hash.clone(), covered);
                return Ok(point.hash);
            }
            if Instant::now() >= deadline {
                return Err(format!("no whole point within {within:?}: {}", status.error.unwrap_or_default()));
            }
            sleep(Duration::from_millis(200)).await;
        }
    }
}
