//! Applies a heartbeat to one group: joining, updating and leaving.

use std::{collections::BTreeSet, time::Duration};

use quorate_cluster_config::{PartitionId, TopicName, limits};

use super::{
    Assignor, Holding, ModernGroup, ModernHeartbeat, ModernMember, Patterns, Subscription, group::Live, patterns,
    sessions,
};
use crate::{
    Topics,
    kafka::{Caller, KafkaAnswer, KafkaRefusal},
};

/// The maximum number of regular expressions in a group, each combined with its explicitly named topics. The
/// coordinator keeps the matches of each. All members use the same one, except during a rolling deployment.
const PATTERNS_PER_GROUP_MAX: usize = 10;

impl ModernGroup {
    /// Handles a join, or a rejoin with the previous id. Returns the member id.
    pub(super) fn join(&mut self, heartbeat: &ModernHeartbeat, now: Duration) -> Result<String, KafkaRefusal> {
        let invalid = |message: &str| Err(KafkaRefusal::Invalid(message.to_owned()));
        if heartbeat.rebalance_timeout.is_none() || heartbeat.topics.is_none() && heartbeat.pattern.is_none() {
            return invalid("a joining member must send its subscription and its rebalance timeout");
        }
        if heartbeat.owned.iter().flatten().next().is_some() {
            return invalid("a joining member must not own partitions");
        }
        let id = if heartbeat.member.is_empty() { &heartbeat.new_member } else { &heartbeat.member };
        let holder = heartbeat.instance.as_deref().and_then(|instance| self.holder(instance)).cloned();
        if let Some(holder) = holder.as_ref().filter(|holder| *holder != id)
            && !self.members.get(holder).is_some_and(|member| member.is_away)
        {
            return Err(KafkaRefusal::UnreleasedInstance);
        }
        let own = self.members.remove(id);
        let previous = holder.and_then(|holder| self.members.remove(&holder)).or(own);
        let epoch = self.next_epoch();
        // The client currently owns no partitions. It gets back those that are not being revoked.
        let again = previous.iter().flat_map(ModernMember::assigned);
        let held = again.map(|partition| (partition, Holding::new(epoch))).collect();
        let live = Live { heard: now, awaited: None };
        let instance = heartbeat.instance.clone();
        let blank = ModernMember { instance, joined: epoch, epoch, held, live, ..ModernMember::default() };
        self.members.insert(id.clone(), said(&blank, heartbeat)?);
        self.epoch = epoch;
        Ok(id.clone())
    }

    /// Handles a regular heartbeat. Returns the updated member if the heartbeat changes its settings.
    pub(super) fn hear(
        &mut self,
        heartbeat: &ModernHeartbeat,
        now: Duration,
    ) -> Result<Option<ModernMember>, KafkaRefusal> {
        self.check_identity(&heartbeat.member, heartbeat.instance.as_deref())?;
        let Some(member) = self.members.get_mut(&heartbeat.member) else { return Err(KafkaRefusal::UnknownMember) };
        let has_others = heartbeat.owned.iter().flatten().any(|partition| !member.held.contains_key(partition));
        if member.is_away || has_others || !member.has_known(heartbeat.epoch) {
            return Err(KafkaRefusal::FencedEpoch);
        }
        member.live.heard = now;
        let said = said(member, heartbeat)?;
        Ok((said != *member).then_some(said))
    }

    /// Removes a member, or marks a static member as temporarily away.
    pub(super) fn leave(&mut self, heartbeat: &ModernHeartbeat, now: Duration) -> Result<(), KafkaRefusal> {
        self.check_identity(&heartbeat.member, heartbeat.instance.as_deref())?;
        if heartbeat.epoch == super::heartbeats::LEAVES {
            self.members.remove(&heartbeat.member);
            self.retarget(now);
            return Ok(());
        }
        let epoch = self.next_epoch();
        let member = self.members.get_mut(&heartbeat.member).filter(|member| member.instance.is_some());
        let Some(member) = member else {
            return Err(KafkaRefusal::Invalid("only static members can leave temporarily".to_owned()));
        };
        member.is_away = true;
        member.epoch = epoch;
        member.live = Live { heard: now, awaited: None };
        member.held.retain(|_, held| held.revoked.is_none());
        self.epoch = epoch;
        self.reconcile(now);
        Ok(())
    }

    /// The id of the member that has an instance name.
    pub(crate) fn holder(&self, instance: &str) -> Option<&String> {
        let has_name = |member: &ModernMember| member.instance.as_deref() == Some(instance);
        self.members.iter().find(|(_, member)| has_name(member)).map(|(id, _)| id)
    }

    /// Checks the member's identity.
    fn check_identity(&self, id: &str, instance: Option<&str>) -> Result<(), KafkaRefusal> {
        match instance.map(|instance| self.holder(instance)) {
            Some(Some(holder)) if *holder != id => Err(KafkaRefusal::FencedInstance),
            Some(None) => Err(KafkaRefusal::UnknownMember),
            _ if !self.members.contains_key(id) => Err(KafkaRefusal::UnknownMember),
            _ => Ok(()),
        }
    }

    /// Applies the members' new settings, if they are within the group's limits.
    pub(super) fn settle(
        &mut self,
        topics: &impl Topics,
        patterns: &mut Patterns,
        now: Duration,
    ) -> Result<(), KafkaRefusal> {
        if self.members.len() > limits::MEMBERS_PER_GROUP_MAX || self.size() > limits::KAFKA_MEMBERS_BYTES_MAX {
            return Err(KafkaRefusal::GroupFull);
        }
        let wishes = self.members.values().map(|member| &member.wish);
        if wishes.filter(|wish| wish.pattern.is_some()).collect::<BTreeSet<_>>().len() > PATTERNS_PER_GROUP_MAX {
            let message = format!("a group can use at most {PATTERNS_PER_GROUP_MAX} regular expressions");
            return Err(KafkaRefusal::LimitReached(message));
        }
        self.resolve(topics, patterns);
        if self.topics.as_ref().is_some_and(|known| known.is_cut) {
            let most = limits::PARTITIONS_PER_GROUP_MAX;
            let message = format!("the topics have more than the {most} partitions that a group may share");
            return Err(KafkaRefusal::LimitReached(message));
        }
        self.retarget(now);
        Ok(())
    }

    /// The approximate size of the metadata of all members, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.members.iter().map(|(id, member)| id.len() + size(member)).sum()
    }

    /// The same for one member; 0 if there is no such member.
    pub(crate) fn size_of(&self, id: &str) -> usize {
        self.members.get(id).map_or(0, |member| id.len() + size(member))
    }

    /// Builds the response for a member at epoch `knows`. Includes the assignment only if it may be new to the member.
    pub(super) fn tell(&self, id: &str, knows: i32, wants_all: bool) -> Result<KafkaAnswer, KafkaRefusal> {
        let member = self.members.get(id).ok_or(KafkaRefusal::UnknownMember)?;
        Ok(KafkaAnswer::Heartbeat {
            member: id.to_owned(),
            epoch: member.epoch,
            interval: sessions::HEARTBEAT_INTERVAL,
            assignment: (wants_all || knows != member.epoch).then(|| member.assigned().collect()),
        })
    }

    /// Checks that a member may commit offsets for these partitions. As in Kafka, the current epoch allows any
    /// partition. With an earlier epoch, the member must have owned them since that epoch.
    pub(crate) fn check_commit<'a>(
        &self,
        caller: &Caller,
        mut partitions: impl Iterator<Item = &'a PartitionId>,
    ) -> Result<(), KafkaRefusal> {
        let member = self.members.get(&caller.member).ok_or(KafkaRefusal::UnknownMember)?;
        let has =
            |partition: &PartitionId| member.held.get(partition).is_some_and(|held| held.since <= caller.generation);
        let may = caller.generation == member.epoch || partitions.all(has);
        match member.has_known(caller.generation) && may {
            true => Ok(()),
            false => Err(KafkaRefusal::StaleEpoch),
        }
    }

    /// Checks that a member may ask for committed offsets.
    pub(crate) fn check_reader(&self, id: &str, epoch: i32) -> Result<(), KafkaRefusal> {
        let member = self.members.get(id).ok_or(KafkaRefusal::UnknownMember)?;
        if member.has_known(epoch) { Ok(()) } else { Err(KafkaRefusal::StaleEpoch) }
    }
}

impl ModernMember {
    /// Returns true if the member has been at this epoch since it joined. It may have missed the latest ones.
    fn has_known(&self, epoch: i32) -> bool {
        (self.joined..=self.epoch).contains(&epoch)
    }
}

/// Returns the member with the heartbeat's changes applied.
fn said(member: &ModernMember, heartbeat: &ModernHeartbeat) -> Result<ModernMember, KafkaRefusal> {
    let mut said = ModernMember { client: heartbeat.client.clone(), ..member.clone() };
    if let Some(name) = &heartbeat.assignor {
        let assignor = Assignor::named(name).ok_or_else(|| KafkaRefusal::UnknownAssignor(name.clone()))?;
        said.assignor = Some(assignor);
    }
    if let Some(names) = &heartbeat.topics {
        // There is never a topic with an invalid name.
        said.wish.topics = names.iter().filter_map(|name| TopicName::parse(name).ok()).collect();
    }
    if let Some(pattern) = &heartbeat.pattern {
        patterns::check(pattern)?;
        said.wish.pattern = Some(pattern.clone()).filter(|pattern| !pattern.is_empty());
    }
    said.rack = heartbeat.rack.clone().or(said.rack);
    said.rebalance_timeout = heartbeat.rebalance_timeout.unwrap_or(said.rebalance_timeout);
    Ok(said)
}

/// The approximate size of a member's metadata in a saved row, in bytes.
fn size(member: &ModernMember) -> usize {
    let Subscription { topics, pattern } = &member.wish;
    let names: usize = topics.iter().map(|name| name.stream.as_str().len() + name.topic.as_str().len() + 16).sum();
    let texts = [&member.instance, &member.rack, pattern].into_iter().flatten().map(String::len);
    names + texts.sum::<usize>() + member.client.len() + 96
}
