//! Describes `group.protocol=consumer` groups for both native and Kafka tools.

use std::collections::BTreeMap;

use quorate_cluster_config::{Name, PartitionId};
use quorate_protocol::{GroupState, MemberId, MemberInfo, MemberSettings};

use super::{ModernGroup, ModernGroupInfo, ModernMember, ModernMemberInfo, heartbeats::LEAVES_FOR_A_WHILE, sessions};
use crate::kafka::{KafkaGroupInfo, KafkaMemberInfo, consumers, describing::shown_client};

impl ModernGroup {
    /// The state of the group.
    pub(crate) fn state(&self) -> GroupState {
        let has_all = |member: &ModernMember| member.target.iter().all(|partition| member.held.contains_key(partition));
        match self.members.is_empty() {
            true => GroupState::Empty,
            false if self.members.values().all(|member| member.live.awaited.is_none() && has_all(member)) => {
                GroupState::Stable
            }
            false => GroupState::Rebalancing,
        }
    }

    /// The Kafka name of the state.
    pub(crate) fn state_name(&self) -> &'static str {
        match self.state() {
            GroupState::Empty => "Empty",
            GroupState::Stable => "Stable",
            GroupState::Rebalancing => "Reconciling",
        }
    }

    pub(crate) fn info(&self) -> ModernGroupInfo {
        let member = |(id, member): (&String, &ModernMember)| ModernMemberInfo {
            id: id.clone(),
            instance: member.instance.clone(),
            rack: member.rack.clone(),
            epoch: if member.is_away { LEAVES_FOR_A_WHILE } else { member.epoch },
            client: member.client.clone(),
            topics: member.wish.topics.iter().map(ToString::to_string).collect(),
            pattern: member.wish.pattern.clone(),
            assigned: member.assigned().collect(),
            target: member.target.iter().copied().collect(),
        };
        ModernGroupInfo {
            state: self.state_name(),
            epoch: self.epoch,
            assignor: self.assignor().name(),
            members: self.members.iter().map(member).collect(),
        }
    }

    /// The members as native tools see them.
    pub(crate) fn member_infos(&self) -> Vec<MemberInfo> {
        let info = |(id, member): (&String, &ModernMember)| MemberInfo {
            id: member_id(id),
            settings: MemberSettings {
                instance: member.instance.as_deref().and_then(|instance| Name::parse(instance).ok()),
                client: shown_client(&member.client, member.instance.as_deref()),
                topics: self.read_by(member),
                session_timeout: sessions::SESSION_TIMEOUT,
                rebalance_timeout: member.rebalance_timeout,
            },
            epoch: member.epoch.unsigned_abs().into(),
            assigned: member.assigned().collect(),
            revoking: member.revoking().collect(),
        };
        self.members.iter().map(info).collect()
    }

    /// Describes the group for tools that support only the classic protocol.
    pub(crate) fn classic_info(&self) -> KafkaGroupInfo {
        let member = |(id, member): (&String, &ModernMember)| {
            let topics: Vec<String> = self.read_by(member).iter().map(ToString::to_string).collect();
            KafkaMemberInfo {
                id: id.clone(),
                instance: member.instance.clone(),
                client: member.client.clone(),
                host: String::new(),
                metadata: consumers::write_topics(topics.iter().map(String::as_str)),
                assignment: consumers::write_partitions(&self.named(member.assigned())),
            }
        };
        KafkaGroupInfo {
            state: match self.state() {
                GroupState::Rebalancing => "PreparingRebalance",
                _ => self.state_name(),
            },
            kind: consumers::KIND.to_owned(),
            protocol: if self.members.is_empty() { String::new() } else { self.assignor().name().to_owned() },
            members: self.members.iter().map(member).collect(),
        }
    }

    fn named(&self, partitions: impl Iterator<Item = PartitionId>) -> BTreeMap<String, Vec<u32>> {
        let mut named: BTreeMap<String, Vec<u32>> = BTreeMap::new();
        for partition in partitions {
            if let Some(name) = self.topics.as_ref().and_then(|known| known.names.get(&partition.topic)) {
                named.entry(name.to_string()).or_default().push(partition.index);
            }
        }
        named
    }
}

/// Hashes a string member id to a number: FNV-1a, 128 bits.
fn member_id(id: &str) -> MemberId {
    let basis = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    let prime = 0x0100_0000_0000_0000_0000_013b;
    MemberId(id.bytes().fold(basis, |hash, byte| (hash ^ u128::from(byte)).wrapping_mul(prime)))
}
