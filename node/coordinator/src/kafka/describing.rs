//! Describes and lists groups of every protocol, for both native and Kafka tools.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_cluster_config::{Name, PartitionId, TopicId, TopicName};
use quorate_protocol::{GroupInfo, GroupState, MemberId, MemberInfo, MemberSettings};

use super::{
    ModernGroup, consumers,
    group::{KafkaGroup, KafkaMember, Phase},
    requests::{KafkaAnswer, KafkaGroupInfo, KafkaGroupSummary, KafkaMemberInfo, KafkaRefusal},
};
use crate::{CoordinatorState, Member, Topics, client_name, state::Entry};

/// The assignment protocol that Kafka tools see for native groups.
const OWN_PROTOCOL: &str = "quorate";

impl KafkaGroup {
    /// The Kafka name of the state.
    fn state_name(&self) -> &'static str {
        match self.phase {
            _ if self.members.is_empty() => "Empty",
            Phase::Stable => "Stable",
            Phase::Joining => "PreparingRebalance",
            Phase::Syncing => "CompletingRebalance",
        }
    }

    /// The state of the group.
    pub(crate) fn state(&self) -> GroupState {
        match self.phase {
            _ if self.members.is_empty() => GroupState::Empty,
            Phase::Stable => GroupState::Stable,
            Phase::Joining | Phase::Syncing => GroupState::Rebalancing,
        }
    }

    /// The members as native tools see them. Only consumers have topics and partitions.
    fn member_infos(&self, topics: &impl Topics) -> Vec<MemberInfo> {
        let info = |(id, member): (&String, &KafkaMember)| MemberInfo {
            id: member_id(id),
            settings: MemberSettings {
                instance: member.instance.as_deref().and_then(|instance| Name::parse(instance).ok()),
                client: shown_client(&member.client, member.instance.as_deref()),
                topics: self.wanted(member),
                session_timeout: member.session_timeout,
                rebalance_timeout: member.rebalance_timeout,
            },
            epoch: self.generation.unsigned_abs().into(),
            assigned: self.assigned(member, topics),
            revoking: Vec::new(),
        };
        self.members.iter().map(info).collect()
    }

    fn wanted(&self, member: &KafkaMember) -> Vec<TopicName> {
        let metadata = member.metadata(&self.protocol).filter(|_| self.kind == consumers::KIND);
        let topics = metadata.and_then(|metadata| consumers::topics(metadata)).unwrap_or_default();
        topics.iter().filter_map(|topic| TopicName::parse(topic).ok()).collect()
    }

    fn assigned(&self, member: &KafkaMember, topics: &impl Topics) -> Vec<PartitionId> {
        let assigned = consumers::partitions(&member.assignment).filter(|_| self.kind == consumers::KIND);
        let mut partitions = Vec::new();
        for (topic, indexes) in assigned.unwrap_or_default() {
            if let Some((topic, _)) = TopicName::parse(&topic).ok().and_then(|name| topics.find(&name)) {
                partitions.extend(indexes.into_iter().map(|index| PartitionId { topic, index }));
            }
        }
        partitions.sort_unstable();
        partitions
    }
}

/// Returns the client name that native tools show. It includes an instance id that is not a valid [`Name`].
pub(super) fn shown_client(client: &str, instance: Option<&str>) -> String {
    match instance.filter(|instance| Name::parse(instance).is_err()) {
        Some(instance) => format!("{client}, instance {} (Kafka)", client_name(instance)),
        None => format!("{client} (Kafka)"),
    }
}

/// Kafka member ids are strings that end in a random number: see [`new_member_id`](CoordinatorState::new_member_id).
fn member_id(id: &str) -> MemberId {
    let number = id.rsplit('-').next().and_then(|number| u128::from_str_radix(number, 16).ok());
    MemberId(number.unwrap_or_default())
}

impl CoordinatorState {
    /// Returns a new id for a Kafka member. It includes the client name, so that users can recognize the client.
    #[must_use]
    pub fn new_member_id(client: &str, random: u128) -> String {
        format!("{client}-{random:032x}")
    }

    /// The state of a group with Kafka members.
    pub(crate) fn kafka_state(&self, name: &Name) -> Option<GroupState> {
        let classic = self.kafka.get(name).filter(|group| !group.members.is_empty()).map(KafkaGroup::state);
        classic.or_else(|| self.modern.get(name).filter(|group| !group.members.is_empty()).map(ModernGroup::state))
    }

    /// Adds the Kafka members to the description of a group.
    pub(crate) fn describe_kafka_members(&self, info: &mut GroupInfo, topics: &impl Topics) {
        if let Some(group) = self.modern.get(&info.name).filter(|group| !group.members.is_empty()) {
            info.state = group.state();
            info.epoch = group.epoch.unsigned_abs().into();
            info.members = group.member_infos();
        }
        if let Some(group) = self.kafka.get(&info.name).filter(|group| !group.members.is_empty()) {
            info.state = group.state();
            info.epoch = group.generation.unsigned_abs().into();
            info.members = group.member_infos(topics);
        }
    }

    /// Describes a group of any protocol for Kafka tools.
    pub(super) fn describe_to_kafka(&self, name: &Name) -> Result<KafkaAnswer, KafkaRefusal> {
        if let Some(group) = self.kafka.get(name).filter(|group| !group.members.is_empty()) {
            let info = |(id, member): (&String, &KafkaMember)| KafkaMemberInfo {
                id: id.clone(),
                instance: member.instance.clone(),
                client: member.client.clone(),
                host: member.host.clone(),
                metadata: member.metadata(&group.protocol).cloned().unwrap_or_default(),
                assignment: member.assignment.clone(),
            };
            return Ok(KafkaAnswer::Group(KafkaGroupInfo {
                state: group.state_name(),
                kind: group.kind.clone(),
                protocol: group.protocol.clone(),
                members: group.members.iter().map(info).collect(),
            }));
        }
        let entry = self.groups.get(name).ok_or(KafkaRefusal::UnknownGroup)?;
        if let Some(group) = self.modern.get(name).filter(|_| entry.group.members.is_empty()) {
            return Ok(KafkaAnswer::Group(group.classic_info()));
        }
        let is_empty = entry.group.members.is_empty();
        Ok(KafkaAnswer::Group(KafkaGroupInfo {
            state: own_state(entry),
            kind: self.kind(name, entry),
            protocol: if is_empty { String::new() } else { OWN_PROTOCOL.to_owned() },
            members: entry.group.members.iter().map(|(id, member)| own_member(entry, *id, member)).collect(),
        }))
    }

    /// Describes a `group.protocol=consumer` group for Kafka tools.
    pub(super) fn describe_modern(&self, name: &Name) -> Result<KafkaAnswer, KafkaRefusal> {
        let is_other = self.modern_member_count(name) == 0 && self.member_count(name) > 0;
        let group = self.modern.get(name).filter(|_| !is_other).ok_or(KafkaRefusal::NotModern)?;
        Ok(KafkaAnswer::ModernGroup(group.info()))
    }

    /// The protocol type of the members, or of the former members of an empty group. Some Kafka tools ignore groups
    /// without one. A group that never had members has none.
    fn kind(&self, name: &Name, entry: &Entry) -> String {
        let kafka = self.kafka.get(name).filter(|group| entry.group.members.is_empty() && !group.kind.is_empty());
        match kafka {
            Some(group) => group.kind.clone(),
            None if entry.group.epoch > 0 => consumers::KIND.to_owned(),
            None => String::new(),
        }
    }

    /// Lists all groups for Kafka tools.
    pub(super) fn list_to_kafka(&self) -> KafkaAnswer {
        let summary = |(name, entry): (&Name, &Entry)| {
            let kafka = self.kafka.get(name).filter(|group| !group.members.is_empty());
            let is_modern = kafka.is_none() && entry.group.members.is_empty();
            if let Some(group) = self.modern.get(name).filter(|_| is_modern) {
                let state = group.state_name();
                let kind = consumers::KIND.to_owned();
                return KafkaGroupSummary { name: name.clone(), state, kind, is_modern };
            }
            KafkaGroupSummary {
                name: name.clone(),
                state: kafka.map_or_else(|| own_state(entry), KafkaGroup::state_name),
                kind: self.kind(name, entry),
                is_modern: false,
            }
        };
        KafkaAnswer::Groups(self.groups.iter().map(summary).collect())
    }
}

fn own_state(entry: &Entry) -> &'static str {
    match entry.group.state() {
        GroupState::Empty => "Empty",
        GroupState::Rebalancing => "PreparingRebalance",
        GroupState::Stable => "Stable",
    }
}

fn own_member(entry: &Entry, id: MemberId, member: &Member) -> KafkaMemberInfo {
    let names: BTreeMap<TopicId, &TopicName> =
        entry.group.topics.iter().map(|(name, (topic, _))| (*topic, name)).collect();
    let mut assigned: BTreeMap<String, Vec<u32>> = BTreeMap::new();
    for partition in member.assigned() {
        if let Some(name) = names.get(&partition.topic) {
            assigned.entry(name.to_string()).or_default().push(partition.index);
        }
    }
    let topics: Vec<String> = member.settings.topics.iter().map(ToString::to_string).collect();
    KafkaMemberInfo {
        id: id.to_string(),
        instance: member.settings.instance.as_ref().map(ToString::to_string),
        client: member.settings.client.clone(),
        host: String::new(),
        metadata: if topics.is_empty() {
            Bytes::new()
        } else {
            consumers::write_topics(topics.iter().map(String::as_str))
        },
        assignment: consumers::write_partitions(&assigned),
    }
}
