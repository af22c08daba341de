//! The handle of a cluster.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{Address, CLIENT_PORT_DEFAULT, Name, TopicName};

use crate::{
    builder::{ClientBuilder, TIMEOUT_DEFAULT},
    connector::{Dialer, Way},
    consumer::ConsumerBuilder,
    error::Error,
    group::GroupConsumerBuilder,
    producer::{Append, ProducerBuilder, SpareProducers},
    routing::{Call, Router},
};

/// A client of one cluster. Cheap to clone; clones share connections.
#[derive(Clone, Debug)]
pub struct Client {
    router: Arc<Router>,
    timeout: Duration,
    spare_producers: Arc<SpareProducers>,
}

impl Client {
    /// Connects to a cluster through any of the addresses in `servers`, as in `"10.0.0.1:7101,10.0.0.2:7101"`.
    ///
    /// The text can also hold a login and the fingerprint of the certificate to accept, as in
    /// `"quorate://anna%2Fci:SECRET@10.0.0.1:7101,10.0.0.2:7101?ca=sha256:…"`. Instead of a fingerprint there can be the path of a PEM
    /// file, or `system`. A certificate to log in with stands there as well, as in
    /// `"quorate://10.0.0.1:7101?ca=sha256:…&certificate=FILE&key=FILE"`. Signs with a meaning of their own, such as `/` and `@`, are
    /// written as in any URL: `%2F`, `%40`.
    ///
    /// [`ClientBuilder`] can be parsed from the same text, and has further settings.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if `servers` is not such a text, [`Error::Unreachable`] if no node answers in time, and
    /// [`Error::Refused`] with [`ErrorCode::NotAuthenticated`](crate::ErrorCode::NotAuthenticated) if the login is refused.
    pub async fn connect(servers: &str) -> Result<Self, Error> {
        servers.parse::<ClientBuilder>()?.connect().await
    }

    /// Configures a client with other settings than the defaults.
    #[must_use]
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    /// A client for which somebody else makes the connections. It connects when it is used. Nodes have such clients for those who come
    /// by HTTP.
    #[doc(hidden)]
    #[must_use]
    pub fn dialed(servers: Vec<Address>, dialer: Arc<dyn Dialer>) -> Self {
        Self::new(servers, TIMEOUT_DEFAULT, Way { dialer: Some(dialer), ..Way::default() })
    }

    /// Appends with the same producers as another client from now on. Ids of producers belong to nobody.
    #[doc(hidden)]
    #[must_use]
    pub fn sharing_producers(self, with: &Self) -> Self {
        Self { spare_producers: with.spare_producers.clone(), ..self }
    }

    pub(crate) fn new(mut servers: Vec<Address>, timeout: Duration, way: Way) -> Self {
        if way.socket.is_some() {
            // Stands for the only node that there is.
            servers = vec![Address::loopback(CLIENT_PORT_DEFAULT)];
        }
        Self { router: Arc::new(Router::new(servers, way)), timeout, spare_producers: Arc::default() }
    }

    /// The timeout of every call, retries included.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Configures a producer for `topic`.
    pub fn producer(&self, topic: &TopicName) -> ProducerBuilder {
        ProducerBuilder::new(self.clone(), topic.clone())
    }

    /// Appends a few records to `topic` with one call. A [`producer`](Self::producer) is faster for a stream of records.
    ///
    /// # Errors
    /// Of the returned future: [`Error::InvalidArgument`] or [`Error::Refused`] before anything is sent, for records that
    /// are none, too many for a batch or of several partitions. [`Error::Refused`] with
    /// [`ErrorCode::EndOffsetMismatch`](crate::ErrorCode::EndOffsetMismatch) if the partition ends elsewhere, and with
    /// [`ErrorCode::KeyReused`](crate::ErrorCode::KeyReused) for a known key with other records. [`Error::TimedOut`] or
    /// [`Error::Unreachable`] if the cluster does not answer in time. Only
    /// [`has_no_side_effects`](Error::has_no_side_effects) tells that nothing was appended.
    pub fn append(&self, topic: &TopicName) -> Append {
        Append::new(self.clone(), topic.clone())
    }

    /// Configures a consumer of `topic`.
    pub fn consumer(&self, topic: &TopicName) -> ConsumerBuilder {
        ConsumerBuilder::new(self.clone(), topic.clone())
    }

    /// Configures a member of a consumer group that shares the partitions of these topics.
    pub fn group_consumer(&self, group: &Name, topics: impl IntoIterator<Item = TopicName>) -> GroupConsumerBuilder {
        GroupConsumerBuilder::new(self.clone(), group.clone(), topics.into_iter().collect())
    }

    pub(crate) fn spare_producers(&self) -> &SpareProducers {
        &self.spare_producers
    }

    pub(crate) fn router(&self) -> &Arc<Router> {
        &self.router
    }

    pub(crate) fn call(&self, action: impl Into<String>) -> Call {
        Call::new(action, self.timeout)
    }
}
