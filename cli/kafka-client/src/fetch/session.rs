//! The subscriptions at one broker, and their fetch session (KIP-227). There is no I/O here.
//!
//! Within a session, the work for a request is proportional to the partitions that changed. Idle partitions are visited
//! once per second.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
    time::Duration,
};

use quorate_cluster_config::Address;
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{FetchRequest, FetchRequestForgottenTopic, FetchRequestPartition, FetchRequestTopic, FetchResponse},
};
use tokio::{sync::OwnedSemaphorePermit, time::Instant};

use super::{
    inbox::Inbox,
    slot::{Position, Slot},
};
use crate::{
    Error, Leader,
    coalescer::{Partition, by_topic},
    requests::READ_COMMITTED,
};

const LONG_WAIT: Duration = Duration::from_millis(500);
/// The wait while a partition is left out, which can only return with the next request.
pub(super) const SHORT_WAIT: Duration = Duration::from_millis(5);
/// Slightly less than two long waits, so that every second one confirms.
const CONFIRMATION_INTERVAL: Duration = Duration::from_millis(900);
const RESPONSE_BYTES_MAX: i32 = 8 << 20;
pub(crate) const PARTITION_BYTES_MAX: i32 = 4 << 20;
/// The limit of a subscription that is only interested in its first batch.
pub(crate) const PROBE_BYTES_MAX: i32 = 64 << 10;

pub(super) struct Session {
    address: Address,
    slots: BTreeMap<Partition, Slot>,
    subscription_count: u64,
    /// The partitions that the broker reads for the current request.
    requested: BTreeMap<Partition, Position>,
    /// The partitions whose entry in `requested` may be out of date.
    changed: BTreeSet<Partition>,
    /// The names of the requested topics, by id.
    names: BTreeMap<u128, Arc<str>>,
    /// The broker's id for the session, or 0.
    id: i32,
    /// The epoch of the current or next request. A request with epoch 0 is full, and replaces the session.
    epoch: i32,
    confirmed_at: Instant,
}

impl Session {
    pub(super) fn new(address: Address) -> Self {
        Self {
            address,
            slots: BTreeMap::new(),
            subscription_count: 0,
            requested: BTreeMap::new(),
            changed: BTreeSet::new(),
            names: BTreeMap::new(),
            id: 0,
            epoch: 0,
            confirmed_at: Instant::now(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    pub(super) fn contains(&self, partition: &Partition) -> bool {
        self.slots.contains_key(partition)
    }

    /// Adds a subscription to a partition that has none. Returns its id.
    pub(super) fn subscribe(&mut self, leader: &Leader, offset: u64, bytes_max: i32, inbox: Arc<Inbox>) -> u64 {
        self.subscription_count += 1;
        let offset = i64::try_from(offset).unwrap_or(i64::MAX);
        let position = Position { subscription: self.subscription_count, topic_id: leader.topic_id, offset, bytes_max };
        let slot = Slot { position, leader_epoch: leader.epoch, inbox, bounds: None, served_at: None };
        self.slots.insert(leader.partition.clone(), slot);
        self.changed.insert(leader.partition.clone());
        position.subscription
    }

    pub(super) fn unsubscribe(&mut self, partition: &Partition, subscription: u64) {
        if self.slots.get(partition).is_some_and(|slot| slot.position.subscription == subscription) {
            self.slots.remove(partition);
            self.changed.insert(partition.clone());
        }
    }

    /// Notes that a partition's queue has space again.
    pub(super) fn resume(&mut self, partition: &Partition) {
        self.changed.insert(partition.clone());
    }

    pub(super) fn fail_all(&mut self, error: &Error) {
        mem::take(&mut self.slots).into_values().for_each(|slot| slot.inbox.fail(error.clone()));
    }

    /// Makes the next request a full one.
    pub(super) fn restart(&mut self) {
        self.epoch = 0;
    }

    /// Returns the next request, or `None` if no subscription has space.
    pub(super) fn next_request(&mut self) -> Option<FetchRequest> {
        // The broker would not repeat the offsets that it has reported to a partition's previous subscription.
        let is_replaced = |partition| {
            let both = self.slots.get(partition).zip(self.requested.get(partition));
            both.is_some_and(|(slot, requested)| slot.position.subscription != requested.subscription)
        };
        if self.epoch == 0 || self.changed.iter().any(is_replaced) {
            self.epoch = 0;
            self.requested.clear();
            self.names.clear();
            self.changed = self.slots.keys().cloned().collect();
        }
        let mut added = Vec::new();
        let mut removed = Vec::new();
        for partition in &self.changed {
            match (self.slots.get(partition).filter(|slot| !slot.inbox.is_full()), self.requested.get(partition)) {
                (Some(slot), requested) if requested != Some(&slot.position) => added.push((partition, slot)),
                (None, Some(requested)) => removed.push(((&*partition.topic, requested.topic_id), partition.index)),
                _ => {}
            }
        }
        if added.is_empty() && removed.len() == self.requested.len() {
            return None;
        }
        added.sort_by_key(|(_, slot)| slot.served_at);
        let has_new = added.iter().any(|(_, slot)| slot.bounds.is_none());
        let forgotten = by_topic(removed).into_iter().map(|((topic, topic_id), partitions)| {
            FetchRequestForgottenTopic { topic: topic.into(), topic_id, partitions }
        });
        let forgotten_topics_data: Vec<_> = forgotten.collect();
        for topic in &forgotten_topics_data {
            let name: Arc<str> = topic.topic.as_str().into();
            for &index in &topic.partitions {
                self.requested.remove(&Partition { topic: name.clone(), index });
            }
        }
        for (partition, slot) in &added {
            self.requested.insert((*partition).clone(), slot.position);
            self.names.insert(slot.position.topic_id, partition.topic.clone());
        }
        let topics = topics_of(&added);
        self.changed.clear();
        // A broker with records responds at once, unless it needs the time to read them from tiered storage.
        let has_records =
            || self.requested.keys().any(|partition| self.slots.get(partition).is_some_and(Slot::is_behind));
        let is_short = (has_new || self.requested.len() < self.slots.len()) && !has_records();
        let wait = if is_short { SHORT_WAIT } else { LONG_WAIT };
        Some(FetchRequest {
            max_wait_ms: wait.as_millis() as i32,
            min_bytes: 1,
            max_bytes: RESPONSE_BYTES_MAX,
            isolation_level: READ_COMMITTED,
            session_id: self.id,
            session_epoch: self.epoch,
            topics,
            forgotten_topics_data,
            ..Default::default()
        })
    }

    /// Delivers the response to the last request, with shares of `memory`. Returns the size of the delivered batches.
    pub(super) fn apply(
        &mut self,
        response: FetchResponse,
        requested_at: Instant,
        memory: &mut Option<OwnedSemaphorePermit>,
    ) -> Result<usize, Error> {
        let is_incremental = self.epoch != 0;
        if response.error_code != ErrorCode::NONE {
            self.id = 0;
            self.epoch = 0;
            return if is_incremental { Ok(0) } else { Err(Error::rejected("records", response.error_code)) };
        }
        self.id = response.session_id;
        self.epoch = if self.id == 0 { 0 } else { self.epoch.checked_add(1).unwrap_or(1) };
        let is_due = requested_at >= self.confirmed_at + CONFIRMATION_INTERVAL;
        let mut record_bytes = 0;
        let mut batch_bytes = 0;
        let mut reported = BTreeSet::new();
        for topic in response.responses {
            let is_by_id = topic.topic_id != 0;
            let name = if is_by_id { self.names.get(&topic.topic_id).cloned() } else { Some(topic.topic.into()) };
            let Some(name) = name else { continue };
            for found in topic.partitions {
                record_bytes += found.records.as_ref().map_or(0, |records| records.len());
                let partition = Partition { topic: name.clone(), index: found.partition_index };
                let Some(slot) = self.slots.get_mut(&partition) else { continue };
                let is_other_topic = is_by_id && topic.topic_id != slot.position.topic_id;
                if is_other_topic || self.requested.get(&partition) != Some(&slot.position) {
                    continue;
                }
                let received = slot.receive(&self.address, &partition, found, requested_at, memory);
                if self.requested.get(&partition) != Some(&slot.position) {
                    self.changed.insert(partition.clone());
                }
                match received {
                    Ok(fetched) if !fetched.batches.is_empty() => {
                        batch_bytes += fetched.batches.len();
                        slot.deliver(fetched);
                    }
                    Ok(fetched) if is_due || slot.is_news(&fetched) => {
                        slot.deliver(fetched);
                        reported.insert(partition);
                    }
                    Ok(_) => {}
                    Err(error) => {
                        slot.inbox.fail(error);
                        self.slots.remove(&partition);
                        self.changed.insert(partition);
                    }
                }
            }
        }
        // A throttled response omits partitions that have changed.
        if is_due && response.throttle_time_ms <= 0 {
            self.confirmed_at = requested_at;
            if is_incremental {
                self.confirm_omitted(&reported, record_bytes, requested_at);
            }
        }
        Ok(batch_bytes)
    }

    /// Confirms the offsets of the partitions that an incremental response omits because they are unchanged.
    fn confirm_omitted(&self, reported: &BTreeSet<Partition>, record_bytes: usize, requested_at: Instant) {
        // Kafka reports a change of the last stable offset alone only with records, which need space in the response.
        let had_space = record_bytes <= (RESPONSE_BYTES_MAX - PARTITION_BYTES_MAX) as usize;
        for (partition, slot) in &self.slots {
            let is_omitted = self.requested.get(partition) == Some(&slot.position) && !reported.contains(partition);
            let is_stable = slot.bounds.is_some_and(|bounds| bounds.last_stable == bounds.high_watermark);
            if is_omitted && (had_space || is_stable) {
                slot.confirm(requested_at);
            }
        }
    }
}

fn topics_of(slots: &[(&Partition, &Slot)]) -> Vec<FetchRequestTopic> {
    let topics = by_topic(slots.iter().map(|(partition, slot)| {
        let request = FetchRequestPartition {
            partition: partition.index,
            current_leader_epoch: slot.leader_epoch,
            fetch_offset: slot.position.offset,
            partition_max_bytes: slot.position.bytes_max,
            ..Default::default()
        };
        ((&*partition.topic, slot.position.topic_id), request)
    }));
    let topics = topics.into_iter();
    topics
        .map(|((topic, topic_id), partitions)| FetchRequestTopic { topic: topic.into(), topic_id, partitions })
        .collect()
}
