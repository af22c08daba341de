//! Transactions whose requests fail or lose their responses.

use std::time::Duration;

use quorate::{ErrorCode, ProducerEpoch, Record, TransactionError, TransactionalProducer, Written};
use quorate_protocol::{ApiError, TransactionOperation, TransactionResponse};
use quorate_record::BatchHeader;

use crate::cluster::{FakeCluster, orders};

/// The coordinator of one transactional id.
#[derive(Debug, Default)]
pub(crate) struct Coordinator {
    epoch: i16,
    /// The epoch of each ended transaction, and whether it was committed.
    ended: Vec<(i16, bool)>,
    /// The epoch and the sequence of each accepted batch.
    batches: Vec<(i16, i32)>,
}

impl Coordinator {
    pub(crate) fn handle(&mut self, operation: TransactionOperation) -> Result<TransactionResponse, ApiError> {
        let epoch = match operation {
            TransactionOperation::End { producer, commit, .. } => {
                if producer.epoch == self.epoch {
                    self.ended.push((self.epoch, commit));
                    self.epoch += 1;
                }
                (self.ended.last() == Some(&(producer.epoch, commit)))
                    .then_some(producer.epoch + 1)
                    .ok_or_else(fenced)?
            }
            _ => {
                self.epoch += 1;
                self.epoch
            }
        };
        // The fake partitions know no epochs, so each one comes with its own id.
        Ok(TransactionResponse::Producer(ProducerEpoch { id: epoch.into(), epoch }))
    }

    pub(crate) fn enlist(&mut self, batch: &[u8]) -> Result<(), ApiError> {
        let header = BatchHeader::parse(batch).unwrap();
        if header.producer_epoch != self.epoch {
            return Err(fenced());
        }
        self.batches.push((header.producer_epoch, header.base_sequence));
        Ok(())
    }
}

fn fenced() -> ApiError {
    ApiError::new(ErrorCode::ProducerFenced, "the epoch is old")
}

async fn producer(cluster: &FakeCluster) -> TransactionalProducer {
    let client = cluster.client_of(&[1], Duration::from_secs(1)).await;
    client.transactional("billing").batch_bytes(1).build().await.unwrap()
}

async fn write(producer: &mut TransactionalProducer, count: usize) -> Result<Vec<Written>, TransactionError> {
    let mut transaction = producer.begin();
    for _ in 0..count {
        transaction.send(&orders(), Record::new("value", 0)).await?;
    }
    transaction.commit().await
}

/// Commits a transaction of one record, and loses all responses.
async fn lose_commit(cluster: &FakeCluster, producer: &mut TransactionalProducer) -> quorate::UnknownCommit {
    cluster.state().lose_answers = u32::MAX;
    let Err(TransactionError::Unknown(commit)) = write(producer, 1).await else { panic!("the outcome is known") };
    commit
}

#[tokio::test]
async fn lost_responses_commit_once_and_each_epoch_begins_at_sequence_0() {
    let cluster = FakeCluster::start(1, 1).await;
    let mut producer = producer(&cluster).await;
    write(&mut producer, 2).await.unwrap();
    cluster.state().lose_answers = 1;
    cluster.state().lose_produce_answers = 1;
    let written = write(&mut producer, 1).await.unwrap();
    assert!(matches!(written[..], [Written { first_offset: 2, last_offset: 2, record_count: 1, .. }]), "{written:?}");
    assert_eq!(write(&mut producer, 0).await.unwrap(), []);
    let state = cluster.state();
    assert_eq!(state.transactions.ended, [(1, true), (2, true)]);
    assert_eq!(state.transactions.batches, [(1, 0), (1, 1), (2, 0), (2, 0)]);
}

#[tokio::test]
async fn an_unknown_commit_reports_its_outcome_even_after_later_transactions() {
    let cluster = FakeCluster::start(1, 1).await;
    let mut producer = producer(&cluster).await;
    let commit = lose_commit(&cluster, &mut producer).await;
    cluster.state().lose_answers = 0;
    write(&mut producer, 1).await.unwrap();
    assert_eq!(commit.retry().await.unwrap()[0].first_offset, 0);
    assert_eq!(cluster.state().transactions.ended, [(1, true), (2, true)]);
}

#[tokio::test]
async fn an_unknown_commit_that_the_coordinator_has_forgotten_is_not_reported_as_aborted() {
    let cluster = FakeCluster::start(1, 1).await;
    let commit = lose_commit(&cluster, &mut producer(&cluster).await).await;
    cluster.state().transactions.ended.clear();
    cluster.state().lose_answers = 0;
    let error = commit.retry().await.unwrap_err();
    assert!(matches!(error, TransactionError::Fenced(_)) && !error.has_no_side_effects(), "{error}");
}

#[tokio::test]
async fn a_rejected_batch_aborts_and_is_not_sent_under_another_producer_id() {
    let cluster = FakeCluster::start(1, 1).await;
    let mut producer = producer(&cluster).await;
    for code in [ErrorCode::CorruptBatch, ErrorCode::UnknownProducer] {
        cluster.state().refuse_produce = [None, Some(code), Some(code)].into();
        let error = write(&mut producer, 2).await.unwrap_err();
        assert!(matches!(error, TransactionError::Aborted(_)) && error.code() == Some(code), "{error}");
    }
    write(&mut producer, 1).await.unwrap();
    let state = cluster.state();
    assert_eq!((&state.transactions.ended[..], state.producer_ids), (&[(1, false), (2, false), (3, true)][..], 0));
}
