//! A cluster of processes on loopback.

use std::{path::Path, sync::Arc, time::Duration};

use quorate::{Client, ClientBuilder, NodeState, ReplicaRole, TopicConfig, TopicInfo, TopicName};
use tempfile::TempDir;

use super::{Cli, Node, NodeKind, WayIn, eventually, free_ports, until};
use crate::proxy::Links;

const FORM_MAX: Duration = Duration::from_secs(30);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Nodes that form one cluster. Node `n` of the cluster is `nodes[n - 1]`.
#[derive(Debug)]
pub struct Cluster {
    /// The nodes.
    pub nodes: Vec<Node>,
    /// The network between simulated nodes.
    pub links: Arc<Links>,
    directory: TempDir,
}

/// A client of the nodes at these addresses, separated by commas. The text can also hold a login, as
/// [`Client::connect`] takes it.
///
/// # Panics
/// If none of them answers within the timeout.
pub async fn connect(servers: &str, timeout: Duration) -> Client {
    try_connect(servers, timeout).await.unwrap_or_else(|error| panic!("{error}"))
}

/// Like [`connect`].
///
/// # Errors
/// If none of them answers within the timeout.
pub async fn try_connect(servers: &str, timeout: Duration) -> Result<Client, String> {
    let builder: ClientBuilder = servers.parse().map_err(|error: quorate::Error| error.to_string())?;
    builder.timeout(timeout).connect().await.map_err(|error| error.to_string())
}

/// The client addresses of these nodes, separated by commas.
#[must_use]
pub fn servers(nodes: &[Node]) -> String {
    nodes.iter().map(Node::client_address).collect::<Vec<_>>().join(",")
}

/// Waits until each of these nodes knows all of them as up, and the leader of the metadata. Node `n` is `nodes[n - 1]`.
///
/// # Errors
/// If that takes too long.
pub async fn all_up(nodes: &[Node], within: Duration) -> Result<(), String> {
    for (number, node) in (1..).zip(nodes) {
        let probe = async || {
            let client = try_connect(&node.client_address(), PROBE_TIMEOUT).await?;
            let info = client.cluster_info().await.map_err(|error| error.to_string())?;
            let up = info.nodes.iter().filter(|node| node.state == NodeState::Up).count();
            // Nodes get their ids in the order of the peer addresses. The check of the id matters because the client
            // may ask another node.
            let complete = info.answered_by.0 == number && up == nodes.len() && info.metadata_leader.is_some();
            if complete { Ok(()) } else { Err(format!("asked node {number}: {info:?}")) }
        };
        eventually("the cluster is up", within, probe).await?;
    }
    Ok(())
}

/// Creates a topic. Every partition must have a leader.
///
/// # Errors
/// If that fails.
pub async fn create_topic(client: &Client, name: &TopicName, config: TopicConfig) -> Result<(), String> {
    let topic = client.create_topic(name, config).await.map_err(|error| error.to_string())?;
    match topic.partitions.iter().find(|partition| partition.leader.is_none()) {
        Some(partition) => Err(format!("a partition of {name} has no leader: {partition:?}")),
        None => Ok(()),
    }
}

impl Cluster {
    /// Starts nodes and waits until each of them knows all others and the leader of the metadata.
    ///
    /// # Panics
    /// If they do not form a cluster in time.
    pub async fn start(kind: NodeKind, size: u16) -> Self {
        Self::start_with(kind, size, &[]).await
    }

    /// [`Cluster::start`] with settings of all nodes: names of environment variables and values.
    ///
    /// # Panics
    /// If they do not form a cluster in time.
    pub async fn start_with(kind: NodeKind, size: u16, settings: &[(&str, &str)]) -> Self {
        Self::try_start(kind, size, settings).await.unwrap_or_else(|why| panic!("{why}"))
    }

    /// Like [`start_with`](Self::start_with).
    ///
    /// # Errors
    /// If they do not form a cluster in time.
    pub async fn try_start(kind: NodeKind, size: u16, settings: &[(&str, &str)]) -> Result<Self, String> {
        let directory = TempDir::new().map_err(|error| format!("no temporary directory: {error}"))?;
        let ports = free_ports(2 * size);
        let (client_ports, peer_ports) = ports.split_at(usize::from(size));
        let seeds: Vec<String> = peer_ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let links = Arc::new(Links::default());
        let node = |(number, ports): (u16, (&u16, &u16))| {
            let place = directory.path().join(number.to_string());
            let mut node = Node::on_links(
                kind,
                &place,
                (*ports.0, *ports.1),
                WayIn::Seeds(seeds.join(",")),
                number.into(),
                &links,
            );
            node.settings = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
            node
        };
        let nodes = (1..).zip(client_ports.iter().zip(peer_ports)).map(node).collect();
        let mut cluster = Self { nodes, links, directory };
        cluster.nodes.iter_mut().for_each(Node::start);
        cluster.try_wait_until_up().await?;
        Ok(cluster)
    }

    /// Waits until every node knows all nodes as up, and the leader of the metadata.
    ///
    /// # Panics
    /// If that takes too long.
    pub async fn wait_until_up(&self) {
        self.try_wait_until_up().await.unwrap_or_else(|why| panic!("{why}"));
    }

    /// Like [`wait_until_up`](Self::wait_until_up).
    ///
    /// # Errors
    /// If that takes too long.
    pub async fn try_wait_until_up(&self) -> Result<(), String> {
        all_up(&self.nodes, FORM_MAX).await
    }

    /// Starts another node without data and returns its index. Its id will be the index plus one, if it joins and no
    /// node joined before it.
    pub fn start_another(&mut self, way_in: WayIn) -> usize {
        let ports = free_ports(2);
        let like = &self.nodes[0];
        let place = self.directory.path().join((self.nodes.len() + 1).to_string());
        let mut node =
            Node::on_links(like.kind, &place, (ports[0], ports[1]), way_in, self.nodes.len() as u64 + 1, &self.links);
        node.settings.clone_from(&like.settings);
        node.start();
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    /// A directory for files of the test.
    #[must_use]
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The client addresses of all nodes.
    #[must_use]
    pub fn servers(&self) -> String {
        servers(&self.nodes)
    }

    /// A client of all nodes.
    pub async fn client(&self) -> Client {
        connect(&self.servers(), Duration::from_secs(15)).await
    }

    /// The command line, with the addresses of all nodes.
    #[must_use]
    pub fn cli(&self) -> Cli {
        Cli::new(&self.servers())
    }

    /// Creates a topic with three replicas per partition.
    ///
    /// # Panics
    /// If that fails or a partition has no leader.
    pub async fn create_topic(&self, client: &Client, name: &str, partitions: u32) -> TopicName {
        let name: TopicName = name.parse().unwrap_or_else(|error| panic!("{error}"));
        let config = TopicConfig { partitions, replication_factor: 3, ..TopicConfig::default() };
        create_topic(client, &name, config).await.unwrap_or_else(|why| panic!("{why}"));
        name
    }

    /// Waits until every replica of the topic runs and holds all committed records.
    ///
    /// # Panics
    /// If that takes too long.
    pub async fn wait_until_replicas_agree(&self, client: &Client, topic: &TopicName) {
        until("all replicas agree", FORM_MAX, async || replicas_agree(client, topic).await).await;
    }
}

/// Checks that every replica of the topic runs and holds all committed records.
///
/// # Errors
/// The first replica that does not, or why the cluster gave no response.
pub async fn replicas_agree(client: &Client, topic: &TopicName) -> Result<TopicInfo, String> {
    let info = client.topic(topic).await.map_err(|error| error.to_string())?;
    for partition in &info.partitions {
        let end = partition.replicas.iter().map(|replica| replica.log_end_offset).max();
        let behind = partition.replicas.iter().find(|replica| {
            !matches!(replica.role, ReplicaRole::Leader | ReplicaRole::Follower) || Some(replica.log_end_offset) != end
        });
        if let Some(replica) = behind {
            return Err(format!("{topic} partition {} ends at {end:?}, but {replica:?}", partition.index));
        }
    }
    Ok(info)
}
