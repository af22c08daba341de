//! Producer expiry, which frees slots in the producer table.
//!
//! A log entry lists the producers to expire, each with the log index of its last batch. A producer that has written
//! since then is kept. So all replicas agree, regardless of their clocks, settings and builds. The leader proposes such
//! entries for
//!
//! * *finished* producers, which have reported that they are done and have no batch in flight;
//! * producers that have been idle for longer than the node's configured limit;
//! * the longest idle producers, when the table is nearly full.
//!
//! If an expired producer resends its first batch, the batch is appended twice. So an unfinished producer expires only
//! after it has been idle for as long as a producer may retry, as measured by [`Ages`](crate::partition::ages::Ages).
//!
//! If the table is still full, a new producer evicts the longest idle Kafka producer: see
//! [`PartitionState::advance`](quorate_partition_state::PartitionState::advance).

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use quorate_cluster_config::limits::{DELIVERY_TIMEOUT_MAX, PRODUCERS_PER_PARTITION_MAX};
use quorate_log_engine::FrameKind;
use quorate_partition_state::{IdleProducer, Outcome, ProducerEntry, ProducerTable, entries::encode_expiry};
use quorate_record::BatchHeader;

use crate::partition::{AppendError, PartitionReplica, ages::AGE_MAX};

/// Producers are expired when fewer slots than this are free, because this many new producers may be in flight at the
/// same time.
const ROOM_MIN: usize = 1_024;
/// The target number of free slots, if enough producers are idle. A replica that has just started has no idle times for
/// producers, so the free slots must last for half an hour.
const ROOM: usize = PRODUCERS_PER_PARTITION_MAX / 2;
/// The number of finished producers that one entry expires.
const FINISHED_PER_ENTRY: usize = 256;

/// The leader's state about producers that is not in the log. Losing it only keeps slots occupied for half an hour.
#[derive(Debug, Default)]
pub(super) struct Departures {
    /// Finished producers, with the log index of each one's last batch. Fewer than [`FINISHED_PER_ENTRY`].
    finished: Mutex<HashMap<i64, u64>>,
    /// Held while one append frees slots. Other new producers wait for it and then find a free slot.
    making_room: tokio::sync::Mutex<()>,
}

impl PartitionReplica {
    /// Expires the producers that have written nothing for `idle_for`, by the agreed cluster time. If few slots are
    /// free, also expires the longest idle ones. Returns the number of expired producers. An expired producer that
    /// returns is rejected as unknown.
    ///
    /// `idle_for` is raised to at least [`DELIVERY_TIMEOUT_MAX`], so that no retry arrives after its producer has
    /// expired.
    ///
    /// # Errors
    /// When this replica stops leading, or the outcome is unknown.
    pub async fn expire_producers(&self, idle_for: Duration) -> Result<usize, AppendError> {
        if self.check_leader().is_err() {
            return Ok(0);
        }
        let idle_for = idle_for.max(DELIVERY_TIMEOUT_MAX);
        let idle_ms = i64::try_from(idle_for.as_millis()).unwrap_or(i64::MAX);
        // Without an agreed time, producers expire only to free slots.
        let last_seen = self.clock.agreed().map_or(i64::MIN, |time| time.now_ms.saturating_sub(idle_ms));
        let old = self.machine.committed_for(idle_for.min(AGE_MAX));
        let is_expired = |producer: &ProducerEntry| {
            producer.last_time_ms < last_seen && producer.last().is_some_and(|last| last.index < old)
        };
        self.forget(is_expired).await
    }

    /// Records that a producer has finished with this partition. It has received a response for every batch, so no copy
    /// is in flight. It will soon be expired together with others.
    ///
    /// # Errors
    /// When this call has to forget producers, and this replica does not lead or the outcome is unknown.
    pub async fn release_producer(&self, producer_id: i64, epoch: i16, next_sequence: i32) -> Result<(), AppendError> {
        let last_index = {
            let tracker = self.machine.tracker();
            let producer = tracker.state().producer(producer_id);
            producer
                .filter(|known| (known.epoch, known.next_sequence()) == (epoch, next_sequence))
                .and_then(|known| known.last())
                .map(|last| last.index)
        };
        let Some(last_index) = last_index else { return Ok(()) };
        let finished = {
            let mut finished = self.admission.departures.finished.lock();
            finished.insert(producer_id, last_index);
            if finished.len() < FINISHED_PER_ENTRY {
                return Ok(());
            }
            std::mem::take(&mut *finished)
        };
        let finished = finished.into_iter().map(|(producer_id, last_index)| IdleProducer { producer_id, last_index });
        self.propose_expiry(&finished.collect::<Vec<_>>()).await.map(|_| ())
    }

    /// Frees slots if the batch's producer is new and few slots are free. Later appends follow that entry in the log.
    pub(super) async fn make_room(&self, header: &BatchHeader, is_of_kafka: bool) {
        // A native producer that is unknown but not new is rejected.
        let may_be_new = header.producer_id >= 0 && (header.base_sequence == 0 || is_of_kafka);
        if !may_be_new || !self.lacks_room(header) {
            return;
        }
        let _turn = self.admission.departures.making_room.lock().await;
        if self.lacks_room(header)
            && let Err(error) = self.forget(|_| false).await
        {
            // The append of the batch fails for the same reason, and its producer receives that error.
            tracing::debug!(partition = %self.raft.group_id(), %error, "failed to free slots for new producers");
        }
    }

    fn lacks_room(&self, header: &BatchHeader) -> bool {
        let tracker = self.machine.tracker();
        let producers = tracker.state().producers();
        producers.free() < ROOM_MIN && producers.get(header.producer_id).is_none()
    }

    async fn forget(&self, is_expired: impl Fn(&ProducerEntry) -> bool) -> Result<usize, AppendError> {
        let idle_before = self.machine.committed_for(DELIVERY_TIMEOUT_MAX);
        let leaving = {
            let finished = self.admission.departures.finished.lock().clone();
            let tracker = self.machine.tracker();
            let mut leaving = leaving(tracker.state().producers(), &finished, idle_before, is_expired);
            leaving.retain(|idle| tracker.state().transactions().open_of(idle.producer_id).is_none());
            leaving
        };
        if leaving.is_empty() { Ok(0) } else { self.propose_expiry(&leaving).await }
    }

    async fn propose_expiry(&self, leaving: &[IdleProducer]) -> Result<usize, AppendError> {
        let expiry = encode_expiry(leaving);
        // Late copies of their batches may arrive before this entry is applied.
        self.machine.remember_forgotten(&expiry);
        match self.propose_own(FrameKind::ProducerExpiry, expiry).await? {
            Outcome::Expired { count } => Ok(count),
            other => Err(AppendError::Refused(other)),
        }
    }
}

/// A producer that cannot retry a batch any more.
struct Candidate {
    idle: IdleProducer,
    is_finished: bool,
    is_expired: bool,
}

/// The producers to forget: all expired ones, and as many more as it takes for [`ROOM`]. Finished producers go first,
/// then those with the oldest last batch. An unfinished producer stays if its last batch is at or after `idle_before`.
fn leaving(
    producers: &ProducerTable,
    finished: &HashMap<i64, u64>,
    idle_before: u64,
    is_expired: impl Fn(&ProducerEntry) -> bool,
) -> Vec<IdleProducer> {
    let candidate = |(producer_id, producer): (i64, &ProducerEntry)| {
        let last_index = producer.last()?.index;
        let is_finished = finished.get(&producer_id) == Some(&last_index);
        let may_leave = is_finished || last_index < idle_before;
        let idle = IdleProducer { producer_id, last_index };
        may_leave.then(|| Candidate { idle, is_finished, is_expired: is_expired(producer) })
    };
    let mut candidates: Vec<_> = producers.iter().filter_map(candidate).collect();
    candidates.sort_unstable_by_key(|candidate| (!candidate.is_finished, candidate.idle.last_index));
    let wanted = ROOM.saturating_sub(producers.free());
    let chosen = candidates.into_iter().enumerate().filter(|(rank, candidate)| *rank < wanted || candidate.is_expired);
    chosen.map(|(_, candidate)| candidate.idle).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_partition_state::Written;

    /// A table of so many producers: each one's id is the log index of its only batch.
    fn table(count: usize) -> ProducerTable {
        let mut producers = ProducerTable::default();
        for id in 0..count as u64 {
            let written = Written { first_sequence: 0, last_sequence: 0, base_offset: id, index: id };
            producers.set(id.cast_signed(), Some(ProducerEntry::new(0, false).with(written, 0)));
        }
        producers
    }

    fn ids(leaving: &[IdleProducer]) -> Vec<i64> {
        leaving.iter().map(|producer| producer.producer_id).collect()
    }

    #[test]
    fn while_there_is_room_only_the_expired_go() {
        let producers = table(ROOM);
        let finished = HashMap::from([(7, 7)]);
        assert_eq!(ids(&leaving(&producers, &finished, 100, |_| false)), []);
        let expired = |producer: &ProducerEntry| producer.last().is_some_and(|last| last.index < 3);
        assert_eq!(ids(&leaving(&producers, &finished, 100, expired)), [0, 1, 2]);
    }

    #[test]
    fn room_is_made_by_finished_producers_and_then_by_those_idle_longest() {
        let producers = table(ROOM + 4);
        // Producer 8 has written again since it finished.
        let finished = HashMap::from([(5000, 5000), (8, 7), (4000, 4000)]);
        assert_eq!(ids(&leaving(&producers, &finished, 100, |_| false)), [4000, 5000, 0, 1]);
        assert_eq!(ids(&leaving(&producers, &finished, 1, |_| false)), [4000, 5000, 0], "the others may send again");
        assert_eq!(ids(&leaving(&producers, &HashMap::new(), 0, |_| true)), []);
    }
}
