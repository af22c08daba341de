//! Path parameters of the admin API.

use quorate::{Name, NodeId, PartitionIndex, TopicName};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::{problem::Problem, query};

/// A topic.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct OfTopic {
    /// The topic name, such as `orders`, or `shop:orders` for a topic in a stream.
    #[param(pattern = "^[A-Za-z0-9_-]{1,100}(:[A-Za-z0-9_-]{1,100})?$", example = "orders")]
    topic: String,
}

impl OfTopic {
    pub(super) fn name(&self) -> Result<TopicName, Problem> {
        query::topic(&self.topic)
    }
}

/// A partition of a topic.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct OfPartition {
    /// The topic name, such as `orders`, or `shop:orders` for a topic in a stream.
    #[param(pattern = "^[A-Za-z0-9_-]{1,100}(:[A-Za-z0-9_-]{1,100})?$", example = "orders")]
    topic: String,
    /// The partition number, starting at 0.
    #[param(example = 0)]
    pub(super) partition: PartitionIndex,
}

impl OfPartition {
    pub(super) fn name(&self) -> Result<TopicName, Problem> {
        query::topic(&self.topic)
    }
}

/// A consumer group.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct OfGroup {
    /// The consumer group, percent-encoded. The groups `.` and `..` are written `~.` and `~..`.
    #[param(min_length = 1, max_length = 1024, example = "billing")]
    group: String,
}

impl OfGroup {
    pub(super) fn name(&self) -> Result<Name, Problem> {
        query::group(&self.group)
    }
}

/// A node.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct OfNode {
    /// The node ID.
    #[param(example = 2, minimum = 1)]
    node: u64,
}

impl OfNode {
    pub(super) fn id(&self) -> NodeId {
        NodeId(self.node)
    }
}
