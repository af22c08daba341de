//! The APIs that are served, and what clients are told of them.

use bytes::Bytes;
use quorate_kafka_protocol::{
    ApiKey, CodecError, ErrorCode, RequestHeader, encode_response,
    messages::{ApiVersionsRequest, ApiVersionsResponse, ApiVersionsResponseApi},
};

use super::{close_reason::CloseReason, frames::Frame};

/// The APIs that [`requests`](crate::connection::dispatch) answers, in all versions that the codec knows.
pub(super) const SERVED: [ApiKey; 37] = [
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
];

/// Answers ApiVersions, also in versions that this build does not know: a client begins with its newest one.
pub(crate) fn answer(frame: Frame) -> Result<Vec<Bytes>, CloseReason> {
    let header = frame.header.clone();
    if header.api.versions().contains(&header.version) {
        drop(frame.decode::<ApiVersionsRequest>()?);
        return Ok(encode_response(&header, &list(ErrorCode::NONE))?);
    }
    Ok(refuse_version(&header)?)
}

/// The list in the oldest version, which every client understands. It asks again in a version of the list.
fn refuse_version(header: &RequestHeader) -> Result<Vec<Bytes>, CodecError> {
    encode_response(&RequestHeader { version: 0, ..header.clone() }, &list(ErrorCode::UNSUPPORTED_VERSION))
}

fn list(error_code: ErrorCode) -> ApiVersionsResponse {
    let api_keys = SERVED.iter().map(|api| ApiVersionsResponseApi {
        api_key: api.key(),
        // Nobody uses the oldest versions of Produce any more. But librdkafka 2.0 compresses nothing if they are missing.
        min_version: if *api == ApiKey::Produce { 0 } else { *api.versions().start() },
        max_version: *api.versions().end(),
    });
    ApiVersionsResponse { error_code, api_keys: api_keys.collect(), ..ApiVersionsResponse::default() }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_documentation_lists_what_is_served() {
        let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/kafka.md")).unwrap();
        let table = page.split("| request | versions |\n|---|---|\n").nth(1).unwrap().split("\n\n").next().unwrap();
        let row = |api: &ApiKey| format!("| {api:?} | {} to {} |", api.versions().start(), api.versions().end());
        assert_eq!(table, SERVED.iter().map(row).collect::<Vec<_>>().join("\n"));
    }
}
