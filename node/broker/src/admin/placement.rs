//! Manual placement: reassigning partitions to named nodes, and electing preferred leaders.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use quorate_cluster_config::PartitionId;
use quorate_metadata::{MetadataCommand, Targets, TopicRow};
use quorate_node_cluster::{Election, JoinedNode};
use quorate_protocol::{ApiError, ErrorCode};
use tokio::time::Instant;

use super::execute;
use crate::access::Access;

/// Assigns partitions of a topic to named nodes, or cancels their reassignments. The replicas move in the background.
pub async fn reassign(
    joined: &Arc<JoinedNode>,
    access: &Access,
    topic: &TopicRow,
    targets: Targets,
    deadline: Instant,
) -> Result<(), ApiError> {
    joined.metadata.state().allows_pins().map_err(|error| ApiError::new(ErrorCode::NotUpgraded, error.to_string()))?;
    let command = MetadataCommand::Reassign { topic: topic.id, name: topic.name.clone(), targets };
    execute(joined, access, command, deadline).await.map(drop)
}

/// Transfers the leadership of partitions to their preferred leaders, and records the transfers in the audit log.
pub async fn elect_preferred_leaders(
    joined: &Arc<JoinedNode>,
    access: &Access,
    partitions: &BTreeSet<PartitionId>,
    deadline: Instant,
) -> BTreeMap<PartitionId, Election> {
    let elections = joined.elect_preferred_leaders(partitions, deadline).await;
    let elected = elections.iter().filter_map(|(partition, election)| match election {
        Election::Elected(node) => Some((*partition, *node)),
        _ => None,
    });
    access.audit_elections(&joined.metadata.state(), &elected.collect::<Vec<_>>());
    elections
}
