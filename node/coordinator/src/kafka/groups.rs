//! Dispatches Kafka requests to the groups of one coordinator.

use std::time::Duration;

use quorate_cluster_config::{Name, limits};

use super::{
    ModernGroup,
    group::KafkaGroup,
    requests::{KafkaAnswer, KafkaRefusal, KafkaRequest, Ticket},
};
use crate::{CoordinatorState, Topics};

/// A response and the ticket of its request.
type Answered = (Ticket, Result<KafkaAnswer, KafkaRefusal>);

impl CoordinatorState {
    /// Handles a request from a Kafka client. `now` is the time since an arbitrary instant, the same in all calls.
    /// [`take_answers`](Self::take_answers) returns the response, now or after a later call.
    pub fn ask(&mut self, ticket: Ticket, request: KafkaRequest, topics: &impl Topics, now: Duration) {
        if let Err(refusal) = self.check_kept(&request, now) {
            self.answers.push((ticket, Err(refusal)));
            return;
        }
        let answer = match request {
            KafkaRequest::Join(join) => self.check_classic(&join.group).and_then(|()| {
                let timeout = join.session_timeout;
                if !limits::SESSION_TIMEOUT_BOUNDS.contains(&timeout) {
                    return Err(KafkaRefusal::SessionTimeout);
                }
                self.with_group(&join.group, now, |group| group.join(&join, ticket, now))?;
                Ok(None)
            }),
            KafkaRequest::Sync(sync) => {
                self.with_group(&sync.group, now, |group| group.sync(&sync, ticket, now)).map(|()| None)
            }
            KafkaRequest::Heartbeat { group, caller } => {
                self.with_group(&group, now, |group| group.heartbeat(&caller, now)).map(Some)
            }
            KafkaRequest::ModernHeartbeat(heartbeat) => self.hear_modern(&heartbeat, topics, now).map(Some),
            KafkaRequest::Leave { group, members } if self.modern_member_count(&group) > 0 => {
                Ok(Some(KafkaAnswer::Left(self.remove_modern(&group, &members, now))))
            }
            KafkaRequest::Leave { group, members } => self.with_group(&group, now, |group| {
                let leave = |(id, instance): &(String, Option<String>)| group.leave(id, instance.as_deref(), now);
                Ok(Some(KafkaAnswer::Left(members.iter().map(leave).collect())))
            }),
            KafkaRequest::Commit { group, caller, offsets } => {
                self.commit_kafka(&group, &caller, offsets, topics.now_ms(), now).map(Some)
            }
            KafkaRequest::Committed { group, reader, partitions } => {
                self.committed_kafka(&group, reader, partitions.as_deref()).map(Some)
            }
            KafkaRequest::DeleteOffsets { group, partitions } => {
                self.delete_offsets(&group, &partitions, topics).map(Some)
            }
            KafkaRequest::Describe { group } => self.describe_to_kafka(&group).map(Some),
            KafkaRequest::DescribeModern { group } => self.describe_modern(&group).map(Some),
            KafkaRequest::List => Ok(Some(self.list_to_kafka())),
            KafkaRequest::Delete { group } => match self.delete(&group) {
                Ok(()) => Ok(Some(KafkaAnswer::Done)),
                Err(crate::Refusal::UnknownGroup(_)) => Err(KafkaRefusal::UnknownGroup),
                Err(_) => Err(KafkaRefusal::NotEmpty),
            },
        };
        match answer {
            Ok(None) => {}
            Ok(Some(answer)) => self.answers.push((ticket, Ok(answer))),
            Err(refusal) => self.answers.push((ticket, Err(refusal))),
        }
    }

    /// Returns the responses since the last call. They may be sent once the [changes](Self::take_changes) are
    /// persisted.
    pub fn take_answers(&mut self) -> Vec<Answered> {
        std::mem::take(&mut self.answers)
    }

    /// Returns true if [`expire`](Self::expire) has work to do.
    #[must_use]
    pub fn is_due(&self, now: Duration) -> bool {
        let classic = self.kafka.values().filter_map(KafkaGroup::next_at);
        classic.chain(self.modern.values().filter_map(ModernGroup::next_at)).any(|at| at <= now)
    }

    /// Returns true if any Kafka client is, or is about to be, a member of a group.
    #[must_use]
    pub fn has_kafka_members(&self) -> bool {
        self.kafka.values().any(|group| !group.members.is_empty() || !group.course.promised.is_empty())
            || self.modern.values().any(|group| !group.members.is_empty())
    }

    /// The total number of members in all groups.
    #[must_use]
    pub fn member_total(&self) -> usize {
        let classic: usize = self.kafka.values().map(|group| group.members.len()).sum();
        let modern: usize = self.modern.values().map(|group| group.members.len()).sum();
        self.members().count() + classic + modern
    }

    /// Removes expired members, and advances groups that have waited long enough. Returns the removed members with the
    /// reasons.
    pub fn expire(&mut self, now: Duration) -> Vec<(Name, String, &'static str)> {
        let due =
            |(name, group): (&Name, &KafkaGroup)| group.next_at().is_some_and(|at| at <= now).then(|| name.clone());
        let due: Vec<Name> = self.kafka.iter().filter_map(due).collect();
        let mut removed = Vec::new();
        for name in due {
            let over = self.with_group(&name, now, |group| Ok(group.expire(now))).unwrap_or_default();
            removed.extend(over.into_iter().map(|(id, reason)| (name.clone(), id, reason)));
        }
        for (name, group) in &mut self.modern {
            if group.next_at().is_some_and(|at| at <= now) {
                let over = group.expire(now);
                if !over.is_empty() {
                    self.modern_changed.insert(name.clone());
                }
                removed.extend(over.into_iter().map(|(id, reason)| (name.clone(), id, reason)));
            }
        }
        removed.iter().for_each(|(name, _, _)| self.forget_unused(name));
        removed
    }

    /// Records that the client no longer waits for the response to a request.
    pub fn abandon(&mut self, ticket: Ticket, now: Duration) {
        self.kafka.values_mut().any(|group| group.abandon(ticket, now));
    }

    /// The number of members in a group, of any protocol.
    pub(crate) fn member_count(&self, name: &Name) -> usize {
        self.groups.get(name).map_or(0, |entry| entry.group.members.len()) + self.kafka_member_count(name)
    }

    /// The number of Kafka members in a group.
    pub(crate) fn kafka_member_count(&self, name: &Name) -> usize {
        self.classic_member_count(name) + self.modern_member_count(name)
    }

    /// The number of classic-protocol members in a group.
    pub(super) fn classic_member_count(&self, name: &Name) -> usize {
        self.kafka.get(name).map_or(0, |group| group.members.len())
    }

    /// A group cannot change its protocol while it has members.
    fn check_classic(&self, name: &Name) -> Result<(), KafkaRefusal> {
        self.check_no_own_members(name)?;
        match self.modern_member_count(name) {
            0 => Ok(()),
            members => Err(KafkaRefusal::ModernMembers(members)),
        }
    }

    pub(crate) fn check_no_own_members(&self, name: &Name) -> Result<(), KafkaRefusal> {
        match self.groups.get(name).map_or(0, |entry| entry.group.members.len()) {
            0 => Ok(()),
            members => Err(KafkaRefusal::OwnMembers(members)),
        }
    }

    /// Creates the group entry for committed offsets or Kafka members, if it does not exist.
    pub(crate) fn make_entry(&mut self, name: &Name) -> Result<(), KafkaRefusal> {
        if !self.groups.contains_key(name) {
            self.check_room_for_group().map_err(|refusal| KafkaRefusal::LimitReached(refusal.to_string()))?;
            self.groups.insert(name.clone(), crate::state::Entry::default());
            self.changed.insert(name.clone());
        }
        Ok(())
    }

    /// Deletes a group whose last member has left, if nothing was ever committed. Some applications use a new random
    /// name on every run, and would fill the coordinators.
    pub(super) fn forget_unused(&mut self, name: &Name) {
        let is_awaited = self.kafka.get(name).is_some_and(|group| !group.course.promised.is_empty());
        if !is_awaited && self.groups.get(name).is_some_and(|entry| entry.committed.is_empty()) {
            // Fails if there are still members.
            drop(self.delete(name));
        }
    }

    /// Changes a group, and collects the resulting changes and responses.
    fn with_group<T>(
        &mut self,
        name: &Name,
        now: Duration,
        change: impl FnOnce(&mut KafkaGroup) -> Result<T, KafkaRefusal>,
    ) -> Result<T, KafkaRefusal> {
        if !self.groups.contains_key(name) && !self.kafka.contains_key(name) {
            // Groups that have seen only a first join also count.
            self.check_room_for_group().map_err(|refusal| KafkaRefusal::LimitReached(refusal.to_string()))?;
        }
        let group = self.kafka.entry(name.clone()).or_default();
        group.resume(now);
        let changed = change(group);
        group.advance(now);
        self.answers.append(&mut group.course.answers);
        let is_changed = std::mem::take(&mut group.course.is_changed);
        let is_vacant = group.is_vacant();
        let is_empty = group.members.is_empty();
        if is_vacant {
            self.kafka.remove(name);
        }
        if is_changed {
            self.forget_modern(name);
            self.kafka_changed.insert(name.clone());
            if !self.groups.contains_key(name) {
                self.groups.insert(name.clone(), crate::state::Entry::default());
                self.changed.insert(name.clone());
            }
        }
        if is_empty && !is_vacant {
            self.forget_unused(name);
        }
        changed
    }
}
