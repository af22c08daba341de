//! Producers that send uniquely identifiable records, and a journal of the outcome of each record.

use std::time::{Duration, Instant};

use quorate::{Producer, ProducerRecord, Record, TopicName};
use tokio::{
    sync::watch,
    task::{JoinHandle, JoinSet},
    time::{MissedTickBehavior, interval, timeout},
};

use super::{Acknowledged, Cluster, check, until};

/// The interval at which each producer sends a record. In virtual time, the records account for most of a test's CPU
/// time.
const PACE: Duration = Duration::from_millis(100);
/// The number of records that each producer sends to each partition in a burst.
const BURST_RECORDS: u32 = 4;
/// The number of acknowledged records in each partition that count as progress.
const PROGRESS_RECORDS: usize = 4;
const PROGRESS_MAX: Duration = Duration::from_secs(30);

/// The outcome of one record.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The producer that sent it.
    pub writer: u32,
    /// Its number among that producer's records, from 0.
    pub number: u64,
    /// The partition it was sent to.
    pub partition: u32,
    /// Its offset, or why there is none.
    pub outcome: Result<u64, String>,
    /// The time at which it was sent.
    pub sent: Instant,
    /// The time at which the outcome was known.
    pub at: Instant,
}

/// The outcomes of all records so far.
#[derive(Debug, Default)]
pub struct Journal {
    entries: Vec<Entry>,
}

/// Running producers.
#[derive(Debug)]
pub struct Writers {
    partitions: u32,
    journal: watch::Sender<Journal>,
    /// Each change starts a burst. Closing the channel stops the producers.
    bursts: watch::Sender<()>,
    tasks: Vec<JoinHandle<()>>,
}

impl Writers {
    /// Starts `count` producers, each with its own client. They send to all partitions in turn, and are numbered from
    /// `first` on.
    ///
    /// # Panics
    /// If one cannot be built.
    pub async fn start(cluster: &Cluster, topic: &TopicName, first: u32, count: u32, partitions: u32) -> Self {
        let journal = watch::Sender::default();
        let bursts = watch::Sender::default();
        let mut tasks = Vec::new();
        for writer in first..first + count {
            let producer = cluster.client().await.producer(topic).build().await;
            let producer = producer.unwrap_or_else(|error| panic!("{error}"));
            tasks.push(tokio::spawn(write(producer, writer, partitions, journal.clone(), bursts.subscribe())));
        }
        Self { partitions, journal, bursts, tasks }
    }

    /// Starts producers as [`start`](Self::start) does, and stops them once they have made progress.
    pub async fn run(cluster: &Cluster, topic: &TopicName, first: u32, count: u32, partitions: u32) -> Journal {
        let writers = Self::start(cluster, topic, first, count, partitions).await;
        writers.wait_for_progress().await;
        writers.stop().await
    }

    /// Waits until each partition has acknowledged several records that were sent after this call.
    ///
    /// # Panics
    /// If that takes too long.
    pub async fn wait_for_progress(&self) {
        self.wait_for_progress_within(PROGRESS_MAX).await;
    }

    /// Like [`wait_for_progress`](Self::wait_for_progress), with a shorter deadline.
    ///
    /// # Panics
    /// If that takes too long.
    pub async fn wait_for_progress_within(&self, within: Duration) {
        let since = Instant::now();
        let acknowledged = async || {
            let counts = self.journal.borrow().acknowledged_since(since, self.partitions);
            if counts.iter().all(|count| *count >= PROGRESS_RECORDS) { Ok(()) } else { Err(format!("{counts:?}")) }
        };
        until(&format!("each partition has acknowledged {PROGRESS_RECORDS} records"), within, acknowledged).await;
    }

    /// Sends records to all partitions at once, and returns at the first outcome. A fault that follows interrupts the
    /// other writes. At the normal pace, it would nearly always fall between two writes.
    ///
    /// # Panics
    /// If no outcome arrives in time.
    pub async fn burst(&self) {
        let mut outcomes = self.journal.subscribe();
        self.bursts.send_replace(());
        assert!(timeout(PROGRESS_MAX, outcomes.changed()).await.is_ok(), "no outcome within {PROGRESS_MAX:?}");
    }

    /// Waits until no record has been acknowledged for this long.
    ///
    /// # Panics
    /// If acknowledgments continue.
    pub async fn wait_for_silence(&self, silence: Duration) {
        let silent = async || {
            let last =
                self.journal.borrow().entries.iter().filter(|entry| entry.outcome.is_ok()).map(|entry| entry.at).max();
            match last.map(|last| last.elapsed()) {
                Some(elapsed) if elapsed < silence => Err(format!("the last acknowledgement came {elapsed:?} ago")),
                _ => Ok(()),
            }
        };
        until("acknowledgments stop", silence + PROGRESS_MAX / 3, silent).await;
    }

    /// Stops the producers and waits until the outcome of every record is known.
    ///
    /// # Panics
    /// If a producer panicked.
    pub async fn stop(self) -> Journal {
        drop(self.bursts);
        for task in self.tasks {
            task.await.unwrap_or_else(|error| panic!("a producer stopped: {error}"));
        }
        self.journal.send_replace(Journal::default())
    }
}

async fn write(
    producer: Producer,
    writer: u32,
    partitions: u32,
    journal: watch::Sender<Journal>,
    mut bursts: watch::Receiver<()>,
) {
    let mut pace = interval(PACE);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut deliveries = JoinSet::new();
    let mut burst_left = 0;
    for number in 0.. {
        if burst_left > 0 {
            burst_left -= 1;
        } else {
            tokio::select! {
                _ = pace.tick() => {}
                burst = bursts.changed() => match burst {
                    Ok(()) => burst_left = BURST_RECORDS * partitions - 1,
                    Err(_) => break,
                },
            }
        }
        // Each writer starts at another partition.
        let partition = u32::try_from((number + u64::from(writer)) % u64::from(partitions)).unwrap_or_default();
        let record = Record::new(check::value(writer, number), 1_700_000_000_000);
        let sent = Instant::now();
        let delivery = producer.send(ProducerRecord { partition: Some(partition), record }).await;
        let journal = journal.clone();
        deliveries.spawn(async move {
            let outcome = match delivery {
                Ok(delivery) => delivery.await.map(|metadata| metadata.offset),
                Err(error) => Err(error),
            };
            let outcome = outcome.map_err(|error| error.to_string());
            let entry = Entry { writer, number, partition, outcome, sent, at: Instant::now() };
            journal.send_modify(|journal| journal.entries.push(entry));
        });
    }
    // The journal has the errors.
    let _ = producer.close().await;
    while let Some(ended) = deliveries.join_next().await {
        ended.unwrap_or_else(|error| panic!("a delivery stopped: {error}"));
    }
}

impl Journal {
    /// Adds the outcomes of other producers.
    pub fn append(&mut self, other: Self) {
        self.entries.extend(other.entries);
    }

    /// The acknowledged records.
    #[must_use]
    pub fn acknowledged(&self) -> Vec<Acknowledged> {
        let acknowledged = |entry: &Entry| {
            let offset = *entry.outcome.as_ref().ok()?;
            let partition = entry.partition;
            Some(Acknowledged { writer: entry.writer, number: entry.number, partition, offset })
        };
        self.entries.iter().filter_map(acknowledged).collect()
    }

    /// The first record that failed, if any.
    #[must_use]
    pub fn failure(&self) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.outcome.is_err())
    }

    fn acknowledged_since(&self, since: Instant, partitions: u32) -> Vec<usize> {
        let mut counts = vec![0; partitions as usize];
        for entry in self.entries.iter().filter(|entry| entry.outcome.is_ok() && entry.sent > since) {
            counts[entry.partition as usize] += 1;
        }
        counts
    }
}
