//! ApiVersions: the supported APIs and their versions, and the features of the cluster.

use bytes::Bytes;
use quorate_kafka_protocol::{
    ApiKey, CodecError, ErrorCode, RequestHeader, encode_response,
    messages::{
        ApiVersionsRequest, ApiVersionsResponse, ApiVersionsResponseApi, ApiVersionsResponseFinalizedFeature,
        ApiVersionsResponseSupportedFeature,
    },
};
use quorate_node_broker::session::ClientSession;
use quorate_node_cluster::JoinedNode;

use super::{close_reason::CloseReason, frames::Frame};

/// The APIs that the node supports, in all versions that the codec implements.
pub(super) const SUPPORTED_APIS: [ApiKey; 51] = [
    ApiKey::Produce,
    ApiKey::Fetch,
    ApiKey::ListOffsets,
    ApiKey::OffsetForLeaderEpoch,
    ApiKey::Metadata,
    ApiKey::OffsetCommit,
    ApiKey::OffsetFetch,
    ApiKey::FindCoordinator,
    ApiKey::JoinGroup,
    ApiKey::Heartbeat,
    ApiKey::LeaveGroup,
    ApiKey::SyncGroup,
    ApiKey::DescribeGroups,
    ApiKey::ListGroups,
    ApiKey::SaslHandshake,
    ApiKey::ApiVersions,
    ApiKey::SaslAuthenticate,
    ApiKey::CreateTopics,
    ApiKey::DeleteTopics,
    ApiKey::DeleteRecords,
    ApiKey::InitProducerId,
    ApiKey::DescribeAcls,
    ApiKey::CreateAcls,
    ApiKey::DeleteAcls,
    ApiKey::DescribeConfigs,
    ApiKey::AlterConfigs,
    ApiKey::CreatePartitions,
    ApiKey::DeleteGroups,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::OffsetDelete,
    ApiKey::DescribeClientQuotas,
    ApiKey::AlterClientQuotas,
    ApiKey::DescribeUserScramCredentials,
    ApiKey::AlterUserScramCredentials,
    ApiKey::DescribeCluster,
    ApiKey::ConsumerGroupHeartbeat,
    ApiKey::ConsumerGroupDescribe,
    ApiKey::AlterReplicaLogDirs,
    ApiKey::DescribeLogDirs,
    ApiKey::ElectLeaders,
    ApiKey::AlterPartitionReassignments,
    ApiKey::ListPartitionReassignments,
    ApiKey::DescribeQuorum,
    ApiKey::ListConfigResources,
    ApiKey::AddPartitionsToTxn,
    ApiKey::AddOffsetsToTxn,
    ApiKey::EndTxn,
    ApiKey::TxnOffsetCommit,
    ApiKey::DescribeProducers,
    ApiKey::DescribeTransactions,
    ApiKey::ListTransactions,
];

/// Handles ApiVersions, including versions that this build does not support, because a client starts with its newest
/// version.
pub(crate) fn handle(client: &ClientSession, frame: Frame) -> Result<Vec<Bytes>, CloseReason> {
    let header = frame.header.clone();
    if header.api.versions().contains(&header.version) {
        drop(frame.decode::<ApiVersionsRequest>()?);
        let mut response = list(ErrorCode::NONE);
        if let Ok(joined) = client.joined() {
            add_features(joined, &mut response);
        }
        return Ok(encode_response(&header, &response)?);
    }
    Ok(unsupported_version(&header)?)
}

/// Encodes the API list with `UNSUPPORTED_VERSION` in version 0, which every client understands. The client then
/// retries with a listed version.
fn unsupported_version(header: &RequestHeader) -> Result<Vec<Bytes>, CodecError> {
    encode_response(&RequestHeader { version: 0, ..header.clone() }, &list(ErrorCode::UNSUPPORTED_VERSION))
}

fn list(error_code: ErrorCode) -> ApiVersionsResponse {
    let api_keys = SUPPORTED_APIS.iter().map(|api| ApiVersionsResponseApi {
        api_key: api.key(),
        // The oldest Produce versions are no longer used, but librdkafka 2.0 disables compression unless they are
        // advertised.
        min_version: if *api == ApiKey::Produce { 0 } else { *api.versions().start() },
        max_version: *api.versions().end(),
    });
    ApiVersionsResponse { error_code, api_keys: api_keys.collect(), ..ApiVersionsResponse::default() }
}

/// Adds the features: Quorate's metadata level, `group.version`, whose level 1 is `group.protocol=consumer`, and
/// `transaction.version`, whose level 2 is the protocol of KIP-890.
///
/// Kafka's other features are omitted. Clients infer support for share groups from them, and a whole Kafka release from
/// `metadata.version`.
fn add_features(joined: &JoinedNode, response: &mut ApiVersionsResponse) {
    let state = joined.metadata.state();
    let levels = joined.replicas.environment().levels;
    let short = |level: u32| i16::try_from(level).unwrap_or(i16::MAX);
    // Older Java clients fail on a minimum of 0.
    for (name, min, max, level) in [
        ("group.version", 1, 1, u32::from(state.modern_groups().is_ok())),
        ("quorate.metadata.level", levels.min, levels.max, state.level()),
        ("transaction.version", 2, 2, state.transactions().map_or(0, |_| 2)),
    ] {
        let name = name.to_owned();
        let min_version = short(min);
        let max_version = short(max);
        let level = short(level);
        response.supported_features.push(ApiVersionsResponseSupportedFeature {
            name: name.clone(),
            min_version,
            max_version,
        });
        let finalized =
            ApiVersionsResponseFinalizedFeature { name, max_version_level: level, min_version_level: level };
        response.finalized_features.extend((level > 0).then_some(finalized));
    }
    // The features change only with the level, which never falls.
    response.finalized_features_epoch = state.level().into();
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_documentation_lists_the_supported_apis() {
        let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/guides/kafka.md")).unwrap();
        let table = page.split("| request | versions |\n|---|---|\n").nth(1).unwrap().split("\n\n").next().unwrap();
        let row = |api: &ApiKey| format!("| {api:?} | {} to {} |", api.versions().start(), api.versions().end());
        assert_eq!(table, SUPPORTED_APIS.iter().map(row).collect::<Vec<_>>().join("\n"));
    }
}
