//! Audit events for client operations other than metadata changes.

use quorate_cluster_config::{
    ClusterRight, Grant, GroupRight, Name, NamePattern, NodeId, PartitionId, TopicId, TopicRight, TransactionalId,
};
use quorate_coordinator::KafkaRequest;
use quorate_metadata::{AuditOutcome, MetadataState};
use quorate_node_cluster::{metadata::audited_command::AuditActor, peers::shortened};
use quorate_protocol::{ApiError, Committer, GroupRequest};

use super::permissions::Access;
use crate::audit::Event;

/// The maximum number of bytes and of partitions in the audit record of an offset reset.
const DETAIL_BYTES_MAX: usize = 500;
const PARTITIONS_NAMED_MAX: usize = 100;

/// Returns the audit outcome of a change, or `None` if it had no effect and the client is expected to retry.
pub(crate) fn outcome<T>(result: &Result<T, ApiError>) -> Option<AuditOutcome> {
    result.as_ref().map_or_else(outcome_of_error, |_| Some(AuditOutcome::Done))
}

/// Returns the [`outcome`] of a change that has failed.
pub(crate) fn outcome_of_error(error: &ApiError) -> Option<AuditOutcome> {
    match error.has_no_side_effects() {
        true => (!error.is_retryable()).then_some(AuditOutcome::Refused),
        false => Some(AuditOutcome::Unknown),
    }
}

/// The audit record of a change in progress. If it is dropped, as when the client disconnects, the outcome is recorded
/// as unknown, because the change may still take effect.
#[derive(Debug)]
pub struct PendingAudit<F: FnOnce(AuditOutcome)>(Option<F>);

impl<F: FnOnce(AuditOutcome)> PendingAudit<F> {
    /// `record` is called at most once.
    pub fn new(record: F) -> Self {
        Self(Some(record))
    }

    /// Records the outcome; with `None`, nothing is recorded.
    pub fn finish(mut self, outcome: Option<AuditOutcome>) {
        if let Some((record, outcome)) = self.0.take().zip(outcome) {
            record(outcome);
        }
    }
}

impl<F: FnOnce(AuditOutcome)> Drop for PendingAudit<F> {
    fn drop(&mut self) {
        if let Some(record) = self.0.take() {
            record(AuditOutcome::Unknown);
        }
    }
}

impl Access {
    /// Creates an event attributed to this client.
    pub(crate) fn event(&self, action: &'static str, resource: String, outcome: AuditOutcome) -> Event {
        let AuditActor { by, address } = self.audit_identity();
        Event { by, address, action, resource, detail: String::new(), outcome }
    }

    /// Records a failed administrative request with its reason, and returns the error.
    pub fn audit_failure(&self, action: &'static str, resource: String, error: ApiError) -> ApiError {
        if let Some(outcome) = outcome_of_error(&error).filter(|_| self.audit().is_on()) {
            let event =
                Event { detail: shortened(&error.message, DETAIL_BYTES_MAX), ..self.event(action, resource, outcome) };
            // The cluster's own commands are retried until they succeed.
            if event.by.is_some() {
                self.audit().count(event);
            }
        }
        error
    }

    /// Records the outcome of an append.
    pub(crate) fn audit_write(&self, state: &MetadataState, topic: TopicId, outcome: AuditOutcome) {
        match state.topic(topic) {
            Some(topic) if outcome == AuditOutcome::Done => self.audit_use(topic, TopicRight::Write),
            Some(topic) if self.identity().user().is_some() => {
                self.audit().count(self.event("write", format!("topic:{}", topic.name), outcome))
            }
            _ => {}
        }
    }

    /// Records that the records before an offset were deleted.
    pub(crate) fn audit_trim(&self, state: &MetadataState, partition: PartitionId, before: u64, outcome: AuditOutcome) {
        let detail = format!("partition={} before={before}", partition.index);
        self.audit_topic_change(state, partition.topic, "topic.trim", detail, outcome);
    }

    /// Records that a compaction pass was requested.
    pub(crate) fn audit_compaction(&self, state: &MetadataState, partition: PartitionId, outcome: AuditOutcome) {
        self.audit_topic_change(
            state,
            partition.topic,
            "topic.compact",
            format!("partition={}", partition.index),
            outcome,
        );
    }

    fn audit_topic_change(
        &self,
        state: &MetadataState,
        topic: TopicId,
        action: &'static str,
        detail: String,
        outcome: AuditOutcome,
    ) {
        if self.audit().is_on() {
            self.audit()
                .record(Event { detail, ..self.event(action, format!("topic:{}", name_of(state, topic)), outcome) });
        }
    }

    /// Records the new leaders of partitions, which are sorted by topic.
    pub(crate) fn audit_elections(&self, state: &MetadataState, elected: &[(PartitionId, NodeId)]) {
        for of_topic in elected.chunk_by(|one, other| one.0.topic == other.0.topic).filter(|_| self.audit().is_on()) {
            let named = of_topic.iter().take(PARTITIONS_NAMED_MAX).map(|(at, node)| format!("{}={node}", at.index));
            let detail = shortened(&named.collect::<Vec<_>>().join(" "), DETAIL_BYTES_MAX);
            let resource = format!("topic:{}", name_of(state, of_topic[0].0.topic));
            self.audit().record(Event { detail, ..self.event("topic.elect", resource, AuditOutcome::Done) });
        }
    }

    /// Records a change to a group by a client that is not a member. Operations of members are not audited.
    pub fn audit_group_change(&self, state: &MetadataState, change: &GroupChange, outcome: AuditOutcome) {
        let offset = |offset: &Option<u64>| offset.map_or_else(|| "none".to_owned(), |offset| offset.to_string());
        let named = change.offsets.iter().take(PARTITIONS_NAMED_MAX);
        let named = named.map(|(at, to)| format!("{}[{}]={}", name_of(state, at.topic), at.index, offset(to)));
        let detail = shortened(&named.collect::<Vec<_>>().join(" "), DETAIL_BYTES_MAX);
        let resource = format!("group:{}", NamePattern::Exactly(change.group.clone()));
        let event = Event { detail, ..self.event(change.action, resource, outcome) };
        if change.is_frequent { self.audit().count(event) } else { self.audit().record(event) }
    }

    /// Records that this client has aborted the transaction of another producer.
    pub(crate) fn audit_abort(&self, id: &TransactionalId, outcome: AuditOutcome) {
        if self.audit().is_on() {
            let resource = format!("transaction:{}", NamePattern::Exactly(id.as_name().clone()));
            self.audit().record(self.event("transaction.abort", resource, outcome));
        }
    }

    /// Records that this client was denied an operation that requires the permission `wanted`.
    pub fn audit_denial(&self, wanted: &Grant) {
        if !self.audit().is_on() {
            return;
        }
        if let Some(from) = self.unauthenticated_address() {
            return self.audit().count_unauthenticated("request", from);
        }
        let (action, resource) = match wanted {
            Grant::Cluster(ClusterRight::Monitor) => ("monitor", "cluster".to_owned()),
            Grant::Cluster(ClusterRight::Admin) => ("admin", "cluster".to_owned()),
            _ if let Some(ids) = wanted.transactional_ids() => ("write", format!("transaction:{ids}")),
            Grant::Topics(right, topics) => (action_of(*right), format!("topic:{topics}")),
            Grant::Groups(GroupRight::Read, groups) => ("read", format!("group:{groups}")),
            Grant::Groups(GroupRight::Manage, groups) => ("manage", format!("group:{groups}")),
        };
        self.audit().count(self.event(action, resource, AuditOutcome::Refused));
    }
}

/// Returns the audit action for a topic permission.
pub(crate) fn action_of(right: TopicRight) -> &'static str {
    match right {
        TopicRight::Read => "read",
        TopicRight::Write => "write",
        TopicRight::Manage => "manage",
    }
}

/// A change to a consumer group by a client that is not a member.
#[derive(Debug, PartialEq, Eq)]
pub struct GroupChange {
    action: &'static str,
    group: Name,
    /// The new committed offsets, if they are recorded.
    offsets: Vec<(PartitionId, Option<u64>)>,
    /// True if repeats are aggregated: some Kafka consumers are not group members, and commit continuously.
    is_frequent: bool,
}

impl GroupChange {
    fn new(action: &'static str, group: &Name) -> Self {
        Self { action, group: group.clone(), offsets: Vec::new(), is_frequent: false }
    }

    /// Returns `None` if the request changes nothing or comes from a member.
    pub(crate) fn of(request: &GroupRequest) -> Option<Self> {
        match request {
            GroupRequest::Commit { group, committer: Committer::Outside, offsets } => {
                Some(Self { offsets: offsets.clone(), ..Self::new("group.reset", group) })
            }
            GroupRequest::Delete { group } => Some(Self::new("group.delete", group)),
            _ => None,
        }
    }

    /// Returns the change that a Kafka request makes, or `None` if it changes nothing or comes from a member.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_whose_request_is_cancelled_is_recorded_as_unknown() {
        let mut recorded = Vec::new();
        PendingAudit::new(|outcome| recorded.push(outcome)).finish(Some(AuditOutcome::Done));
        PendingAudit::new(|outcome| recorded.push(outcome)).finish(None);
        drop(PendingAudit::new(|outcome| recorded.push(outcome)));
        assert_eq!(recorded, [AuditOutcome::Done, AuditOutcome::Unknown]);
    }
}
