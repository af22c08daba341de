//! The decisions about the requests of producers and participants.

use std::{collections::BTreeSet, time::Duration};

use quorate_cluster_config::{PartitionId, TransactionalId, limits::PARTICIPANTS_PER_TRANSACTION_MAX};
use quorate_protocol::ProducerEpoch;

use super::{
    lifecycle::next_number,
    requests::{Circumstances, Enlistment, Operation, Reply, TransactionRefusal},
    rows::{Entry, Outcome, TransactionCoordinator, Unfinished},
};
use crate::Topics;

/// The last epoch that a producer is given. The coordinator needs one more to abort a transaction on its own.
pub(super) const EPOCH_LAST: i16 = i16::MAX - 1;

type Decision = Result<Reply, TransactionRefusal>;

/// A producer's request to end its transaction.
#[derive(Clone, Copy, Debug)]
struct Ending {
    commit: bool,
    raises_epoch: bool,
}

/// Returns the producer after `producer`: the next epoch, or a new id. `None` if that is needed and there is none.
fn successor(producer: Option<ProducerEpoch>, unused_id: Option<i64>) -> Option<ProducerEpoch> {
    match producer {
        Some(producer) if producer.epoch < EPOCH_LAST => Some(ProducerEpoch { epoch: producer.epoch + 1, ..producer }),
        _ => unused_id.map(|id| ProducerEpoch { id, epoch: 0 }),
    }
}

impl Entry {
    /// The transaction that is not decided yet.
    pub(super) fn open(&self) -> Option<Unfinished> {
        self.unfinished.filter(|unfinished| unfinished.decision.is_none())
    }

    /// The error for a producer that is not the current one.
    fn rejection_of(&self, producer: ProducerEpoch) -> TransactionRefusal {
        let is_known = |known: ProducerEpoch| known.id == producer.id;
        match self.last {
            Some(Outcome { by, commit: false, next }) if by == producer && next == Some(self.producer) => {
                TransactionRefusal::Aborted
            }
            _ if is_known(self.producer) || self.former.is_some_and(is_known) => TransactionRefusal::Fenced,
            Some(last) if is_known(last.by) => TransactionRefusal::Fenced,
            _ => TransactionRefusal::UnknownProducer,
        }
    }
}

impl TransactionCoordinator {
    /// Decides a request. Its response may be sent once the changes are written and, if the id then has a
    /// [decided](Self::decided_number) transaction, once that is finished.
    ///
    /// # Errors
    /// See [`TransactionRefusal`].
    pub fn handle(
        &mut self,
        id: &TransactionalId,
        operation: &Operation,
        at: &Circumstances<'_, impl Topics>,
    ) -> Decision {
        match *operation {
            Operation::Init { timeout, current, is_ordered } => self.init(id, timeout, is_ordered, current, at),
            Operation::Add { producer, ref participants } => {
                self.check_connection(id, producer, at)?;
                self.add(id, producer, participants, true, at)
            }
            Operation::Enlist { producer, participant, adds } => {
                let entry = self.writable(id, producer)?;
                let participants = entry.unfinished.and_then(|open| self.unfinished.get(&open.number));
                let is_added = participants.is_some_and(|(_, participants)| participants.contains(&participant));
                if !is_added && (!adds || entry.adds_explicitly) {
                    let message = "the partition or group was not added to an open transaction of this producer";
                    return Err(TransactionRefusal::InvalidState(message.to_owned()));
                }
                self.add(id, producer, &[participant], false, at)
            }
            Operation::End { producer, commit, raises_epoch } => {
                if !raises_epoch {
                    self.check_connection(id, producer, at)?;
                }
                self.end(id, producer, Ending { commit, raises_epoch }, at)
            }
            Operation::Abort => Ok(Reply::Aborted(self.abort(id, at.topics.now_ms()))),
        }
    }

    fn check_connection(
        &mut self,
        id: &TransactionalId,
        producer: ProducerEpoch,
        at: &Circumstances<'_, impl Topics>,
    ) -> Result<(), TransactionRefusal> {
        let is_ordered = self.ids.get(id).is_some_and(|entry| entry.is_ordered && entry.producer == producer);
        match at.arrival {
            Some(arrival) if is_ordered && !self.connections.admit(producer.id, arrival) => {
                Err(TransactionRefusal::StaleConnection)
            }
            _ => Ok(()),
        }
    }

    fn init(
        &mut self,
        id: &TransactionalId,
        timeout: Duration,
        is_ordered: bool,
        current: Option<ProducerEpoch>,
        at: &Circumstances<'_, impl Topics>,
    ) -> Decision {
        let known = self.ids.get(id);
        let now_ms = at.topics.now_ms();
        if let Some((known, current)) = known.zip(current).filter(|(known, current)| known.producer != *current) {
            if known.former != Some(current) {
                return Err(TransactionRefusal::Fenced);
            }
            // The response was lost, or the coordinator has raised the epoch on its own.
            if known.producer.epoch <= EPOCH_LAST {
                let producer = known.producer;
                at.arrival.into_iter().for_each(|arrival| self.connections.accept(producer.id, arrival));
                return Ok(Reply::Producer(producer));
            }
        }
        let Some(producer) = successor(known.map(|known| known.producer), at.unused_producer_id) else {
            return Ok(Reply::NeedsProducerId);
        };
        if known.is_none() {
            self.make_room()?;
        }
        self.decide(id, false, None, now_ms);
        let (unfinished, last) = self.ids.get(id).map_or((None, None), |known| (known.unfinished, known.last));
        let entry = Entry {
            producer,
            former: current,
            timeout,
            is_ordered,
            adds_explicitly: false,
            used_at_ms: now_ms,
            unfinished,
            last,
        };
        self.ids.insert(id.clone(), entry);
        self.changed.insert(id.clone());
        at.arrival.into_iter().for_each(|arrival| self.connections.accept(producer.id, arrival));
        Ok(Reply::Producer(producer))
    }

    /// Returns the state of an id if this producer may add to its transaction, or begin one.
    fn writable(&self, id: &TransactionalId, producer: ProducerEpoch) -> Result<&Entry, TransactionRefusal> {
        let entry = self.ids.get(id).ok_or(TransactionRefusal::UnknownProducer)?;
        match entry.unfinished {
            _ if entry.producer != producer || producer.epoch > EPOCH_LAST => Err(entry.rejection_of(producer)),
            Some(Unfinished { decision: Some(_), .. }) => Err(TransactionRefusal::Busy),
            _ => Ok(entry),
        }
    }

    fn add(
        &mut self,
        id: &TransactionalId,
        producer: ProducerEpoch,
        participants: &[PartitionId],
        is_explicit: bool,
        at: &Circumstances<'_, impl Topics>,
    ) -> Decision {
        let mut entry = self.writable(id, producer)?.clone();
        let known = entry.unfinished.and_then(|open| self.unfinished.get(&open.number)).map(|(_, known)| known);
        let is_new = |participant: &&PartitionId| known.is_none_or(|known| !known.contains(participant));
        let new: BTreeSet<PartitionId> = participants.iter().filter(is_new).copied().collect();
        if known.map_or(0, BTreeSet::len) + new.len() > PARTICIPANTS_PER_TRANSACTION_MAX {
            return Err(TransactionRefusal::LimitReached(format!(
                "a transaction can write to at most {PARTICIPANTS_PER_TRANSACTION_MAX} partitions; use smaller \
                 transactions"
            )));
        }
        let Unfinished { number, .. } = *entry.unfinished.get_or_insert_with(|| Unfinished {
            number: next_number(&mut self.counters, at.coordinator.index),
            producer,
            started_at_ms: at.topics.now_ms(),
            metadata_index: at.topics.metadata_index(),
            decision: None,
        });
        entry.adds_explicitly |= is_explicit;
        let is_ordered = entry.is_ordered && entry.last.is_some_and(|last| last.by == producer);
        if self.ids.get(id) != Some(&entry) {
            self.ids.insert(id.clone(), entry);
            self.changed.insert(id.clone());
        }
        let (_, enlisted) = self.unfinished.entry(number).or_insert_with(|| (id.clone(), BTreeSet::new()));
        enlisted.extend(&new);
        if !new.is_empty() {
            self.added.entry(number).or_default().extend(new);
        }
        Ok(Reply::Enlisted(Enlistment { number, is_ordered }))
    }

    fn end(
        &mut self,
        id: &TransactionalId,
        producer: ProducerEpoch,
        ending: Ending,
        at: &Circumstances<'_, impl Topics>,
    ) -> Decision {
        let Ending { commit, raises_epoch } = ending;
        let now_ms = at.topics.now_ms();
        if self.is_doomed(id, at.topics) {
            self.abort(id, now_ms);
        }
        let entry = self.ids.get(id).ok_or(TransactionRefusal::UnknownProducer)?;
        let is_current = entry.producer == producer;
        let is_open = entry.open().is_some();
        if let Some(last) = entry.last.filter(|last| last.by == producer && !(is_current && is_open)) {
            return self.end_again(id, last, ending, at);
        }
        if !is_current {
            return Err(entry.rejection_of(producer));
        }
        if commit && !is_open && !raises_epoch {
            return Err(TransactionRefusal::InvalidState(
                "no transaction is open, so none can be committed".to_owned(),
            ));
        }
        // The epoch is raised without an open transaction, too: a delayed batch must not begin one.
        let next = if raises_epoch { successor(Some(producer), at.unused_producer_id) } else { Some(producer) };
        let Some(next) = next else { return Ok(Reply::NeedsProducerId) };
        if !self.decide(id, commit, Some(next), now_ms) {
            self.save_outcome(id, Outcome { by: producer, commit, next: Some(next) }, now_ms);
        }
        Ok(Reply::Producer(next))
    }

    /// Responds from the saved outcome, even if the producer has been fenced since.
    fn end_again(
        &mut self,
        id: &TransactionalId,
        last: Outcome,
        ending: Ending,
        at: &Circumstances<'_, impl Topics>,
    ) -> Decision {
        let Ending { commit, raises_epoch } = ending;
        let next = last.next.ok_or(TransactionRefusal::Fenced)?;
        #[cfg(feature = "planted-bugs")]
        if commit && quorate_planted_bugs::PlantedBug::RetriedCommitRefused.is_planted() {
            return Err(TransactionRefusal::Aborted);
        }
        if last.commit != commit {
            let outcome = if last.commit { "committed" } else { "aborted" };
            return Err(match commit && next != last.by {
                true => TransactionRefusal::Aborted,
                false => TransactionRefusal::InvalidState(format!("the transaction has already been {outcome}")),
            });
        }
        if !raises_epoch || next.epoch <= EPOCH_LAST {
            return Ok(Reply::Producer(next));
        }
        // The coordinator has used the last epoch for its own abort.
        if self.ids.get(id).is_none_or(|entry| entry.producer != next) {
            return Err(TransactionRefusal::Fenced);
        }
        let Some(next) = successor(None, at.unused_producer_id) else { return Ok(Reply::NeedsProducerId) };
        self.save_outcome(id, Outcome { next: Some(next), ..last }, at.topics.now_ms());
        Ok(Reply::Producer(next))
    }
}
