//! The public handle of an open transaction.

use std::{collections::BTreeMap, sync::Arc};

use futures::future::try_join_all;
use quorate_cluster_config::{PartitionIndex, TopicName};
use quorate_record::Record;

use super::{
    AbortCause, TransactionError, TransactionalProducer,
    ending::{Ending, Outcome},
    error::commit,
};
use crate::{
    error::Error,
    group::GroupConsumer,
    producer::{Producer, ProducerRecord, TransactionScope, Written},
};

/// A set of records and consumer group positions that take effect together or not at all.
///
/// Any failure aborts the transaction, and all later calls return the same error. Dropping it aborts it in the
/// background, and the producer's next transaction waits for that.
#[derive(Debug)]
#[must_use = "a transaction is aborted unless `commit` is called"]
pub struct Transaction<'a> {
    producer: &'a mut TransactionalProducer,
    /// Present from the first request until the decision to commit or abort.
    scope: Option<Arc<TransactionScope>>,
    writers: BTreeMap<TopicName, Producer>,
    failure: Option<TransactionError>,
    /// True while a request with positions is in flight, and after its future was dropped.
    has_unconfirmed_positions: bool,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Undecided,
    /// The producer's `ending` belongs to this transaction.
    Decided,
    Committed,
}

impl<'a> Transaction<'a> {
    pub(super) fn new(producer: &'a mut TransactionalProducer) -> Self {
        let writers = BTreeMap::new();
        Self {
            producer,
            scope: None,
            writers,
            failure: None,
            has_unconfirmed_positions: false,
            state: State::Undecided,
        }
    }

    /// Adds a record to the transaction. The partition is chosen as by a [`Producer`]. Records are batched and sent in
    /// the background, so this waits only while 32 MiB of them are unacknowledged.
    ///
    /// # Errors
    /// [`TransactionError::Aborted`] if this record is invalid or an earlier one has failed;
    /// [`TransactionError::Fenced`].
    pub async fn send(&mut self, topic: &TopicName, record: Record) -> Result<(), TransactionError> {
        self.write(topic, record.into()).await
    }

    /// Like [`send`](Self::send), to the given partition.
    ///
    /// # Errors
    /// Same as [`send`](Self::send).
    pub async fn send_to(
        &mut self,
        topic: &TopicName,
        partition: PartitionIndex,
        record: Record,
    ) -> Result<(), TransactionError> {
        self.write(topic, ProducerRecord { partition: Some(partition), record }).await
    }

    /// Returns the number of partitions among which this transaction places the keys of a topic. It follows added
    /// partitions from one transaction to the next.
    ///
    /// # Errors
    /// [`TransactionError::Aborted`] if the topic cannot be looked up; [`TransactionError::Fenced`].
    pub async fn partition_count(&mut self, topic: &TopicName) -> Result<u32, TransactionError> {
        match self.writers.get(topic) {
            Some(writer) => Ok(writer.partition_count()),
            None => Ok(self.add_writer(topic).await?.partition_count()),
        }
    }

    async fn write(&mut self, topic: &TopicName, record: ProducerRecord) -> Result<(), TransactionError> {
        // The rare steps are boxed, so that the future of every `send` stays small.
        let is_healthy = self.scope.as_ref().is_some_and(|scope| scope.failure().is_none());
        let sent = match self.writers.get(topic).filter(|_| is_healthy) {
            Some(writer) => writer.send(record).await,
            None => Box::pin(self.add_writer(topic)).await?.send(record).await,
        };
        match sent {
            Ok(_delivery) => Ok(()),
            Err(error) => Err(Box::pin(self.fail(error.into())).await),
        }
    }

    async fn add_writer(&mut self, topic: &TopicName) -> Result<&Producer, TransactionError> {
        let scope = self.open().await?;
        match self.producer.writer(topic, scope).await {
            Ok(writer) => Ok(self.writers.entry(topic.clone()).or_insert(writer)),
            Err(error) => Err(self.fail(error.into()).await),
        }
    }

    /// Adds the positions of a group member to the transaction: if it commits, all records that the member has returned
    /// so far count as processed. The member must be [bound](crate::GroupConsumerBuilder::transactional) to this
    /// producer. Nothing is sent if the member has not advanced.
    ///
    /// # Errors
    /// [`TransactionError::Aborted`] if the member has lost a partition, is not bound to this producer, or has not
    /// polled since the last abort; [`TransactionError::Fenced`].
    pub async fn commit_positions(&mut self, member: &mut GroupConsumer) -> Result<(), TransactionError> {
        self.check().await?;
        let offsets = match member.positions_for(&self.producer.aborts) {
            Ok(offsets) if offsets.is_empty() => return Ok(()),
            Ok(offsets) => offsets,
            Err(error) => return Err(self.fail(error.into()).await),
        };
        let scope = self.open().await?;
        self.has_unconfirmed_positions = true;
        let sent = member.commit_in_transaction(&scope, offsets).await;
        self.has_unconfirmed_positions = false;
        match sent {
            Ok(()) => Ok(()),
            Err(error) => Err(self.fail(error.without_effects().into()).await),
        }
    }

    /// Waits for all records to be acknowledged, and commits. Returns once all partitions have the outcome, with the
    /// offsets that were written, sorted by topic and partition. An empty transaction sends nothing.
    ///
    /// If the future is dropped, the transaction is either committed or aborted.
    ///
    /// # Errors
    /// [`TransactionError::Aborted`] if a record has failed or the transaction has timed out;
    /// [`TransactionError::Fenced`]; [`TransactionError::Unknown`] if the coordinator does not respond in time.
    pub async fn commit(mut self) -> Result<Vec<Written>, TransactionError> {
        self.check().await?;
        let flushed = try_join_all(self.writers.values().map(Producer::flush)).await;
        // This reports the first failure; that of the flush may be a consequence.
        self.check().await?;
        if let Err(error) = flushed {
            return Err(self.fail(error.into()).await);
        }
        self.writers.iter().for_each(|(topic, writer)| self.producer.note_partitions(topic, writer.partition_count()));
        let written = self.scope.as_ref().map(|scope| scope.take_written()).unwrap_or_default();
        let committed = match self.decide(true) {
            Some(ending) => commit(ending, written).await,
            None => Ok(written),
        };
        committed.inspect(|_| self.state = State::Committed)
    }

    /// Aborts the transaction, and waits until all partitions have the outcome. It is never committed, even if this
    /// fails.
    ///
    /// # Errors
    /// [`TransactionError::Fenced`]; [`TransactionError::Aborted`] if the coordinator does not respond in time, in
    /// which case readers may wait for the producer's next transaction or for the timeout.
    pub async fn abort(mut self) -> Result<(), TransactionError> {
        self.give_up();
        self.producer.next_scope().await.map(drop)
    }

    /// Fails if the transaction has failed, also in the background.
    async fn check(&mut self) -> Result<(), TransactionError> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        if self.has_unconfirmed_positions {
            let message = "commit_positions was canceled before it returned; await it before you commit";
            return Err(self.fail(Error::InvalidArgument(message.to_owned()).into()).await);
        }
        match self.scope.as_ref().and_then(|scope| scope.failure()).cloned() {
            Some(error) => Err(self.fail(error.into()).await),
            None => Ok(()),
        }
    }

    async fn open(&mut self) -> Result<Arc<TransactionScope>, TransactionError> {
        self.check().await?;
        if let Some(scope) = &self.scope {
            return Ok(Arc::clone(scope));
        }
        match self.producer.next_scope().await {
            Ok(scope) => Ok(Arc::clone(self.scope.insert(scope))),
            Err(error) => {
                self.give_up();
                Err(self.failure.insert(error).clone())
            }
        }
    }

    /// Aborts because of a failure. The coordinator's response shows whether the producer is fenced.
    async fn fail(&mut self, cause: AbortCause) -> TransactionError {
        // A topic may have been replaced or extended.
        self.producer.topics.clear();
        let ending = self.give_up();
        let failure = self.failure.insert(TransactionError::Aborted(cause));
        if let Some(ending) = ending
            && let Ok(Outcome::Fenced(error)) = ending.settle().await
        {
            *failure = TransactionError::Fenced(error.clone());
        }
        failure.clone()
    }

    /// Decides to abort, unless a commit has been sent. Group members rewind after each call, because the application
    /// may have polled more records for a transaction that had already failed.
    fn give_up(&mut self) -> Option<Arc<Ending>> {
        if self.state != State::Committed {
            self.producer.aborts.increment();
        }
        self.decide(false)
    }

    /// Stops sending and records the decision. Returns `None` if nothing was sent, or the decision was made before.
    fn decide(&mut self, commit: bool) -> Option<Arc<Ending>> {
        let scope = self.scope.take()?;
        self.state = State::Decided;
        scope.cancel();
        self.writers.clear();
        let ending = Ending::new(Arc::clone(&self.producer.session), scope.producer, commit);
        Some(Arc::clone(self.producer.ending.insert(ending)))
    }
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        self.give_up();
        if let (State::Decided, Some(ending)) = (self.state, &self.producer.ending) {
            ending.settle_later();
        }
    }
}
