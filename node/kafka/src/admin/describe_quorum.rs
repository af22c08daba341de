//! DescribeQuorum: the metadata group, in its leader's view.

use std::time::{Duration, SystemTime};

use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        DescribeQuorumRequest, DescribeQuorumResponse, DescribeQuorumResponseListener, DescribeQuorumResponseNode,
        DescribeQuorumResponsePartition, DescribeQuorumResponseReplica, DescribeQuorumResponseTopic,
    },
};
use quorate_node_cluster::{JoinedNode, peers::PeerFailure};

use crate::{
    session::names::{Names, broker},
    wire::{error::KafkaError, request_limits::default_deadline},
};

/// Kafka's name for the metadata log, which has one partition.
const METADATA_TOPIC: &str = "__cluster_metadata";
/// The listener name that is reported for the peer port.
const PEER_LISTENER: &str = "PEER";

pub(crate) async fn handle(
    joined: &JoinedNode,
    names: &Names,
    request: DescribeQuorumRequest,
) -> DescribeQuorumResponse {
    describe(joined, names, request).await.unwrap_or_else(|error| DescribeQuorumResponse {
        error_code: error.code,
        error_message: error.message,
        ..DescribeQuorumResponse::default()
    })
}

async fn describe(
    joined: &JoinedNode,
    names: &Names,
    request: DescribeQuorumRequest,
) -> Result<DescribeQuorumResponse, KafkaError> {
    let state = joined.metadata.state();
    names.check_cluster(&state, ApiKey::DescribeQuorum)?;
    if !matches!(&request.topics[..], [topic] if topic.topic_name == METADATA_TOPIC
        && matches!(&topic.partitions[..], [partition] if partition.partition_index == 0))
    {
        let message = format!("only partition 0 of {METADATA_TOPIC} can be described");
        return Err(KafkaError::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, message));
    }
    let (leader, progress) = joined.metadata_progress(default_deadline()).await.map_err(|error| match error {
        PeerFailure::Refused(why) => KafkaError::new(ErrorCode::UNSUPPORTED_VERSION, why),
        _ => KafkaError::new(
            ErrorCode::REQUEST_TIMED_OUT,
            "the metadata group has no leader; a majority of its nodes must be up",
        ),
    })?;
    // The system clock rather than the cluster time: Kafka's tool fails on timestamps that are ahead of its own clock.
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let timestamp = |ago: Option<Duration>| ago.and_then(|ago| i64::try_from(now.checked_sub(ago)?.as_millis()).ok());
    let replicas = |are_voters: bool| {
        let members = progress.members.iter().filter(|member| member.is_voter == are_voters);
        let replicas = members.filter_map(|member| {
            let responded = timestamp(member.responded_ago);
            Some(DescribeQuorumResponseReplica {
                replica_id: broker(member.node)?,
                replica_directory_id: 0,
                log_end_offset: member.end.map_or(-1, u64::cast_signed),
                last_fetch_timestamp: responded.unwrap_or(-1),
                last_caught_up_timestamp: responded
                    .filter(|_| member.end >= Some(progress.committed_end))
                    .unwrap_or(-1),
            })
        });
        replicas.collect()
    };
    let partition = DescribeQuorumResponsePartition {
        leader_id: broker(leader).unwrap_or(-1),
        leader_epoch: i32::try_from(progress.term).unwrap_or(i32::MAX),
        high_watermark: progress.committed_end.cast_signed(),
        current_voters: replicas(true),
        observers: replicas(false),
        ..DescribeQuorumResponsePartition::default()
    };
    let nodes = progress.members.iter().filter(|member| member.is_voter).filter_map(|member| {
        let address = &state.node(member.node)?.place.peer_address;
        let name = PEER_LISTENER.to_owned();
        let host = address.host().to_owned();
        let listeners = vec![DescribeQuorumResponseListener { name, host, port: address.port() }];
        Some(DescribeQuorumResponseNode { node_id: broker(member.node)?, listeners })
    });
    Ok(DescribeQuorumResponse {
        topics: vec![DescribeQuorumResponseTopic {
            topic_name: METADATA_TOPIC.to_owned(),
            partitions: vec![partition],
        }],
        nodes: nodes.collect(),
        ..DescribeQuorumResponse::default()
    })
}
