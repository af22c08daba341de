//! Manual placement: reassigning partitions to named nodes, and electing preferred leaders.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use quorate_cluster_config::PartitionId;
use quorate_metadata::{MetadataCommand, Targets, TopicRow};
use quorate_node_cluster::{Election, Member};
use quorate_protocol::{ApiError, ErrorCode};
use tokio::time::Instant;

use super::execute;
use crate::access::Access;

/// Assigns partitions of a topic to named nodes, or cancels their reassignments. The replicas move in the background.
pub async fn reassign(
    member: &Arc<Member>,
    access: &Access,
    topic: &TopicRow,
    targets: Targets,
    deadline: Instant,
) -> Result<(), ApiError> {
    member.metadata.state().allows_pins().map_err(|error| ApiError::new(ErrorCode::NotUpgraded, error.to_string()))?;
    let command = MetadataCommand::Reassign { topic: topic.id, name: topic.name.clone(), targets };
    execute(member, access, command, deadline).await.map(drop)
}

/// Transfers the leadership of partitions to their preferred leaders, and records the transfers in the audit log.
pub async fn elect_preferred_leaders(
    member: &Arc<Member>,
    access: &Access,
    partitions: &BTreeSet<PartitionId>,
    deadline: Instant,
) -> BTreeMap<PartitionId, Election> {
    let elections = member.elect_preferred_leaders(partitions, deadline).await;
    let elected = elections.iter().filter_map(|(partition, election)| match election {
        Election::Elected(node) => Some((*partition, *node)),
        _ => None,
    });
    access.audit_elections(&member.metadata.state(), &elected.collect::<Vec<_>>());
    elections
}
