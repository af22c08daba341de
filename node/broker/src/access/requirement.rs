//! The permissions that a request can require.

use quorate_cluster_config::{ClusterRight, Name, TopicId, TopicName};
use quorate_metadata::{GroupAccess, TopicAccess};

/// One thing that a call needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requirement<'a> {
    /// A client that the cluster knows, or that may do anything at all. The answer holds only what the client may see.
    Known,
    /// A right on the cluster.
    Cluster(ClusterRight),
    /// A right on a topic, by its id. One that the client does not see does not exist for it.
    Topic {
        id: TopicId,
        /// The name that the client gives to it, if it does.
        named: Option<&'a TopicName>,
        access: TopicAccess,
    },
    /// A right on the topic of this name, whether there is one or not.
    TopicNamed(&'a TopicName, TopicAccess),
    /// A right on the consumer group of this name, whether there is one or not.
    Group(&'a Name, GroupAccess),
}
