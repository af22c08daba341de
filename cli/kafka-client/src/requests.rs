//! The requests that the client can send, and their versions. None of them changes the source.

use std::collections::BTreeMap;

use quorate_kafka_protocol::{ApiKey, Request, messages::*};

/// The versions without which the client cannot work. Kafka 2.3 is the first release that has all of them.
const REQUIRED: [(ApiKey, i16); 4] =
    [(ApiKey::Fetch, 11), (ApiKey::ListOffsets, 4), (ApiKey::Metadata, 7), (ApiKey::OffsetForLeaderEpoch, 3)];

/// The last version of OffsetFetch that has topic names.
const OFFSET_FETCH_VERSION_MAX: i16 = 9;

/// The `replica_id` of a client that is not a broker.
pub(crate) const CONSUMER: i32 = -1;
pub(crate) const READ_UNCOMMITTED: i8 = 0;
pub(crate) const READ_COMMITTED: i8 = 1;

/// A request that only reads.
pub(crate) trait ReadRequest: Request + Sync {
    /// Returns the time for which a quota delays the next request.
    fn throttle_time_ms(_: &Self::Response) -> i32 {
        0
    }
}

impl ReadRequest for ApiVersionsRequest {}
impl ReadRequest for SaslHandshakeRequest {}
impl ReadRequest for SaslAuthenticateRequest {}

macro_rules! throttled {
    ($($request:ty),*) => {$(
        impl ReadRequest for $request {
            fn throttle_time_ms(response: &Self::Response) -> i32 {
                response.throttle_time_ms
            }
        }
    )*};
}

throttled!(
    ConsumerGroupDescribeRequest,
    DescribeConfigsRequest,
    DescribeGroupsRequest,
    FetchRequest,
    FindCoordinatorRequest,
    ListGroupsRequest,
    ListOffsetsRequest,
    MetadataRequest,
    OffsetFetchRequest,
    OffsetForLeaderEpochRequest
);

/// Returns a request for these topics, or for all, that does not create them.
pub(crate) fn metadata_request(topics: Option<Vec<&str>>) -> MetadataRequest {
    let topic = |name: &str| MetadataRequestTopic { topic_id: 0, name: Some(name.to_owned()) };
    let topics = topics.map(|names| names.into_iter().map(topic).collect());
    MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() }
}

/// The highest version of each API that both sides support.
#[derive(Debug)]
pub(crate) struct Versions(BTreeMap<ApiKey, i16>);

impl Versions {
    /// Returns the versions before the negotiation. Every broker understands version 0 of ApiVersions.
    pub(crate) fn initial() -> Self {
        Self([(ApiKey::ApiVersions, 0)].into())
    }

    pub(crate) fn negotiate(offered: &[ApiVersionsResponseApi]) -> Self {
        let common = offered.iter().filter_map(|offer| {
            let api = ApiKey::from_key(offer.api_key)?;
            let ours = if api == ApiKey::OffsetFetch { OFFSET_FETCH_VERSION_MAX } else { *api.versions().end() };
            let version = ours.min(offer.max_version);
            (version >= offer.min_version && api.versions().contains(&version)).then_some((api, version))
        });
        Self(common.collect())
    }

    pub(crate) fn get(&self, api: ApiKey) -> Option<i16> {
        self.0.get(&api).copied()
    }

    /// Lowers the version of an API to at most `version_max`.
    pub(crate) fn limit(&mut self, api: ApiKey, version_max: i16) {
        self.0.entry(api).and_modify(|version| *version = version_max.min(*version));
    }

    /// Returns a required API that is missing or too old.
    pub(crate) fn missing(&self) -> Option<ApiKey> {
        REQUIRED.into_iter().find(|(api, version)| self.get(*api) < Some(*version)).map(|(api, _)| api)
    }
}
