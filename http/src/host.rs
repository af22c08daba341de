//! What the node gives to its HTTP interface.

use std::{collections::BTreeMap, fmt::Debug, net::SocketAddr, pin::Pin};

use quorate::{Client, ClusterInfo, Condition, Error, LoginName, MoveInfo, NodeId, TopicInfo};

/// A boxed future.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// What the connection of a request has shown. The node puts it among the extensions of each request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Visitor {
    /// Where the connection comes from.
    pub from: SocketAddr,
    /// Whether it is encrypted.
    pub is_encrypted: bool,
    /// The user whose certificate the client has shown.
    pub certified: Option<LoginName>,
}

impl Visitor {
    /// Whether nobody on the way could see a login.
    #[must_use]
    pub fn may_log_in(&self) -> bool {
        self.is_encrypted || self.from.ip().to_canonical().is_loopback()
    }
}

/// Why a login is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginRefused {
    /// The name or the secret is wrong.
    #[error("{0}")]
    Wrong(String),
    /// After several wrong secrets, the next one counts in so many seconds.
    #[error("too many wrong secrets: the next one counts in {0} s")]
    TooManyTries(u64),
    /// The node cannot check logins yet.
    #[error("{0}")]
    NotReady(String),
}

/// The cluster at one moment, as an administrator sees it.
#[derive(Clone, Debug)]
pub struct Sight {
    /// Its nodes, and how many partitions are in trouble.
    pub info: ClusterInfo,
    /// All topics.
    pub topics: Vec<TopicInfo>,
    /// What the nodes report.
    pub conditions: Vec<Condition>,
    /// Replicas on their way.
    pub moves: Vec<MoveInfo>,
    /// What the nodes run on. Only nodes know it of each other, and only of those that are up.
    pub machines: BTreeMap<NodeId, Machine>,
}

/// What a node runs, and how much room it has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    /// The version of its program.
    pub version: String,
    /// Bytes free on the disk of its logs, if it has looked.
    pub disk_available_bytes: Option<u64>,
}

impl Sight {
    /// What a client sees, for hosts that are no nodes.
    ///
    /// # Errors
    /// Those of the client.
    pub async fn of(client: &Client) -> Result<Self, Error> {
        let info = client.cluster_info().await?;
        let (topics, conditions, tasks) = tokio::try_join!(client.topics(), client.conditions(), client.tasks())?;
        Ok(Self { info, topics, conditions, moves: tasks.moves, machines: BTreeMap::new() })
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

    /// A client that the nodes take for this user at this address, or for one without a login. It connects when it is used, and is
    /// refused once the login is revoked.
    fn client(&self, login: Option<&LoginName>, visitor: &Visitor) -> Client;

    /// Bytes that only nodes know, the same at all nodes, and others once the secret of the login has changed. `None` if there is no such
    /// login any more, or if it has no secret. Sessions of browsers are signed with it.
    fn session_key(&self, login: &LoginName) -> Option<[u8; 32]>;

    /// Bytes that are others for a later login of the same name.
    fn login_mark(&self, login: &LoginName) -> Option<[u8; 32]> {
        self.session_key(login)
    }

    /// Looks at the whole cluster, for what concerns nobody in particular, such as the rates of all topics. What is seen is shown only to
    /// who may see it. The error says why nothing is seen.
    fn look(&self) -> BoxFuture<'_, Result<Sight, String>>;

    /// Resolves once the node stops. Answers without an end are ended then, so that their readers go on at another node.
    fn stopping(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }
}
