//! The state of one coordinator, and the operations on its groups.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::{Name, PartitionId, limits};
use quorate_protocol::{
    Assignment, CommittedOffset, Committer, GroupInfo, GroupSummary, Heartbeat, MemberId, MemberSettings,
};

use crate::{
    client_name,
    error::Refusal,
    group::{Group, Member, Topics},
    kafka::{KafkaAnswer, KafkaGroup, KafkaRefusal, MemoryUsage, ModernGroup, OffsetNote, Patterns, Ticket},
    mirrors::Mirrors,
    owners::Owners,
    pending::Pending,
};

/// A group and its committed offsets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) group: Group,
    /// Includes the negative offsets of Kafka clients: see [`is_position`].
    pub(crate) committed: BTreeMap<PartitionId, CommittedOffset>,
    /// The metadata that Kafka clients stored with some of the committed offsets.
    pub(crate) notes: BTreeMap<PartitionId, OffsetNote>,
    /// The offsets that a mirror has copied last. Any other committed offset is a local one.
    pub(crate) copied: BTreeMap<PartitionId, CommittedOffset>,
}

/// Returns true unless the offset is a negative one from a Kafka client, which is stored in two's complement. Only
/// Kafka clients get it back. For all others, the partition has no committed offset.
pub(crate) fn is_position(offset: u64) -> bool {
    offset.cast_signed() >= 0
}

impl Entry {
    /// The committed offsets, including negative ones, for these partitions or for all.
    pub(crate) fn offsets(&self, partitions: Option<&[PartitionId]>) -> Vec<(PartitionId, CommittedOffset)> {
        let of = |partition: &PartitionId| Some((*partition, *self.committed.get(partition)?));
        match partitions {
            Some(partitions) => partitions.iter().filter_map(of).collect(),
            None => self.committed.keys().filter_map(of).collect(),
        }
    }
}

/// The groups of one coordinator. Operations change this state immediately; the caller then writes the rows of
/// [`CoordinatorState::take_changes`]. If that fails, the caller must discard this state and reload the rows.
#[derive(Clone, Debug, Default)]
pub struct CoordinatorState {
    pub(crate) groups: BTreeMap<Name, Entry>,
    pub(crate) changed: BTreeSet<Name>,
    /// Names of deleted groups. A group that has such a name now is a new one.
    pub(crate) gone: BTreeSet<Name>,
    pub(crate) offsets: BTreeMap<Name, BTreeMap<PartitionId, Option<CommittedOffset>>>,
    /// The metadata index up to which recoveries of partitions are handled.
    pub(crate) recoveries_as_of: u64,
    /// Classic Kafka groups. Once one has had members, it is also in `groups`.
    pub(crate) kafka: BTreeMap<Name, KafkaGroup>,
    pub(crate) kafka_changed: BTreeSet<Name>,
    /// Kafka groups with `group.protocol=consumer`. They are also in `groups`.
    pub(crate) modern: BTreeMap<Name, ModernGroup>,
    pub(crate) modern_changed: BTreeSet<Name>,
    pub(crate) patterns: Patterns,
    /// The notes of offsets in `offsets`.
    pub(crate) notes: BTreeMap<Name, BTreeMap<PartitionId, OffsetNote>>,
    pub(crate) answers: Vec<(Ticket, Result<KafkaAnswer, KafkaRefusal>)>,
    pub(crate) kept: MemoryUsage,
    pub(crate) owners: Owners,
    pub(crate) pending: Pending,
    pub(crate) mirrors: Mirrors,
    /// The order of the connections on which producers that keep their epoch send offsets.
    pub connections: crate::ConnectionOrder,
}

impl CoordinatorState {
    /// The number of groups.
    #[must_use]
    pub fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// The members of all groups.
    pub fn members(&self) -> impl Iterator<Item = (&Name, MemberId, &Member)> {
        let of_group = |(name, entry)| {
            let entry: &Entry = entry;
            entry.group.members.iter().map(move |(id, member)| (name, *id, member))
        };
        self.groups.iter().flat_map(of_group)
    }

    /// The committed offsets of all groups.
    pub fn committed_offsets(&self) -> impl Iterator<Item = (Name, PartitionId, u64)> {
        let of_group = |(name, entry)| {
            let name: &Name = name;
            let entry: &Entry = entry;
            entry.committed.iter().map(move |(partition, committed)| (name.clone(), *partition, committed.offset))
        };
        self.groups.iter().flat_map(of_group).filter(|(_, _, offset)| is_position(*offset))
    }

    /// A member of a group.
    #[must_use]
    pub fn member(&self, group: &Name, member: MemberId) -> Option<&Member> {
        self.groups.get(group)?.group.members.get(&member)
    }

    /// The partitions that a member should read; `None` if there is no such member.
    #[must_use]
    pub fn assignment(&self, group: &Name, member: MemberId) -> Option<Assignment> {
        let group = &self.groups.get(group)?.group;
        Some(group.assignment(group.members.get(&member)?))
    }

    /// The epoch of a member's assignment; `None` if there is no such member.
    #[must_use]
    pub fn epoch(&self, group: &Name, member: MemberId) -> Option<u64> {
        Some(self.member(group, member)?.epoch)
    }

    /// Handles a heartbeat: a member joins, or reports the partitions it still has.
    ///
    /// # Errors
    /// [`Refusal::UnknownMember`], [`Refusal::LimitReached`] or [`Refusal::Invalid`].
    pub fn heartbeat(&mut self, heartbeat: &Heartbeat, topics: &impl Topics) -> Result<(), Refusal> {
        let Heartbeat { group, member, epoch, .. } = heartbeat;
        if *epoch == 0 {
            let settings = heartbeat
                .join
                .as_ref()
                .ok_or_else(|| Refusal::Invalid("a join request must include settings".to_owned()))?;
            return self.join(group, *member, settings, heartbeat.was, topics);
        }
        let entry = self.groups.get_mut(group).filter(|entry| entry.group.members.contains_key(member));
        let entry = entry.ok_or_else(|| unknown_member(group, *member))?;
        if entry.group.release(*member, *epoch, &heartbeat.owned) {
            self.changed.insert(group.clone());
        }
        Ok(())
    }

    fn join(
        &mut self,
        name: &Name,
        id: MemberId,
        settings: &MemberSettings,
        was: Option<MemberId>,
        topics: &impl Topics,
    ) -> Result<(), Refusal> {
        check(settings)?;
        match self.kafka_member_count(name) {
            0 => {}
            members => return Err(Refusal::KafkaMembers { group: name.clone(), members }),
        }
        let own = settings.topics.iter().filter_map(|name| topics.find(name)).map(|(_, count)| count as usize);
        let partitions: usize = own.sum();
        if partitions > limits::PARTITIONS_PER_GROUP_MAX {
            let message = format!(
                "the topics have {partitions} partitions, more than the {} that a group may share; use more groups",
                limits::PARTITIONS_PER_GROUP_MAX
            );
            return Err(Refusal::LimitReached(message));
        }
        if !self.groups.contains_key(name) {
            self.check_room_for_group()?;
        }
        let mut group = self.groups.get(name).map(|entry| entry.group.clone()).unwrap_or_default();
        // The member is retrying because the response was lost.
        if group.members.contains_key(&id) {
            return Ok(());
        }
        let own_settings = MemberSettings { client: client_name(&settings.client), ..settings.clone() };
        let mut joining = Member { settings: own_settings, epoch: 0, held: BTreeMap::new(), target: BTreeSet::new() };
        let has_name =
            |member: &Member| member.settings.instance.is_some() && member.settings.instance == settings.instance;
        let holder = group.members.iter().find(|(_, member)| has_name(member)).map(|(id, _)| *id);
        if let Some(instance) =
            settings.instance.as_ref().filter(|_| was.is_some() && holder.is_some() && holder != was)
        {
            // Otherwise two consumers with the same instance name would replace each other forever.
            return Err(Refusal::InstanceTaken { group: name.clone(), instance: instance.clone() });
        }
        if let Some(previous) = holder.or(was).and_then(|id| group.members.remove(&id)) {
            // The partitions that were being revoked from the old member are free now. The new member takes over the
            // others.
            group.epoch += 1;
            let since = group.epoch;
            let taken = previous.assigned().map(|partition| (partition, crate::Held { since, revoking: false }));
            joining.held = taken.collect();
        }
        if group.members.len() >= limits::MEMBERS_PER_GROUP_MAX {
            let message = format!("group {name} has its maximum of {} members", limits::MEMBERS_PER_GROUP_MAX);
            return Err(Refusal::LimitReached(message));
        }
        // Also if the member gets no partitions: epoch 0 means that a member is joining.
        group.epoch += 1;
        joining.epoch = group.epoch;
        group.members.insert(id, joining);
        let bytes: usize = group.members.values().map(|member| settings_bytes(&member.settings)).sum();
        if bytes > limits::GROUP_SETTINGS_BYTES_MAX {
            let message = format!(
                "the subscriptions of group {name} take {bytes} bytes, more than {}; use fewer members or topics",
                limits::GROUP_SETTINGS_BYTES_MAX
            );
            return Err(Refusal::LimitReached(message));
        }
        let before = group.resolve(topics);
        group.retarget();
        self.groups.entry(name.clone()).or_default().group = group;
        self.changed.insert(name.clone());
        if let Some(before) = before {
            self.begin_new(name, &before, false, topics.now_ms());
        }
        Ok(())
    }

    pub(crate) fn check_room_for_group(&self) -> Result<(), Refusal> {
        if self.groups.len().max(self.kafka.len()) < limits::GROUPS_PER_COORDINATOR_MAX {
            return Ok(());
        }
        let message = format!(
            "the coordinator has reached its maximum of {} groups; delete some with `quorate group delete GROUP`",
            limits::GROUPS_PER_COORDINATOR_MAX
        );
        Err(Refusal::LimitReached(message))
    }

    /// Removes a member; its partitions go to the others. Does nothing if there is no such member.
    pub fn remove(&mut self, name: &Name, member: MemberId, topics: &impl Topics) {
        let Some(entry) = self.groups.get_mut(name) else { return };
        if entry.group.members.remove(&member).is_some() {
            let before = entry.group.resolve(topics);
            entry.group.retarget();
            self.changed.insert(name.clone());
            if let Some(before) = before {
                self.begin_new(name, &before, true, topics.now_ms());
            }
        }
    }

    /// Commits offsets, and returns the committed offsets. A member's commit never lowers an offset.
    ///
    /// # Errors
    /// Nothing is committed then: [`Refusal::UnknownMember`], [`Refusal::Fenced`], [`Refusal::NotEmpty`],
    /// [`Refusal::LimitReached`] or [`Refusal::Invalid`].
    pub fn commit(
        &mut self,
        name: &Name,
        committer: Committer,
        offsets: &[(PartitionId, Option<u64>)],
        now_ms: i64,
    ) -> Result<Vec<(PartitionId, CommittedOffset)>, Refusal> {
        if offsets.len() > limits::OFFSETS_PER_COMMIT_MAX {
            let message = format!("at most {} offsets can be committed in one request", limits::OFFSETS_PER_COMMIT_MAX);
            return Err(Refusal::Invalid(message));
        }
        if let Some(offset) = offsets.iter().filter_map(|(_, offset)| *offset).find(|offset| !is_position(*offset)) {
            return Err(Refusal::Invalid(format!("offset {offset} cannot be committed: the maximum is {}", i64::MAX)));
        }
        self.check_committer(name, committer, offsets)?;
        let is_member = matches!(committer, Committer::Member { .. });
        if !self.groups.contains_key(name) {
            self.check_room_for_group()?;
            self.changed.insert(name.clone());
        }
        let entry = self.groups.entry(name.clone()).or_default();
        let added = offsets.iter().filter(|(partition, _)| !entry.committed.contains_key(partition)).count();
        if entry.committed.len() + added > limits::OFFSETS_PER_GROUP_MAX {
            let message = format!(
                "group {name} would have committed offsets for more than {} partitions; use more groups",
                limits::OFFSETS_PER_GROUP_MAX
            );
            return Err(Refusal::LimitReached(message));
        }
        self.pending.supersede(name, offsets.iter().map(|(partition, _)| *partition));
        let changes = self.offsets.entry(name.clone()).or_default();
        let mut now_committed = Vec::with_capacity(offsets.len());
        for (partition, offset) in offsets {
            let before = entry.committed.get(partition).copied();
            // Even a commit of the same offset makes a copied one local.
            let was_copied = entry.copied.remove(partition).is_some();
            let committed = match (*offset, before) {
                (Some(offset), Some(before))
                    if offset == before.offset || is_member && offset < before.offset && is_position(before.offset) =>
                {
                    if !was_copied {
                        now_committed.push((*partition, before));
                        continue;
                    }
                    Some(before)
                }
                (Some(offset), before) => {
                    // The commit time never decreases; otherwise a recovery dated by a fast clock would be applied
                    // again.
                    let committed_at_ms = before.map_or(now_ms, |before| before.committed_at_ms.max(now_ms));
                    Some(CommittedOffset { offset, committed_at_ms })
                }
                (None, None) => continue,
                (None, Some(_)) => None,
            };
            match committed {
                Some(committed) => {
                    entry.committed.insert(*partition, committed);
                    now_committed.push((*partition, committed));
                }
                None => drop(entry.committed.remove(partition)),
            }
            changes.insert(*partition, committed);
            entry.notes.remove(partition);
            if let Some(notes) = self.notes.get_mut(name) {
                notes.remove(partition);
            }
        }
        Ok(now_committed)
    }

    /// Checks that these offsets may be committed.
    ///
    /// # Errors
    /// If the committer does not own their partitions, or is outside a group that is active.
    pub fn check_committer(
        &self,
        name: &Name,
        committer: Committer,
        offsets: &[(PartitionId, Option<u64>)],
    ) -> Result<(), Refusal> {
        let group = self.groups.get(name).map(|entry| &entry.group);
        let (id, epoch) = match committer {
            Committer::Outside => {
                let members = self.member_count(name);
                return if members == 0 {
                    self.check_nothing_pending(name)
                } else {
                    Err(Refusal::NotEmpty { group: name.clone(), members })
                };
            }
            Committer::Member { member, epoch } => (member, epoch),
        };
        let member = group.and_then(|group| group.members.get(&id)).ok_or_else(|| unknown_member(name, id))?;
        for (partition, offset) in offsets {
            if offset.is_none() {
                return Err(Refusal::Invalid("committed offsets can be removed only from an empty group".to_owned()));
            }
            // Reject a commit from before the member lost and regained the partition.
            if member.held.get(partition).is_none_or(|held| epoch < held.since) {
                return Err(Refusal::Fenced { group: name.clone(), member: id, partition: *partition });
            }
        }
        Ok(())
    }

    /// The committed offsets of a group, for these partitions or for all. Empty if there is no such group.
    #[must_use]
    pub fn committed(&self, name: &Name, partitions: Option<&[PartitionId]>) -> Vec<(PartitionId, CommittedOffset)> {
        let mut offsets = self.groups.get(name).map(|entry| entry.offsets(partitions)).unwrap_or_default();
        offsets.retain(|(_, committed)| is_position(committed.offset));
        offsets
    }

    /// Deletes a group without members.
    ///
    /// # Errors
    /// [`Refusal::UnknownGroup`] or [`Refusal::NotEmpty`].
    pub fn delete(&mut self, name: &Name) -> Result<(), Refusal> {
        if !self.groups.contains_key(name) {
            return Err(Refusal::UnknownGroup(name.clone()));
        }
        match self.member_count(name) {
            0 => {
                self.check_nothing_pending(name)?;
                self.groups.remove(name);
                self.kafka.remove(name);
                self.kafka_changed.remove(name);
                self.forget_modern(name);
                self.notes.remove(name);
                self.offsets.remove(name);
                self.mirrors.copied.remove(name);
                self.owners.forget(name);
                self.changed.remove(name);
                self.gone.insert(name.clone());
                Ok(())
            }
            members => Err(Refusal::NotEmpty { group: name.clone(), members }),
        }
    }

    fn check_nothing_pending(&self, name: &Name) -> Result<(), Refusal> {
        if self.pending.partitions(name).is_empty() { Ok(()) } else { Err(Refusal::InTransaction(name.clone())) }
    }

    /// The details of a group.
    ///
    /// # Errors
    /// [`Refusal::UnknownGroup`].
    pub fn describe(&self, name: &Name) -> Result<GroupInfo, Refusal> {
        let Entry { group, .. } = self.groups.get(name).ok_or_else(|| Refusal::UnknownGroup(name.clone()))?;
        Ok(GroupInfo {
            name: name.clone(),
            state: group.state(),
            epoch: group.epoch,
            members: group.members.iter().map(|(id, member)| group.member_info(*id, member)).collect(),
            committed: self.committed(name, None),
        })
    }

    /// All groups, by name.
    #[must_use]
    pub fn list(&self) -> Vec<GroupSummary> {
        let summary = |(name, entry): (&Name, &Entry)| GroupSummary {
            name: name.clone(),
            state: self.kafka_state(name).unwrap_or_else(|| entry.group.state()),
            member_count: self.member_count(name) as u32,
            committed_partition_count: entry.committed.values().filter(|at| is_position(at.offset)).count() as u32,
        };
        self.groups.iter().map(summary).collect()
    }
}

fn unknown_member(group: &Name, member: MemberId) -> Refusal {
    Refusal::UnknownMember { group: group.clone(), member }
}

/// The approximate size of the settings in a saved row, in bytes.
fn settings_bytes(settings: &MemberSettings) -> usize {
    let names: usize =
        settings.topics.iter().map(|topic| topic.stream.as_str().len() + topic.topic.as_str().len() + 9).sum();
    names + settings.client.len() + settings.instance.as_ref().map_or(0, |name| name.as_str().len()) + 64
}

fn check(settings: &MemberSettings) -> Result<(), Refusal> {
    let invalid = |message: String| Err(Refusal::Invalid(message));
    let within =
        |name: &str, value: Duration, bounds: &std::ops::RangeInclusive<Duration>| match bounds.contains(&value) {
            true => Ok(()),
            false => Err(Refusal::Invalid(format!(
                "the {name} is {value:?}, but must be between {:?} and {:?}",
                bounds.start(),
                bounds.end()
            ))),
        };
    if settings.topics.is_empty() || settings.topics.len() > limits::SUBSCRIPTIONS_MAX {
        return invalid(format!("a member must subscribe to between 1 and {} topics", limits::SUBSCRIPTIONS_MAX));
    }
    if settings.client.len() > limits::CLIENT_NAME_BYTES_MAX {
        return invalid(format!("the client name must be at most {} bytes", limits::CLIENT_NAME_BYTES_MAX));
    }
    within("session timeout", settings.session_timeout, &limits::SESSION_TIMEOUT_BOUNDS)?;
    within("rebalance timeout", settings.rebalance_timeout, &limits::REBALANCE_TIMEOUT_BOUNDS)
}
