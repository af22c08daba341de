//! The permissions that a request can require.

use quorate_cluster_config::{ClusterRight, Name, TopicId, TopicName, TransactionalId};
use quorate_metadata::{GroupAccess, TopicAccess};

/// One authorization requirement of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requirement<'a> {
    /// A valid user, or an unauthenticated client with at least one permission. The response is filtered to the
    /// resources that the client may see.
    Known,
    /// A permission on the cluster.
    Cluster(ClusterRight),
    /// A permission on a topic, by id. A topic that is hidden from the client is reported as nonexistent.
    Topic {
        /// The id of the topic.
        id: TopicId,
        /// The topic name in the request, if any.
        named: Option<&'a TopicName>,
        /// The required access.
        access: TopicAccess,
    },
    /// A permission on the topic with this name, whether or not it exists.
    TopicNamed(&'a TopicName, TopicAccess),
    /// A permission on the consumer group with this name, whether or not it exists.
    Group(&'a Name, GroupAccess),
    /// The permission to write transactions under this id.
    Transaction(&'a TransactionalId),
}
