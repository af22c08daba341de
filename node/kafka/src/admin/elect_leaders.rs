//! ElectLeaders: transfers leadership to the preferred leaders. There are no unclean elections.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use quorate_cluster_config::PartitionId;
use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        ElectLeadersRequest, ElectLeadersRequestTopic, ElectLeadersResponse, ElectLeadersResponsePartition,
        ElectLeadersResponseTopic,
    },
};
use quorate_metadata::MetadataState;
use quorate_node_broker::admin::placement;
use quorate_node_cluster::{Election, JoinedNode};

use super::describe_cluster::has_majority;
use crate::{
    session::names::{Names, partition_of},
    wire::{error::KafkaError, request_limits::deadline},
};

/// Election types.
const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

pub(crate) async fn handle(
    joined: &Arc<JoinedNode>,
    names: &Names,
    request: ElectLeadersRequest,
) -> ElectLeadersResponse {
    let state = joined.metadata.state();
    let deadline = deadline(request.timeout_ms);
    let allowed = match request.election_type {
        PREFERRED | UNCLEAN => names.check_cluster(&state, ApiKey::ElectLeaders).map_err(|error| error.code),
        _ => Err(ErrorCode::INVALID_REQUEST),
    };
    let is_for_all = request.topic_partitions.is_none();
    let topics = request.topic_partitions.unwrap_or_else(|| allowed.map_or(Vec::new(), |()| all(&state, names)));
    let find = |topic: &ElectLeadersRequestTopic| {
        let row = allowed.and_then(|()| names.find(&state, &topic.topic, 0, ApiKey::ElectLeaders));
        topic.partitions.iter().map(|index| partition_of(row?, *index)).collect::<Vec<_>>()
    };
    let found: Vec<_> = topics.iter().map(find).collect();
    let partitions: BTreeSet<PartitionId> = found.iter().flatten().flatten().copied().collect();
    joined.wait_for_peer_statuses().await;
    let results: BTreeMap<PartitionId, KafkaError> = match request.election_type {
        PREFERRED if !partitions.is_empty() => {
            let elections = placement::elect_preferred_leaders(joined, names.access(), &partitions, deadline).await;
            elections.into_iter().map(|(partition, election)| (partition, result_of(election))).collect()
        }
        _ => unclean(joined, &state, &partitions),
    };
    let described = |(topic, found): (ElectLeadersRequestTopic, Vec<Result<PartitionId, ErrorCode>>)| {
        let partition = |(partition_id, found): (i32, Result<PartitionId, ErrorCode>)| {
            let result = found.and_then(|id| results.get(&id).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
            let KafkaError { code, message } = result.map_or_else(KafkaError::from, KafkaError::clone);
            ElectLeadersResponsePartition { partition_id, error_code: code, error_message: message }
        };
        let mut partition_result: Vec<_> = topic.partitions.into_iter().zip(found).map(partition).collect();
        // As in Kafka, a request for all partitions reports only those that needed an election.
        partition_result.retain(|result| !is_for_all || result.error_code != ErrorCode::ELECTION_NOT_NEEDED);
        ElectLeadersResponseTopic { topic: topic.topic, partition_result }
    };
    ElectLeadersResponse {
        error_code: allowed.err().unwrap_or(ErrorCode::NONE),
        replica_election_results: topics.into_iter().zip(found).map(described).collect(),
        ..ElectLeadersResponse::default()
    }
}

fn all(state: &MetadataState, names: &Names) -> Vec<ElectLeadersRequestTopic> {
    let topics = names.visible_topics(state).map(|(topic, row)| ElectLeadersRequestTopic {
        topic,
        partitions: (0..row.config.partitions.cast_signed()).collect(),
    });
    topics.collect()
}

fn result_of(election: Election) -> KafkaError {
    let reason = match election {
        Election::Elected(_) => return ErrorCode::NONE.into(),
        Election::NotNeeded(node) => {
            return KafkaError::new(ErrorCode::ELECTION_NOT_NEEDED, format!("node {node} is the preferred leader"));
        }
        Election::Leaderless => "the partition has no leader; a majority of its replicas must be up".to_owned(),
        Election::Unavailable(node) => format!("node {node} is down, drained or being removed"),
        Election::Failed(node) => format!("node {node} has not taken over yet; it does so once it has caught up"),
    };
    KafkaError::new(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE, reason)
}

/// Explains for each partition why there is no unclean election.
fn unclean(
    joined: &JoinedNode,
    state: &Arc<MetadataState>,
    wanted: &BTreeSet<PartitionId>,
) -> BTreeMap<PartitionId, KafkaError> {
    let ids: BTreeSet<_> = wanted.iter().map(|partition| partition.topic).collect();
    let mut results = BTreeMap::new();
    let (_, described) = joined.look_at_topics(state, ids);
    for topic in described {
        for partition in &topic.partitions {
            let result = match partition.leader.is_some() && has_majority(&partition.replicas) {
                true => ErrorCode::ELECTION_NOT_NEEDED.into(),
                false => KafkaError::new(
                    ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE,
                    "only a majority of the replicas can elect a leader: start their nodes or, if those are \
                     permanently lost, see `quorate topic recover --help`",
                ),
            };
            results.insert(PartitionId { topic: topic.id, index: partition.index }, result);
        }
    }
    results
}
