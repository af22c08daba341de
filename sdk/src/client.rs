//! The client handle, from which producers and consumers are created.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{Address, CLIENT_PORT_DEFAULT, Name, TopicName};

use crate::{
    builder::{ClientBuilder, TIMEOUT_DEFAULT},
    connector::{Connector, Dialer},
    consumer::ConsumerBuilder,
    error::Error,
    group::GroupConsumerBuilder,
    producer::{Append, LingerDeadlines, ProducerBuilder, SpareProducers},
    routing::{Call, Router},
    table::TableBuilder,
    transaction::TransactionalProducerBuilder,
};

/// A client for one cluster. Cloning is cheap, and clones share connections.
#[derive(Clone, Debug)]
pub struct Client {
    router: Arc<Router>,
    timeout: Duration,
    spare_producers: Arc<SpareProducers>,
    pub(crate) linger_deadlines: Arc<LingerDeadlines>,
}

impl Client {
    /// Connects to a cluster through any of the addresses in `servers`, as in `"10.0.0.1:7101,10.0.0.2:7101"`.
    ///
    /// The connection string can also contain credentials and the fingerprint of the certificate to trust, as in
    /// `"quorate://anna%2Fci:SECRET@10.0.0.1:7101,10.0.0.2:7101?ca=sha256:…"`. Instead of a fingerprint, `ca` can be
    /// the path of a PEM file, or `system`. To authenticate with a client certificate, use
    /// `"quorate://10.0.0.1:7101?ca=sha256:…&certificate=FILE&key=FILE"`. Reserved characters such as `/` and `@` must
    /// be percent-encoded, as in any URL: `%2F`, `%40`.
    ///
    /// [`ClientBuilder`] can be parsed from the same string and offers more settings.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if `servers` is not a valid connection string, [`Error::Unreachable`] if no node
    /// responds in time, and [`Error::Refused`] with
    /// [`ErrorCode::NotAuthenticated`](crate::ErrorCode::NotAuthenticated) if authentication fails.
    pub async fn connect(servers: &str) -> Result<Self, Error> {
        servers.parse::<ClientBuilder>()?.connect().await
    }

    /// Returns a builder for a client with custom settings.
    #[must_use]
    pub fn builder() -> ClientBuilder {
        ClientBuilder::default()
    }

    /// Creates a client whose connections are opened by a custom dialer. It connects on first use. Nodes use such
    /// clients to serve HTTP requests.
    #[doc(hidden)]
    #[must_use]
    pub fn dialed(servers: Vec<Address>, dialer: Arc<dyn Dialer>) -> Self {
        Self::new(servers, TIMEOUT_DEFAULT, Connector { dialer: Some(dialer), ..Connector::default() })
    }

    /// Shares the pool of producer ids for appends with another client. Producer ids are not tied to a user.
    #[doc(hidden)]
    #[must_use]
    pub fn sharing_producers(self, with: &Self) -> Self {
        Self { spare_producers: with.spare_producers.clone(), ..self }
    }

    /// Returns the newest metadata index that this client has seen. It includes the client's own changes.
    #[doc(hidden)]
    #[must_use]
    pub fn metadata_index(&self) -> u64 {
        self.router.topology().metadata_index()
    }

    pub(crate) fn new(mut servers: Vec<Address>, timeout: Duration, connector: Connector) -> Self {
        if connector.socket.is_some() {
            // A placeholder address for the only reachable node.
            servers = vec![Address::loopback(CLIENT_PORT_DEFAULT)];
        }
        Self {
            router: Arc::new(Router::new(servers, connector)),
            timeout,
            spare_producers: Arc::default(),
            linger_deadlines: Arc::default(),
        }
    }

    /// Returns the timeout of each operation, including retries.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Returns a builder for a producer that writes to `topic`.
    pub fn producer(&self, topic: &TopicName) -> ProducerBuilder {
        ProducerBuilder::new(self.clone(), topic.clone())
    }

    /// Returns a builder for a producer of transactions. The transactional id is any text of 1 to 249 bytes.
    pub fn transactional(&self, id: &str) -> TransactionalProducerBuilder {
        TransactionalProducerBuilder::new(self.clone(), id.to_owned())
    }

    /// Appends a few records to `topic` in a single operation. For a stream of records, a [`producer`](Self::producer)
    /// is faster.
    ///
    /// # Errors
    /// The returned future fails with [`Error::InvalidArgument`] or [`Error::Refused`] before anything is sent if there
    /// are no records, they do not fit into one batch, or they belong to different partitions. It fails with
    /// [`Error::Refused`] and [`ErrorCode::EndOffsetMismatch`](crate::ErrorCode::EndOffsetMismatch) if the end offset
    /// is not the expected one, or [`ErrorCode::KeyReused`](crate::ErrorCode::KeyReused) if the idempotency key was
    /// already used with different records. It fails with [`Error::TimedOut`] or [`Error::Unreachable`] if the cluster
    /// does not respond in time. Only [`has_no_side_effects`](Error::has_no_side_effects) guarantees that nothing was
    /// appended.
    pub fn append(&self, topic: &TopicName) -> Append {
        Append::new(self.clone(), topic.clone())
    }

    /// Returns a builder for a consumer that reads `topic`.
    pub fn consumer(&self, topic: &TopicName) -> ConsumerBuilder {
        ConsumerBuilder::new(self.clone(), topic.clone())
    }

    /// Returns a builder for a consumer group member that subscribes to these topics.
    pub fn group_consumer(&self, group: &Name, topics: impl IntoIterator<Item = TopicName>) -> GroupConsumerBuilder {
        GroupConsumerBuilder::new(self.clone(), group.clone(), topics.into_iter().collect())
    }

    /// Returns a builder for a [`Table`](crate::Table) of the latest record of each key in `topic`. Awaiting the
    /// builder loads the table.
    ///
    /// # Errors
    /// The returned future fails with the errors of [`ConsumerBuilder::build`] and [`Table::sync`](crate::Table::sync).
    pub fn table(&self, topic: &TopicName) -> TableBuilder {
        TableBuilder::new(self.consumer(topic), topic.clone())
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
