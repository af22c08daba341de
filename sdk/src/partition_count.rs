//! The lookup of a topic's number of partitions, with which consumers and producers follow added ones.

use std::time::Duration;

use quorate_cluster_config::TopicId;
use quorate_protocol::{ApiError, PartitionCountRequest, TopicSelector, TopicsRequest};
use tarpc::{client::RpcError, context::Context};

use crate::{client::Client, connection::NodeApi};

/// The first version of the client protocol in which a node holds the request until there are new partitions.
const WAITS_SINCE: u16 = 8;
/// The time after which a producer looks for added partitions.
pub(crate) const LOOKUP_INTERVAL: Duration = Duration::from_secs(10);
/// A producer waits no longer for that, because it can go on with the partitions that it knows.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) async fn ask(
    api: NodeApi,
    context: Context,
    request: PartitionCountRequest,
) -> Result<Result<u32, ApiError>, RpcError> {
    if api.version >= WAITS_SINCE {
        return api.partition_count(context, request).await;
    }
    let all = TopicsRequest { selector: TopicSelector::Id(request.topic), min_metadata_index: 0 };
    let found = api.topics(context, all).await?;
    Ok(found.map(|found| found.topics.first().map_or(request.known, |topic| topic.config.partitions)))
}

impl Client {
    /// Returns the number of partitions of a topic that had `known` ones. If the lookup fails, that is `known`.
    pub(crate) async fn current_partition_count(&self, topic: TopicId, known: u32) -> u32 {
        let mut call = self.call(format!("check for new partitions of topic {topic}"));
        call.timeout = call.timeout.min(LOOKUP_TIMEOUT);
        let request = PartitionCountRequest { topic, known, max_wait: Duration::ZERO };
        let found = self.router().call_any(call, |api, context| ask(api, context, request)).await;
        let found = found.inspect_err(|error| tracing::debug!(%topic, %error, "failed to check for new partitions"));
        found.map_or(known, |count| count.max(known))
    }
}
