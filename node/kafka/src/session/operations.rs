//! Kafka's ACL operations, and the bit fields that tell a client which of them it may perform on a resource.

use quorate_cluster_config::{ClusterRight, Grant};
use quorate_metadata::{GroupAccess, MetadataState, TopicAccess, TopicRow};
use quorate_node_broker::access::Access;

pub(crate) const ALL: i8 = 2;
pub(crate) const READ: i8 = 3;
pub(crate) const WRITE: i8 = 4;
pub(crate) const CREATE: i8 = 5;
pub(crate) const DELETE: i8 = 6;
pub(crate) const ALTER: i8 = 7;
pub(crate) const DESCRIBE: i8 = 8;
pub(crate) const DESCRIBE_CONFIGS: i8 = 10;
pub(crate) const ALTER_CONFIGS: i8 = 11;
pub(crate) const IDEMPOTENT_WRITE: i8 = 12;

/// The bit field in a response to a request that did not ask for it.
pub(crate) const NOT_REQUESTED: i32 = i32::MIN;

/// Returns the bit field of the operations whose condition holds.
fn bits(operations: &[(bool, &[i8])]) -> i32 {
    let allowed = operations.iter().filter(|(is_allowed, _)| *is_allowed).flat_map(|(_, operations)| *operations);
    allowed.fold(0, |bits, operation| bits | 1 << operation)
}

pub(crate) fn on_cluster(state: &MetadataState, access: &Access) -> i32 {
    let holds = |right| access.holds(state, &Grant::Cluster(right));
    bits(&[
        (true, &[IDEMPOTENT_WRITE]),
        (holds(ClusterRight::Monitor), &[DESCRIBE, DESCRIBE_CONFIGS]),
        (holds(ClusterRight::Admin), &[CREATE, ALTER, ALTER_CONFIGS]),
    ])
}

pub(crate) fn on_topic(state: &MetadataState, access: &Access, topic: &TopicRow) -> i32 {
    let has = access.on_topic(state, topic);
    let is_ordinary = !topic.name.is_system();
    bits(&[
        (has >= TopicAccess::See, &[DESCRIBE, DESCRIBE_CONFIGS]),
        (has >= TopicAccess::Read, &[READ]),
        (access.allows(state, topic, TopicAccess::Write) && is_ordinary, &[WRITE]),
        (has >= TopicAccess::Manage && is_ordinary, &[CREATE, DELETE, ALTER]),
        (has >= TopicAccess::Manage, &[ALTER_CONFIGS]),
    ])
}

pub(crate) fn on_group(has: GroupAccess) -> i32 {
    bits(&[
        (has >= GroupAccess::See, &[DESCRIBE, DESCRIBE_CONFIGS]),
        (has >= GroupAccess::Read, &[READ]),
        (has >= GroupAccess::Manage, &[DELETE, ALTER_CONFIGS]),
    ])
}
