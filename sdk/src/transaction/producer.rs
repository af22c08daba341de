//! The producer of transactions, and its state between them.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
};

use quorate_cluster_config::{TopicName, TopicOptions, TransactionalId};
use quorate_protocol::{ProducerEpoch, TopicInfo};
use tokio::time::Instant;

use super::{
    Transaction, TransactionError,
    ending::{Ending, Outcome, Session},
};
use crate::{
    error::Error,
    partition_count::LOOKUP_INTERVAL,
    producer::{Producer, Settings, TransactionScope},
};

/// A producer that writes one [`Transaction`] at a time, to any topics.
///
/// Only the newest producer with a transactional id can write. Give each instance of an application its own id, and
/// keep it across restarts: the new producer then aborts what a crash has left open, without waiting for the timeout.
#[derive(Debug)]
pub struct TransactionalProducer {
    pub(super) session: Arc<Session>,
    settings: Settings,
    /// The identity for the next transaction, once `ending` is settled.
    epoch: ProducerEpoch,
    /// The end of the last transaction that sent anything.
    pub(super) ending: Option<Arc<Ending>>,
    /// The topics looked up since the last failure.
    pub(super) topics: BTreeMap<TopicName, KnownTopic>,
    pub(crate) aborts: AbortCount,
}

/// A topic that a producer has written.
#[derive(Debug)]
pub(super) struct KnownTopic {
    info: TopicInfo,
    options: TopicOptions,
    /// The time at which the number of its partitions was looked up.
    counted_at: Instant,
}

/// A counter that grows whenever a transaction of a producer ends without a confirmed commit. Its group members watch
/// it.
#[derive(Clone, Debug, Default)]
pub(crate) struct AbortCount(Arc<AtomicU64>);

impl AbortCount {
    pub(crate) fn get(&self) -> u64 {
        self.0.load(SeqCst)
    }

    pub(super) fn increment(&self) {
        self.0.fetch_add(1, SeqCst);
    }

    /// Returns true if both belong to the same producer.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// The number of topics that a producer remembers between transactions.
const TOPICS_CACHED_MAX: usize = 1_024;

impl TransactionalProducer {
    pub(super) fn new(session: Arc<Session>, epoch: ProducerEpoch, settings: Settings) -> Self {
        Self { session, settings, epoch, ending: None, topics: BTreeMap::new(), aborts: AbortCount::default() }
    }

    /// Returns the transactional id.
    #[must_use]
    pub fn id(&self) -> &TransactionalId {
        &self.session.id
    }

    /// Begins a transaction. Nothing is sent, and its timeout does not run, until it has a record or positions.
    pub fn begin(&mut self) -> Transaction<'_> {
        Transaction::new(self)
    }

    /// Waits until the previous transaction has ended, and returns the scope of the next one.
    pub(super) async fn next_scope(&mut self) -> Result<Arc<TransactionScope>, TransactionError> {
        if let Some(ending) = &self.ending {
            match ending.settle().await {
                Ok(Outcome::Ended { next, .. }) => self.epoch = *next,
                Ok(Outcome::Fenced(error)) => return Err(TransactionError::Fenced(error.clone().without_effects())),
                Err(error) => return Err(TransactionError::Aborted(error.without_effects().into())),
            }
        }
        self.ending = None;
        Ok(Arc::new(TransactionScope::new(self.session.id.clone(), self.epoch, &self.settings)))
    }

    /// Remembers the partitions that a transaction has found, so that the next one does not move keys back.
    pub(super) fn note_partitions(&mut self, topic: &TopicName, count: u32) {
        if let Some(known) = self.topics.get_mut(topic) {
            known.info.config.partitions = known.info.config.partitions.max(count);
        }
    }

    /// Returns a producer for the records of a transaction in one topic.
    pub(super) async fn writer(&mut self, topic: &TopicName, scope: Arc<TransactionScope>) -> Result<Producer, Error> {
        let client = &self.session.client;
        let mut known = match self.topics.remove(topic) {
            Some(known) => known,
            None => {
                let info = client.topic(topic).await?;
                let options = client.topic_options(&info).await?;
                KnownTopic { info, options, counted_at: Instant::now() }
            }
        };
        if known.counted_at.elapsed() >= LOOKUP_INTERVAL {
            let partitions = &mut known.info.config.partitions;
            *partitions = client.current_partition_count(known.info.id, *partitions).await;
            known.counted_at = Instant::now();
        }
        let writer = Producer::in_transaction(client.clone(), &known.info, &known.options, scope, self.settings);
        if self.topics.len() < TOPICS_CACHED_MAX {
            self.topics.insert(topic.clone(), known);
        }
        Ok(writer)
    }
}
