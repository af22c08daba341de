//! A transactional client with the requests of transaction version 1, which do not name their transaction.
//!
//! It models librdkafka: it keeps its epoch, raises it after an abort with an unresolved batch, and retries on a new
//! connection. Some of its requests arrive after it has given up on them.
//!
//! The old variant models kafkajs, which cannot raise its epoch and reuses the sequence of a failed send. Brokers
//! cannot reject the late requests of such a client, so it restarts whenever it may have left one behind. It has no
//! group.

mod consumer;
mod requests;
mod transport;

use std::collections::BTreeMap;

use kafka_protocol::{ResponseError::*, messages::ProducerId};
use tokio::time::{sleep, timeout};

use super::{error::Error, report};
use crate::{
    chaos::workload::{
        Process,
        transactions::{GIVE_UP_AFTER, STALL, Script, Step, Transactor},
    },
    history::Ending,
};
use consumer::Consumer;
use transport::Transport;

/// One in this many sends of the old variant fails although the broker has appended it.
const FAILED_ONCE_IN: u64 = 8;

#[derive(Clone, Copy, Debug)]
struct Producer {
    id: ProducerId,
    epoch: i16,
}

pub(in crate::chaos::workload) struct TransactionalClient {
    process: Process,
    transport: Transport,
    /// `None` in the old variant.
    consumer: Option<Consumer>,
    producer: Producer,
    /// The next sequence of each partition.
    sequences: BTreeMap<u32, i32>,
    /// True if a request with records or offsets may still arrive and would be valid in the next transaction.
    is_unresolved: bool,
}

impl TransactionalClient {
    pub(in crate::chaos::workload) fn new(process: &Process, is_old: bool) -> Self {
        let transport = Transport::new(process, is_old);
        let consumer = (!is_old).then(|| Consumer::new(process));
        let producer = Producer { id: ProducerId(-1), epoch: -1 };
        Self {
            process: process.clone(),
            transport,
            consumer,
            producer,
            sequences: BTreeMap::new(),
            is_unresolved: false,
        }
    }

    /// Takes all steps before the end. Returns false if the transaction has to be aborted.
    async fn steps(&mut self, script: &mut Script) -> Result<bool, Error> {
        let mut added = Vec::new();
        let mut positions = BTreeMap::new();
        for step in script.steps.clone() {
            match (step, &mut self.consumer) {
                (Step::Send(index), _) => {
                    if !added.contains(&index) {
                        self.add_partition(index).await?;
                        added.push(index);
                    }
                    let sequence = self.sequences.get(&index).copied().unwrap_or_default();
                    self.is_unresolved = true;
                    let Some(offset) = self.produce(index, sequence, script.record(index)).await? else {
                        return Ok(false);
                    };
                    self.is_unresolved = false;
                    script.writes.last_mut().into_iter().for_each(|write| write.offset = Some(offset));
                    if self.consumer.is_none() && self.transport.random.chance(1, FAILED_ONCE_IN) {
                        return Ok(false);
                    }
                    self.sequences.insert(index, sequence + 1);
                }
                (Step::Poll, Some(consumer)) => positions = consumer.poll(script).await,
                (Step::Stall, Some(consumer)) => {
                    consumer.leave().await;
                    sleep(STALL).await;
                }
                (Step::CommitPositions, Some(_)) if !positions.is_empty() => {
                    if !self.commit_offsets(&positions).await? {
                        return Ok(false);
                    }
                }
                (Step::Wait(time), _) => sleep(time).await,
                (Step::Poll | Step::Stall | Step::CommitPositions, _) => {}
            }
            self.transport.maybe_deliver().await;
        }
        Ok(true)
    }

    /// Returns true if the producer can begin another transaction.
    async fn abort(&mut self) -> bool {
        let mut result = self.end(false).await;
        self.transport.maybe_deliver().await;
        if result.is_ok() && self.is_unresolved {
            if self.consumer.is_none() {
                return false;
            }
            result = self.init_producer(Some(self.producer)).await;
        }
        result.map_err(|error| self.note(error)).is_ok()
    }

    async fn commit(&mut self, gives_up: bool) -> Ending {
        let result = match gives_up {
            true => {
                timeout(GIVE_UP_AFTER, self.end(true)).await.unwrap_or_else(|late| Err(Error::Network(late.into())))
            }
            false => self.end(true).await,
        };
        match result {
            Ok(()) => Ending::Committed,
            Err(
                error @ Error::Response(ProducerFenced | InvalidProducerEpoch | InvalidTxnState | TransactionAbortable),
            ) => Ending::Rejected(error.to_string()),
            Err(error) => Ending::Unknown(self.note(error)),
        }
    }

    /// Reports an error as a defect unless applications expect it. Returns its text.
    fn note(&self, error: Error) -> String {
        let text = error.to_string();
        match error {
            Error::Response(ProducerFenced | InvalidProducerEpoch | InvalidTxnState | TransactionAbortable) => {}
            Error::Response(UnknownMemberId | IllegalGeneration | RebalanceInProgress | ConcurrentTransactions) => {}
            Error::Response(OutOfOrderSequenceNumber) if self.consumer.is_none() => {}
            error => report(&self.process, "transactional producer", error.retriable()),
        }
        text
    }
}

impl Transactor for TransactionalClient {
    async fn init(&mut self, id: String) -> Result<(), String> {
        self.transport.set_id(id);
        self.init_producer(None).await.map_err(|error| self.note(error))
    }

    async fn transact(&mut self, script: &mut Script) -> (Ending, bool) {
        let stepped = self.steps(script).await;
        // After a timeout, the abort succeeds although the epoch is no longer valid.
        let is_fenced = matches!(stepped, Err(Error::Response(ProducerFenced | InvalidProducerEpoch)));
        let failure = match stepped {
            Ok(is_complete) => (!is_complete).then(|| "a request was given up".to_owned()),
            Err(error) => Some(self.note(error)),
        };
        let (ending, goes_on) = match failure {
            Some(why) => (Ending::Aborted(why), self.abort().await && !is_fenced),
            None if script.is_abandoned => (Ending::Aborted("abandoned".to_owned()), false),
            None if script.reach_end().await => {
                let ending = self.commit(script.gives_up()).await;
                (ending.clone(), ending == Ending::Committed)
            }
            None => (Ending::Aborted("on purpose".to_owned()), self.abort().await),
        };
        if let Some(consumer) = self.consumer.as_mut().filter(|_| ending != Ending::Committed) {
            consumer.rewind();
        }
        (ending, goes_on && (self.consumer.is_some() || !self.transport.has_lost_request))
    }
}
