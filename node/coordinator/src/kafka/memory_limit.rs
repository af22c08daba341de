//! Limits the total memory that a coordinator uses for metadata from Kafka clients. Each group has its own limits, but
//! there can be many groups.

use std::time::Duration;

use quorate_cluster_config::{PartitionId, limits::KAFKA_BYTES_PER_COORDINATOR_MAX};

use super::{
    ModernGroup, ModernHeartbeat,
    group::KafkaGroup,
    joining,
    requests::{KafkaRefusal, KafkaRequest},
};
use crate::{CoordinatorState, state::Entry};

/// The minimum time between two recounts.
const COUNT_INTERVAL: Duration = Duration::from_secs(1);

/// The memory in use. Memory that groups release is noticed at the next recount.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MemoryUsage {
    /// An upper bound on the bytes in use.
    bytes: usize,
    counted_at: Option<Duration>,
}

impl CoordinatorState {
    /// Checks that there is space for a request's metadata. Repeating the same metadata needs no space.
    pub(super) fn check_kept(&mut self, request: &KafkaRequest, now: Duration) -> Result<(), KafkaRefusal> {
        if self.reserve(self.growth(request), now) {
            return Ok(());
        }
        Err(match request {
            KafkaRequest::Commit { .. } => KafkaRefusal::NotesTooLarge,
            _ => KafkaRefusal::LimitReached(format!(
                "this coordinator has reached its maximum of {KAFKA_BYTES_PER_COORDINATOR_MAX} bytes of group metadata"
            )),
        })
    }

    /// Counts further bytes, and returns false if they do not fit.
    pub(crate) fn reserve(&mut self, more: usize, now: Duration) -> bool {
        if more == 0 {
            return true;
        }
        let is_full = |kept: MemoryUsage| kept.bytes + more > KAFKA_BYTES_PER_COORDINATOR_MAX;
        if self.kept.counted_at.is_none_or(|at| is_full(self.kept) && now >= at + COUNT_INTERVAL) {
            self.kept = MemoryUsage { bytes: self.count_kept(), counted_at: Some(now) };
        }
        let fits = !is_full(self.kept);
        self.kept.bytes += if fits { more } else { 0 };
        fits
    }

    /// The number of bytes by which a request grows its group.
    fn growth(&self, request: &KafkaRequest) -> usize {
        let (says, said): (usize, usize) = match request {
            KafkaRequest::Join(join) => {
                let group = self.kafka.get(&join.group);
                let before = group.and_then(|group| group.members.get_key_value(&join.member));
                (joining::size_of_join(join), before.map_or(0, |(id, member)| joining::size(id, member)))
            }
            KafkaRequest::Sync(sync) => {
                let says = sync.assignments.iter().map(|(_, assignment)| assignment.len());
                let members = self.kafka.get(&sync.group).into_iter().flat_map(|group| group.members.values());
                (says.sum(), members.map(|member| member.assignment.len()).sum())
            }
            KafkaRequest::ModernHeartbeat(heartbeat) => {
                let group = self.modern.get(&heartbeat.group);
                (heartbeat.size(), group.map_or(0, |group| group.size_of(&heartbeat.member)))
            }
            KafkaRequest::Commit { group, offsets, .. } => {
                let notes = self.groups.get(group).map(|entry| &entry.notes);
                let before = |partition: &PartitionId| notes.and_then(|notes| notes.get(partition));
                let said = offsets.iter().filter_map(|(partition, _)| before(partition));
                let says = offsets.iter().map(|(_, offset)| offset.metadata.len());
                (says.sum(), said.map(|note| note.metadata.len()).sum())
            }
            _ => (0, 0),
        };
        says.saturating_sub(said)
    }

    fn count_kept(&self) -> usize {
        let notes = |entry: &Entry| entry.notes.values().map(|note| note.metadata.len()).sum::<usize>();
        let classic = self.kafka.values().map(KafkaGroup::size);
        let modern = self.modern.values().map(ModernGroup::size);
        self.groups.values().map(notes).chain(classic).chain(modern).sum::<usize>() + self.pending.metadata_bytes()
    }
}

impl KafkaGroup {
    fn size(&self) -> usize {
        let members = self.members.iter().map(|(id, member)| joining::size(id, member) + member.assignment.len());
        members.chain(self.course.promised.keys().map(String::len)).sum()
    }
}

impl ModernHeartbeat {
    /// The approximate size of the member metadata in the request, in bytes.
    fn size(&self) -> usize {
        let texts = [&self.instance, &self.rack, &self.pattern].into_iter().chain([&self.assignor]).flatten();
        let topics = self.topics.iter().flatten();
        self.member.len() + self.client.len() + texts.chain(topics).map(String::len).sum::<usize>()
    }
}
