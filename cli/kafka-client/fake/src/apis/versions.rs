//! ApiVersions.

use quorate_kafka_protocol::{
    ApiKey,
    messages::{ApiVersionsResponse, ApiVersionsResponseApi},
};

use crate::cluster::Cluster;

/// The served APIs, with their last version in Kafka 2.3.
const SERVED: [(ApiKey, Option<i16>); 13] = [
    (ApiKey::Fetch, Some(11)),
    (ApiKey::ListOffsets, Some(5)),
    (ApiKey::Metadata, Some(8)),
    (ApiKey::OffsetFetch, Some(5)),
    (ApiKey::FindCoordinator, Some(2)),
    (ApiKey::DescribeGroups, Some(3)),
    (ApiKey::ListGroups, Some(2)),
    (ApiKey::SaslHandshake, Some(1)),
    (ApiKey::ApiVersions, Some(2)),
    (ApiKey::OffsetForLeaderEpoch, Some(3)),
    (ApiKey::DescribeConfigs, Some(2)),
    (ApiKey::SaslAuthenticate, Some(1)),
    (ApiKey::ConsumerGroupDescribe, None),
];

pub(crate) fn is_served(api: ApiKey) -> bool {
    SERVED.iter().any(|(served, _)| *served == api)
}

pub(crate) fn version_max(cluster: &Cluster, api: ApiKey) -> Option<i16> {
    let (_, old) = SERVED.iter().find(|(served, _)| *served == api)?;
    if cluster.is_kafka_2_3 { *old } else { Some(*api.versions().end()) }
}

pub(crate) fn api_versions(cluster: &Cluster) -> ApiVersionsResponse {
    let api_keys = SERVED.iter().filter_map(|(api, _)| {
        let max_version = version_max(cluster, *api)?;
        Some(ApiVersionsResponseApi { api_key: api.key(), min_version: *api.versions().start(), max_version })
    });
    ApiVersionsResponse { api_keys: api_keys.collect(), ..Default::default() }
}
