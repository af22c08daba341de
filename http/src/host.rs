//! The interface between the HTTP layer and the node that hosts it.

use std::{collections::BTreeMap, fmt::Debug, net::SocketAddr, pin::Pin, sync::Arc, time::Duration};

use quorate::{Client, ClusterInfo, Condition, Error, LoginName, MoveInfo, NodeId, TopicInfo};

/// A boxed future.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The properties of a request's connection. The node adds them to the extensions of each request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visitor {
    /// The client's address.
    pub from: SocketAddr,
    /// True if the connection uses TLS.
    pub is_encrypted: bool,
    /// The user identified by the client certificate.
    pub certified: Option<LoginName>,
}

impl Visitor {
    /// Returns true if credentials cannot be intercepted: the connection is encrypted or local.
    #[must_use]
    pub fn may_log_in(&self) -> bool {
        self.is_encrypted || self.from.ip().to_canonical().is_loopback()
    }
}

/// The reason why a login failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginRefused {
    /// The name or the secret is wrong.
    #[error("{0}")]
    Wrong(String),
    /// Logins are throttled for this many seconds after repeated failures.
    #[error("too many failed logins; retry in {0} s")]
    TooManyTries(u64),
    /// The node cannot check logins yet.
    #[error("{0}")]
    NotReady(String),
}

/// A snapshot of the cluster as an administrator sees it.
#[derive(Clone, Debug)]
pub struct Sight {
    /// The nodes, and the counts of unhealthy partitions.
    pub info: ClusterInfo,
    /// All topics.
    pub topics: Arc<Vec<TopicInfo>>,
    /// The conditions that nodes report.
    pub conditions: Vec<Condition>,
    /// The reassignments in progress.
    pub moves: Vec<MoveInfo>,
    /// The version and disk space of each running node. Available only if the host is a node.
    pub machines: BTreeMap<NodeId, Machine>,
}

/// The version and free disk space of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    /// The version of the node's binary.
    pub version: String,
    /// The free bytes on the log disk, if already measured.
    pub disk_available_bytes: Option<u64>,
}

impl Sight {
    /// Takes a snapshot through a client, for hosts that are not nodes.
    ///
    /// # Errors
    /// Returns the client's error if a request fails.
    pub async fn of(client: &Client) -> Result<Self, Error> {
        let info = client.cluster_info().await?;
        let (topics, conditions, tasks) = tokio::try_join!(client.topics(), client.conditions(), client.tasks())?;
        Ok(Self { info, topics: topics.into(), conditions, moves: tasks.moves, machines: BTreeMap::new() })
    }
}

/// The node that serves the interface.
pub trait Host: Debug + Send + Sync + 'static {
    /// Checks a name, such as `anna` or `anna/ci`, and its secret.
    fn log_in<'a>(
        &'a self,
        visitor: &'a Visitor,
        name: &'a str,
        secret: &'a str,
    ) -> BoxFuture<'a, Result<LoginName, LoginRefused>>;

    /// Returns a client that acts as this user (or unauthenticated) from this address. It connects lazily and is
    /// rejected once the login is revoked.
    fn client(&self, login: Option<&LoginName>, visitor: &Visitor) -> Client;

    /// Returns the key that signs browser sessions. It is known only to nodes, is the same on all of them, and changes
    /// with the login's secret. Returns `None` if the login no longer exists or has no secret.
    fn session_key(&self, login: &LoginName) -> Option<[u8; 32]>;

    /// Returns a value that distinguishes this login from a later one with the same name.
    fn login_mark(&self, login: &LoginName) -> Option<[u8; 32]> {
        self.session_key(login)
    }

    /// Takes a snapshot of the whole cluster, for shared data such as topic rates. Callers show it only to users with
    /// permission. The error explains why no snapshot is available.
    fn look(&self) -> BoxFuture<'_, Result<Sight, String>>;

    /// Like [`look`](Self::look), but may omit the partitions that have not changed since the last call. Only the
    /// [`Watch`](crate::Watch) calls it.
    fn look_at_changes(&self) -> BoxFuture<'_, Result<Sight, String>> {
        self.look()
    }

    /// Waits for a limited time until [`look`](Self::look) reflects the metadata up to this index.
    fn wait_for_metadata(&self, _index: u64) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Extends the timeout of a request to other nodes by the delays that the node has measured.
    fn extended(&self, timeout: Duration) -> Duration {
        timeout
    }

    /// Returns true if every node of the cluster can report arrival times.
    fn has_arrival_times(&self) -> bool {
        true
    }

    /// Resolves when the node shuts down. Streaming responses then end, so that subscribers resume on another node.
    fn stopping(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }
}
