//! The requests that set and read the options of topics.

use quorate_cluster_config::{TopicId, TopicOptionChanges};
use serde::{Deserialize, Serialize};

/// The first version of the client protocol with topic options.
pub const TOPIC_OPTIONS_SINCE: u16 = 12;

/// A request that creates or alters a topic, with changes of options that are applied in the same step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithOptions<Request> {
    /// The request.
    pub topic: Request,
    /// The changes of the topic's options.
    pub options: TopicOptionChanges,
}

/// A request that changes no options.
impl<Request> From<Request> for WithOptions<Request> {
    fn from(topic: Request) -> Self {
        Self { topic, options: TopicOptionChanges::new() }
    }
}

/// Asks for the options that are set on a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicOptionsRequest {
    /// The topic's id.
    pub topic: TopicId,
    /// See [`TopicsRequest`](crate::TopicsRequest).
    pub min_metadata_index: u64,
}
