//! AlterPartitionReassignments and ListPartitionReassignments.

use std::{collections::BTreeMap, sync::Arc};

use quorate_cluster_config::{NodeId, TopicId};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsRequestPartition,
        AlterPartitionReassignmentsRequestTopic, AlterPartitionReassignmentsResponse,
        AlterPartitionReassignmentsResponsePartition, AlterPartitionReassignmentsResponseTopic,
        ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
        ListPartitionReassignmentsResponsePartition, ListPartitionReassignmentsResponseTopic,
    },
};
use quorate_metadata::{MetadataState, Reassignment, Targets, TopicRow};
use quorate_node_broker::admin::placement;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::ErrorCode as ApiCode;
use tokio::time::Instant;

use super::assignments;
use crate::{
    session::names::{Names, broker, partition_of},
    wire::{error::KafkaError, request_limits::deadline},
};

/// Handles AlterPartitionReassignments. The valid partitions of a topic are reassigned together.
pub(crate) async fn alter(
    joined: &Arc<JoinedNode>,
    names: &Names,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let deadline = deadline(request.timeout_ms);
    let allow_replication_factor_change = request.allow_replication_factor_change;
    let mut response = AlterPartitionReassignmentsResponse { allow_replication_factor_change, ..Default::default() };
    let allowed = names.check_cluster(&joined.metadata.state(), ApiKey::AlterPartitionReassignments);
    for topic in request.topics {
        let results = match &allowed {
            Ok(()) => reassign(joined, names, &topic, allow_replication_factor_change, deadline).await,
            // The Java client applies the top-level error only to the partitions in the response.
            Err(error) => vec![Err(error.code.into()); topic.partitions.len()],
        };
        let described = |(requested, result): (&AlterPartitionReassignmentsRequestPartition, Result<_, _>)| {
            let KafkaError { code, message } = result.err().unwrap_or(ErrorCode::NONE.into());
            let partition_index = requested.partition_index;
            AlterPartitionReassignmentsResponsePartition { partition_index, error_code: code, error_message: message }
        };
        let partitions = topic.partitions.iter().zip(results).map(described).collect();
        response.responses.push(AlterPartitionReassignmentsResponseTopic { name: topic.name, partitions });
    }
    if let Err(error) = allowed {
        response.error_code = error.code;
        response.error_message = error.message;
    }
    response
}

/// Returns the result of each requested partition.
async fn reassign(
    joined: &Arc<JoinedNode>,
    names: &Names,
    requested: &AlterPartitionReassignmentsRequestTopic,
    may_change_factor: bool,
    deadline: Instant,
) -> Vec<Result<(), KafkaError>> {
    let state = joined.metadata.state();
    let topic = match names.find(&state, &requested.name, 0, ApiKey::AlterPartitionReassignments) {
        Ok(topic) => topic,
        Err(code) => return vec![Err(code.into()); requested.partitions.len()],
    };
    let mut targets = Targets::new();
    let mut add = |partition: &AlterPartitionReassignmentsRequestPartition| {
        let id = partition_of(topic, partition.partition_index)?;
        let target = match &partition.replicas {
            Some(brokers) => Some(nodes(&state, topic, brokers, may_change_factor)?),
            None if state.reassignment(id).is_none() => return Err(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS.into()),
            None => None,
        };
        if targets.contains_key(&id.index) {
            return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, "the request lists this partition twice"));
        }
        targets.insert(id.index, target);
        Ok(())
    };
    let checked: Vec<_> = requested.partitions.iter().map(&mut add).collect();
    if targets.is_empty() {
        return checked;
    }
    let done =
        placement::reassign(joined, names.access(), topic, targets, deadline).await.map_err(|error| match error.code {
            ApiCode::InvalidRequest | ApiCode::UnknownNode | ApiCode::NodeRemoved => {
                KafkaError { code: ErrorCode::INVALID_REPLICA_ASSIGNMENT, ..error.into() }
            }
            _ => error.into(),
        });
    checked.into_iter().map(|checked| checked.and_then(|()| done.clone())).collect()
}

/// Converts and checks the new brokers of a partition.
fn nodes(
    state: &MetadataState,
    topic: &TopicRow,
    brokers: &[i32],
    may_change_factor: bool,
) -> Result<Vec<NodeId>, KafkaError> {
    let nodes = assignments::nodes(state, brokers)?;
    let now = topic.config.replication_factor;
    let wanted = nodes.len();
    if !may_change_factor && wanted != now as usize {
        let message =
            format!("this would change the replication factor from {now} to {wanted}, which the request forbids");
        return Err(KafkaError::new(ErrorCode::INVALID_REPLICATION_FACTOR, message));
    }
    Ok(nodes)
}

/// Handles ListPartitionReassignments, including the reassignments that the cluster has started automatically. As in
/// Kafka, unknown topics and partitions are omitted.
pub(crate) async fn list(
    joined: &JoinedNode,
    names: &Names,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let state = joined.metadata.state();
    let mut found: BTreeMap<TopicId, (String, BTreeMap<i32, Reassignment>)> = BTreeMap::new();
    let mut look = |name: &str, topic: &TopicRow, index: i32| {
        if let Some(reassignment) = partition_of(topic, index).ok().and_then(|id| state.reassignment(id)) {
            let (_, partitions) = found.entry(topic.id).or_insert_with(|| (name.to_owned(), BTreeMap::new()));
            partitions.insert(index, reassignment);
        }
    };
    match request.topics {
        Some(topics) => {
            for requested in topics {
                if let Ok(topic) = names.find(&state, &requested.name, 0, ApiKey::ListPartitionReassignments) {
                    requested.partition_indexes.iter().for_each(|index| look(&requested.name, topic, *index));
                }
            }
        }
        None => {
            for (name, topic) in names.visible_topics(&state) {
                (0..topic.config.partitions).for_each(|index| look(&name, topic, index.cast_signed()));
            }
        }
    }
    let brokers = |nodes: &[NodeId]| nodes.iter().copied().filter_map(broker).collect();
    let partition = |(partition_index, to): (i32, Reassignment)| ListPartitionReassignmentsResponsePartition {
        partition_index,
        replicas: brokers(&[&to.target[..], &to.removing[..]].concat()),
        adding_replicas: brokers(&to.adding),
        removing_replicas: brokers(&to.removing),
    };
    let topics = found.into_values().map(|(name, partitions)| ListPartitionReassignmentsResponseTopic {
        name,
        partitions: partitions.into_iter().map(partition).collect(),
    });
    ListPartitionReassignmentsResponse { topics: topics.collect(), ..ListPartitionReassignmentsResponse::default() }
}
