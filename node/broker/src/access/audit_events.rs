//! What one client does, beside changes of the metadata.

use quorate_cluster_config::{ClusterRight, Grant, GroupRight, Name, PartitionId, TopicId, TopicRight};
use quorate_coordinator::KafkaRequest;
use quorate_metadata::{AuditOutcome, MetadataState};
use quorate_node_cluster::peers::shortened;
use quorate_protocol::{ApiError, Committer, ErrorCode, GroupRequest};

use super::permissions::Access;
use crate::audit::Event;

/// The most bytes and partitions that the record of a reset names.
const DETAIL_BYTES_MAX: usize = 500;
const PARTITIONS_NAMED_MAX: usize = 100;

/// What came of a change; `None` if it certainly changed nothing.
pub(crate) fn outcome<T>(answer: &Result<T, ApiError>) -> Option<AuditOutcome> {
    match answer {
        Ok(_) => Some(AuditOutcome::Done),
        Err(error) if matches!(error.code, ErrorCode::Timeout | ErrorCode::Unavailable) => Some(AuditOutcome::Unknown),
        Err(_) => None,
    }
}

impl Access {
    /// Something that this client does.
    pub(crate) fn event(&self, action: &'static str, resource: String, outcome: AuditOutcome) -> Event {
        let (by, address) = self.who();
        Event { by, address, action, resource, detail: String::new(), outcome }
    }

    /// Notes that records before an offset were deleted.
    pub(crate) fn audit_trim(&self, state: &MetadataState, partition: PartitionId, before: u64, outcome: AuditOutcome) {
        if self.audit().is_on() {
            let detail = format!("partition={} before={before}", partition.index);
            let event = self.event("topic.trim", format!("topic:{}", name_of(state, partition.topic)), outcome);
            self.audit().note(Event { detail, ..event });
        }
    }

    /// Notes a change of a group from outside. What its members do is not recorded.
    pub fn audit_group_change(&self, state: &MetadataState, change: &GroupChange, outcome: AuditOutcome) {
        let offset = |offset: &Option<u64>| offset.map_or_else(|| "none".to_owned(), |offset| offset.to_string());
        let named = change.offsets.iter().take(PARTITIONS_NAMED_MAX);
        let named = named.map(|(at, to)| format!("{}[{}]={}", name_of(state, at.topic), at.index, offset(to)));
        let detail = shortened(&named.collect::<Vec<_>>().join(" "), DETAIL_BYTES_MAX);
        let event = Event { detail, ..self.event(change.action, format!("group:{}", change.group), outcome) };
        if change.is_frequent { self.audit().count(event) } else { self.audit().note(event) }
    }

    /// Notes that this client was refused what needs a right.
    pub fn audit_denial(&self, wanted: &Grant) {
        if !self.audit().is_on() {
            return;
        }
        if let Some(from) = self.stranger() {
            return self.audit().count_unauthenticated("request", from);
        }
        let (action, resource) = match wanted {
            Grant::Cluster(ClusterRight::Monitor) => ("monitor", "cluster".to_owned()),
            Grant::Cluster(ClusterRight::Admin) => ("admin", "cluster".to_owned()),
            Grant::Topics(right, topics) => (of_right(*right), format!("topic:{topics}")),
            Grant::Groups(GroupRight::Read, groups) => ("read", format!("group:{groups}")),
            Grant::Groups(GroupRight::Manage, groups) => ("manage", format!("group:{groups}")),
        };
        self.audit().count(self.event(action, resource, AuditOutcome::Refused));
    }
}

/// The action that needs a right on a topic.
pub(crate) fn of_right(right: TopicRight) -> &'static str {
    match right {
        TopicRight::Read => "read",
        TopicRight::Write => "write",
        TopicRight::Manage => "manage",
    }
}

/// A change of a consumer group from outside of it.
#[derive(Debug, PartialEq, Eq)]
pub struct GroupChange {
    action: &'static str,
    group: Name,
    /// The new committed offsets, if they are recorded.
    offsets: Vec<(PartitionId, Option<u64>)>,
    /// Whether the same change is counted if it comes again soon: some of Kafka's consumers are no members, and commit all the time.
    is_frequent: bool,
}

impl GroupChange {
    fn new(action: &'static str, group: &Name) -> Self {
        Self { action, group: group.clone(), offsets: Vec::new(), is_frequent: false }
    }

    /// `None` if the request changes nothing, or comes from a member.
    pub(crate) fn of(request: &GroupRequest) -> Option<Self> {
        match request {
            GroupRequest::Commit { group, committer: Committer::Outside, offsets } => {
                Some(Self { offsets: offsets.clone(), ..Self::new("group.reset", group) })
            }
            GroupRequest::Delete { group } => Some(Self::new("group.delete", group)),
            _ => None,
        }
    }

    /// The same for Kafka's clients.
    pub fn of_kafka(request: &KafkaRequest) -> Option<Self> {
        match request {
            KafkaRequest::Commit { group, caller, .. } if caller.generation < 0 => {
                Some(Self { is_frequent: true, ..Self::new("group.reset", group) })
            }
            KafkaRequest::DeleteOffsets { group, partitions } => {
                let offsets = partitions.iter().map(|partition| (*partition, None)).collect();
                Some(Self { offsets, ..Self::new("group.reset", group) })
            }
            KafkaRequest::Delete { group } => Some(Self::new("group.delete", group)),
            _ => None,
        }
    }
}

fn name_of(state: &MetadataState, topic: TopicId) -> String {
    state.topic(topic).map_or_else(|| topic.to_string(), |topic| topic.name.to_string())
}
