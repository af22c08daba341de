//! Dispatches ConsumerGroupHeartbeat requests to the groups of a coordinator.

use std::{collections::BTreeSet, time::Duration};

use quorate_cluster_config::Name;

use super::ModernHeartbeat;
use crate::{
    CoordinatorState, Topics,
    kafka::{KafkaAnswer, KafkaRefusal},
};

/// Special member epochs that signal joining and leaving.
const JOINS: i32 = 0;
pub(super) const LEAVES: i32 = -1;
pub(super) const LEAVES_FOR_A_WHILE: i32 = -2;

impl CoordinatorState {
    pub(crate) fn hear_modern(
        &mut self,
        heartbeat: &ModernHeartbeat,
        topics: &impl Topics,
        now: Duration,
    ) -> Result<KafkaAnswer, KafkaRefusal> {
        if heartbeat.instance.as_ref().is_some_and(String::is_empty) {
            return Err(KafkaRefusal::Invalid("the instance name is empty".to_owned()));
        }
        match heartbeat.epoch {
            JOINS => self.join_modern(heartbeat, topics, now),
            LEAVES | LEAVES_FOR_A_WHILE => {
                let group = self.modern.get_mut(&heartbeat.group).ok_or(KafkaRefusal::UnknownMember)?;
                group.resume(now);
                group.leave(heartbeat, now)?;
                self.modern_changed.insert(heartbeat.group.clone());
                self.forget_unused(&heartbeat.group);
                let member = heartbeat.member.clone();
                let epoch = heartbeat.epoch;
                Ok(KafkaAnswer::Heartbeat { member, epoch, interval: Duration::ZERO, assignment: None })
            }
            1.. => self.go_on(heartbeat, topics, now),
            epoch => Err(KafkaRefusal::Invalid(format!("{epoch} is not a valid member epoch"))),
        }
    }

    fn join_modern(
        &mut self,
        heartbeat: &ModernHeartbeat,
        topics: &impl Topics,
        now: Duration,
    ) -> Result<KafkaAnswer, KafkaRefusal> {
        let name = &heartbeat.group;
        self.check_no_own_members(name)?;
        match self.classic_member_count(name) {
            0 => {}
            members => return Err(KafkaRefusal::ClassicMembers(members)),
        }
        // The group changes only if it has capacity for the member.
        let mut group = self.modern.get(name).cloned().unwrap_or_default();
        group.resume(now);
        let id = group.join(heartbeat, now)?;
        group.settle(topics, &mut self.patterns, now)?;
        self.make_entry(name)?;
        let answer = group.tell(&id, JOINS, true);
        self.forget_classic(name);
        self.modern.insert(name.clone(), group);
        self.modern_changed.insert(name.clone());
        answer
    }

    fn go_on(
        &mut self,
        heartbeat: &ModernHeartbeat,
        topics: &impl Topics,
        now: Duration,
    ) -> Result<KafkaAnswer, KafkaRefusal> {
        let ModernHeartbeat { group: name, member: id, epoch, owned, .. } = heartbeat;
        // A deleted group had no members. Clients that were removed from it earlier must rejoin.
        let group = self.modern.get_mut(name).ok_or(KafkaRefusal::UnknownMember)?;
        group.resume(now);
        let mut is_changed = false;
        if let Some(member) = group.hear(heartbeat, now)? {
            let mut changed = group.clone();
            changed.members.insert(id.clone(), member);
            changed.settle(topics, &mut self.patterns, now)?;
            *group = changed;
            is_changed = true;
        }
        if let Some(owned) = owned {
            let owned: BTreeSet<_> = owned.iter().copied().collect();
            is_changed |= group.report(id, *epoch, &owned, now);
        }
        if is_changed {
            self.modern_changed.insert(name.clone());
        }
        // After an error, clients send their full state and expect a full response.
        let says_all = heartbeat.topics.is_some() && owned.is_some() && heartbeat.rebalance_timeout.is_some();
        group.tell(id, *epoch, says_all)
    }

    /// Removes members by id or instance name, at the request of a tool.
    pub(crate) fn remove_modern(
        &mut self,
        name: &Name,
        members: &[(String, Option<String>)],
        now: Duration,
    ) -> Vec<Result<(), KafkaRefusal>> {
        let Some(group) = self.modern.get_mut(name) else { return Vec::new() };
        group.resume(now);
        let remove = |(id, instance): &(String, Option<String>)| {
            let holder = instance.as_deref().filter(|_| id.is_empty()).and_then(|instance| group.holder(instance));
            let id = holder.cloned().unwrap_or_else(|| id.clone());
            group.members.remove(&id).map(drop).ok_or(KafkaRefusal::UnknownMember)
        };
        let removed = members.iter().map(remove).collect();
        group.retarget(now);
        self.modern_changed.insert(name.clone());
        self.forget_unused(name);
        removed
    }

    /// Converts an empty classic group to the consumer protocol.
    fn forget_classic(&mut self, name: &Name) {
        self.kafka.remove(name);
        self.kafka_changed.remove(name);
    }

    /// Converts an empty consumer-protocol group to the classic protocol.
    pub(crate) fn forget_modern(&mut self, name: &Name) {
        self.modern.remove(name);
        self.modern_changed.remove(name);
    }

    /// The number of consumer-protocol members in a group.
    pub(crate) fn modern_member_count(&self, name: &Name) -> usize {
        self.modern.get(name).map_or(0, |group| group.members.len())
    }
}
