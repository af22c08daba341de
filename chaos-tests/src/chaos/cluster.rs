//! The cluster of a run: nodes behind proxies, or each in its own network namespace.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    ops::RangeInclusive,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    time::Duration,
};

use quorate::{Client, PeersState, TopicConfig, TopicInfo, TopicName};
use quorate_faulty_vfs::SplitMix64;
use quorate_testing::{Credentials, require_login};

use super::options::{TOPICS, topic_names};
use crate::{
    harness::{Node, NodeKind, WayIn, all_up, create_topic, eventually, free_ports, replicas_agree, servers},
    history::PartitionKey,
    netns::{self, Router},
    proxy::{Dialers, Link, Links, Proxy, Rule},
};

pub(super) use crate::harness::try_connect as connect;

/// Timeout for a cluster to form. Even a busy machine needs far less.
const FORM_MAX: Duration = Duration::from_secs(60);
/// Replicas of each partition.
pub(super) const REPLICAS: usize = 3;

/// Node `n` is `nodes[n - 1]`. Its peers reach it only through a proxy or a router; clients may, too, see [`Network`].
#[derive(Debug)]
pub struct ChaosCluster {
    /// The nodes.
    pub nodes: Vec<Node>,
    /// The network between them.
    pub links: Arc<Links>,
    router: Option<Router>,
    /// The proxies of each node.
    proxies: BTreeMap<u64, Vec<Proxy>>,
    /// The endpoint of node `n` is at index `n - 1`.
    endpoints: Vec<Endpoint>,
    directory: PathBuf,
    shape: Shape,
    /// The login of the clients, if authentication is required.
    credentials: Option<Credentials>,
}

/// The properties that all nodes of a cluster share.
#[derive(Clone, Debug)]
pub struct Shape {
    /// The kind of process that runs a node.
    pub kind: NodeKind,
    /// The network between the nodes.
    pub network: Network,
    /// The size of segments, in bytes.
    pub segment_bytes: u64,
    /// Settings: names of environment variables and values.
    pub settings: Vec<(String, String)>,
}

/// The connection settings for Kafka clients.
#[derive(Clone, Debug, Default)]
pub(super) struct KafkaServers {
    /// The client addresses of the nodes, separated by commas.
    pub(super) addresses: String,
    /// The login of the clients, if authentication is required.
    pub(super) login: Option<Credentials>,
}

/// The ports of a node, and the route by which others reach it.
#[derive(Clone, Copy, Debug)]
struct Endpoint {
    client: u16,
    peer: u16,
    way: Way,
}

/// The connection between a node and all others.
#[derive(Clone, Copy, Debug)]
enum Way {
    /// Proxies at these ports: one for its peers, one for clients.
    Proxies(u16, u16),
    /// A network namespace behind the router.
    Namespace(netns::Namespace),
    /// Its own ports, on loopback or in memory.
    Direct,
}

impl Endpoint {
    /// The address at which its peers reach the node.
    fn peer_address(&self) -> String {
        match self.way {
            Way::Proxies(port, _) => format!("127.0.0.1:{port}"),
            Way::Direct => format!("127.0.0.1:{}", self.peer),
            Way::Namespace(endpoint) => format!("{}:{}", endpoint.address(), self.peer),
        }
    }
}

/// The name of the run's topic with this number.
pub(super) fn topic_name(topic: u32) -> Result<TopicName, String> {
    let name = topic_names().nth(topic as usize).unwrap_or_default();
    name.parse().map_err(|error| format!("{name}: {error}"))
}

/// Overrides the numbers of partitions in [`TOPICS`]. Only a simulated run sets it, which has its own process.
pub(super) static PARTITIONS_PER_TOPIC: OnceLock<u32> = OnceLock::new();
/// The longest round trip between two nodes without a fault. Only a simulated run sets it, too.
pub(super) static ROUND_TRIP: OnceLock<Duration> = OnceLock::new();

/// All partitions of the run, except those of the compacted topic.
pub(super) fn partitions() -> impl Iterator<Item = PartitionKey> {
    let indexes = |count| 0..PARTITIONS_PER_TOPIC.get().copied().unwrap_or(count);
    (0..)
        .zip(TOPICS)
        .flat_map(move |(topic, (_, count))| indexes(count).map(move |index| PartitionKey { topic, index }))
}

/// The network between nodes and their clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Network {
    /// No proxies, and so no network faults. The nodes do not depend on the CPU time of this process.
    Loopback,
    /// A proxy in front of every node for its peers. Clients reach the node directly.
    PeerProxies,
    /// Two proxies in front of every node: one for its peers, one for clients.
    Proxies,
    /// A network namespace for each node, and a router between them; see [`netns`](crate::netns).
    Namespaces,
    /// The network in memory of simulated nodes.
    Memory,
}

/// Returns both directions of the links between all of these nodes.
pub(super) fn links_between(nodes: RangeInclusive<u64>) -> impl Iterator<Item = Link> {
    let pairs = nodes.clone().flat_map(move |from| nodes.clone().map(move |to| Link { from, to }));
    pairs.filter(|link| link.from != link.to)
}

/// With namespaces, all nodes use the same ports, because each has its own address.
const CLIENT_PORT: u16 = 7001;
const PEER_PORT: u16 = 7002;
/// The maximum number of nodes of a run, with those that have left the cluster.
const NODES_MAX: u64 = 200;
/// Nodes with higher numbers, which few runs have, get links without latency.
const LATENCY_NODES_MAX: u64 = 12;

impl ChaosCluster {
    /// Starts nodes and waits until each of them knows all others and the leader of the metadata. Node `n` keeps its
    /// files in `node-n` below `directory`.
    ///
    /// # Errors
    /// If they do not form a cluster in time.
    pub async fn start(size: u16, shape: Shape, directory: &Path) -> Result<Self, String> {
        Self::start_as(size, shape, directory, None).await
    }

    /// As [`start`](Self::start). A restored cluster has the `login` of its source, but another CA.
    pub(super) async fn start_as(
        size: u16,
        shape: Shape,
        directory: &Path,
        login: Option<Credentials>,
    ) -> Result<Self, String> {
        shape.kind.program()?;
        let mut cluster = Self {
            nodes: Vec::new(),
            links: Arc::new(Links::default()),
            router: (shape.network == Network::Namespaces).then(Router::start).transpose()?,
            proxies: BTreeMap::new(),
            endpoints: Vec::new(),
            directory: directory.to_owned(),
            shape,
            credentials: None,
        };
        let endpoints = cluster.endpoints(size)?;
        // Nodes get their ids in the order of the seeds.
        let seeds = endpoints.iter().map(Endpoint::peer_address).collect::<Vec<_>>().join(",");
        for endpoint in endpoints {
            cluster.put(endpoint, WayIn::Seeds(seeds.clone())).await?;
        }
        cluster.nodes.iter_mut().for_each(Node::start);
        let Some(login) = login else { return all_up(&cluster.nodes, FORM_MAX).await.map(|()| cluster) };
        for address in cluster.nodes.iter().map(Node::client_address) {
            let log_in = async || {
                let stream = tokio::net::TcpStream::connect(&address).await.map_err(|error| error.to_string())?;
                let authority = quorate::shown_authority(stream).await.map_err(|error| error.to_string())?;
                let login = Credentials { authority, ..login.clone() };
                connect(&login.servers(&address), FORM_MAX).await.map(|_| login)
            };
            cluster.credentials = Some(eventually("the restored cluster accepts the login", FORM_MAX, log_in).await?.0);
        }
        Ok(cluster)
    }

    /// Adds a node with its proxies or its namespace, without starting it.
    async fn put(&mut self, endpoint: Endpoint, way_in: WayIn) -> Result<(), String> {
        let number = self.nodes.len() as u64 + 1;
        if number > NODES_MAX {
            return Err(format!("the limit of {NODES_MAX} nodes has been reached"));
        }
        let directory = self.directory.join(format!("node-{number}"));
        let mut node =
            Node::on_links(self.shape.kind, &directory, (endpoint.client, endpoint.peer), way_in, number, &self.links);
        node.peer_advertise = Some(endpoint.peer_address());
        node.settings.clone_from(&self.shape.settings);
        match (endpoint.way, &mut self.router) {
            (Way::Namespace(at), Some(router)) => {
                node.host = at.address();
                node.namespace = Some(at.namespace());
                router.put(number, at);
                router.follow(&self.links)?;
            }
            (Way::Direct, _) => {}
            (Way::Namespace(_), None) => return Err("there is no router".to_owned()),
            (Way::Proxies(for_peers, for_clients), _) => {
                self.listen(for_peers, Dialers::Nodes, number, endpoint.peer).await?;
                if self.shape.network == Network::Proxies {
                    node.advertise = Some(format!("127.0.0.1:{for_clients}"));
                    self.listen(for_clients, Dialers::Clients, number, endpoint.client).await?;
                }
            }
        }
        self.nodes.push(node);
        self.endpoints.push(endpoint);
        Ok(())
    }

    fn endpoints(&mut self, count: u16) -> Result<Vec<Endpoint>, String> {
        if let Some(router) = &mut self.router {
            let endpoint = |way| Endpoint { client: CLIENT_PORT, peer: PEER_PORT, way: Way::Namespace(way) };
            return (0..count).map(|_| router.add().map(endpoint)).collect();
        }
        let way = |ports: &[u16]| match self.shape.network {
            Network::Loopback | Network::Memory => Way::Direct,
            _ => Way::Proxies(ports[2], ports[3]),
        };
        let endpoint = |ports: &[u16; 4]| Endpoint { client: ports[0], peer: ports[1], way: way(ports) };
        Ok(free_ports(4 * count).as_chunks().0.iter().map(endpoint).collect())
    }

    /// Applies rules to links until [`heal`](Self::heal) is called with the same fault number.
    ///
    /// # Errors
    /// If this network cannot do that.
    pub(super) fn break_links(&mut self, fault: u64, rules: Vec<(Link, Rule)>) -> Result<(), String> {
        if self.router.is_some()
            && let Some((_, rule)) =
                rules.iter().find(|(_, rule)| !matches!(rule, Rule::Pass | Rule::Drop | Rule::Hold))
        {
            return Err(format!("the router does not support {rule:?}"));
        }
        self.links.install(fault, rules);
        self.follow().inspect_err(|_| {
            self.links.heal(fault);
            // The first error is returned already.
            let _ = self.follow();
        })
    }

    /// Blocks new connections in exactly these directions.
    pub(super) fn set_firewall(&self, blocked: &[Link]) -> Result<(), String> {
        if self.router.is_some() && !blocked.is_empty() {
            return Err("the router has no firewall".to_owned());
        }
        self.links.set_firewall(blocked);
        Ok(())
    }

    /// Gives each direction of each link a latency between half of `latency` and all of it, for the whole run. Only the
    /// ends with numbers from `first` count.
    pub(super) fn set_latency(&self, first: u64, latency: Duration, seed: u64) {
        if latency.is_zero() {
            return;
        }
        let mut random = SplitMix64::new(seed);
        let delay = |link| (link, Rule::Delay(latency * (50 + random.below(51) as u32) / 100));
        self.links.install(u64::MAX, links_between(first..=LATENCY_NODES_MAX).map(delay).collect());
    }

    /// Ends the rules of a fault.
    ///
    /// # Errors
    /// If the system refuses the change.
    pub(super) fn heal(&mut self, fault: u64) -> Result<(), String> {
        self.links.heal(fault);
        self.follow()
    }

    /// Resets the connections of links.
    ///
    /// # Errors
    /// If this network cannot do that.
    pub(super) fn reset(&self, links: &[Link]) -> Result<(), String> {
        if self.router.is_some() {
            return Err("the router cannot reset connections".to_owned());
        }
        self.links.reset(links);
        Ok(())
    }

    fn follow(&mut self) -> Result<(), String> {
        self.router.as_mut().map_or(Ok(()), |router| router.follow(&self.links))
    }

    async fn listen(&mut self, port: u16, dialers: Dialers, number: u64, target: u16) -> Result<(), String> {
        let target = (Ipv4Addr::LOCALHOST, target).into();
        let proxy = Proxy::start(port, dialers, number, target, Arc::clone(&self.links)).await;
        let proxy = proxy.map_err(|error| format!("cannot listen on port {port}: {error}"))?;
        self.proxies.entry(number).or_default().push(proxy);
        Ok(())
    }

    /// Starts one more node, which joins the cluster. Returns its number, which is also its id if no earlier join has
    /// failed.
    ///
    /// # Errors
    /// If it cannot be started.
    pub async fn start_another(&mut self, members: &[u64]) -> Result<u64, String> {
        let endpoint = self.endpoints(1)?.pop().ok_or("no free ports")?;
        self.put(endpoint, self.join_by(members)).await?;
        if let Some(node) = self.nodes.last_mut() {
            node.start();
        }
        Ok(self.nodes.len() as u64)
    }

    fn join_by(&self, members: &[u64]) -> WayIn {
        let addresses =
            members.iter().filter_map(|number| self.nodes.get(*number as usize - 1)?.peer_advertise.clone());
        WayIn::Join(addresses.collect::<Vec<_>>().join(","))
    }

    /// Starts a node with an empty data directory at the addresses of a lost node, with the same way into the cluster.
    /// Returns its number, which is its id as in [`start_another`](Self::start_another).
    ///
    /// # Errors
    /// If it cannot be started.
    pub async fn start_in_place_of(&mut self, gone: u64, members: &[u64]) -> Result<u64, String> {
        for proxy in self.proxies.remove(&gone).unwrap_or_default() {
            proxy.stop().await;
        }
        let at = gone as usize - 1;
        let endpoint = self.endpoints[at];
        let way_in = match &self.nodes[at].way_in {
            // The nodes through which it once joined may have left.
            WayIn::Join(_) => self.join_by(members),
            other => other.clone(),
        };
        self.put(endpoint, way_in).await?;
        if let Some(node) = self.nodes.last_mut() {
            node.start();
        }
        Ok(self.nodes.len() as u64)
    }

    /// Gives a node that has rejoined under the next ID that number. A node that never runs takes its old one.
    pub(super) fn renumber(&mut self, old: u64) -> u64 {
        let at = old as usize - 1;
        let new = self.nodes.len() as u64 + 1;
        let endpoint = self.endpoints[at];
        let directory = self.directory.join(format!("node-{new}"));
        let mut gone = Node::new(self.shape.kind, &directory, (endpoint.client, endpoint.peer), WayIn::Standby);
        gone.host = self.nodes[at].host;
        gone.advertise = self.nodes[at].advertise.clone();
        let rejoined = std::mem::replace(&mut self.nodes[at], gone);
        self.nodes.push(rejoined);
        self.endpoints.push(endpoint);
        new
    }

    /// Returns the numbers of the running nodes.
    pub(super) fn running(&self) -> BTreeSet<u64> {
        (1..).zip(&self.nodes).filter(|(_, node)| node.is_running()).map(|(number, _)| number).collect()
    }

    /// Requires authentication from now on.
    ///
    /// # Errors
    /// If a node does not do so in time.
    pub async fn require_login(&mut self) -> Result<(), String> {
        let credentials = require_login(&servers(&self.nodes)).await.map_err(|error| error.to_string())?;
        self.credentials = Some(credentials);
        Ok(())
    }

    /// Requires mutual TLS between the nodes.
    ///
    /// # Errors
    /// If that takes too long.
    pub async fn seal(&self) -> Result<(), String> {
        let client = connect(&self.servers(), FORM_MAX).await?;
        client.secure_peers().await.map_err(|error| error.to_string())?;
        let look = async || {
            let peers = client.peers().await.map_err(|error| error.to_string())?;
            if peers.state == PeersState::Sealed { Ok(()) } else { Err(peers.waits_for.join(", ")) }
        };
        eventually("all nodes require mutual TLS", FORM_MAX, look).await.map(|_| ())
    }

    /// The client addresses of all nodes, with a login if clients need one.
    #[must_use]
    pub fn servers(&self) -> String {
        self.with_login(&servers(&self.nodes))
    }

    /// Returns the connection string for these addresses.
    pub(super) fn with_login(&self, addresses: &str) -> String {
        self.credentials.as_ref().map_or_else(|| addresses.to_owned(), |login| login.servers(addresses))
    }

    /// The same as [`servers`](Self::servers) for Kafka clients.
    pub(super) fn kafka_servers(&self) -> KafkaServers {
        KafkaServers { addresses: servers(&self.nodes), login: self.credentials.clone() }
    }

    /// Creates a topic with three replicas per partition. Every partition must have a leader.
    ///
    /// # Errors
    /// If that fails.
    pub async fn create_topic(&self, client: &Client, name: &TopicName, partitions: u32) -> Result<(), String> {
        let config = TopicConfig {
            partitions,
            replication_factor: REPLICAS as u32,
            segment_bytes: self.shape.segment_bytes,
            ..TopicConfig::default()
        };
        create_topic(client, name, config).await
    }

    /// Describes the first error in the log of each node, apart from those about the archive, whose store has faults of
    /// its own. A fault may also restart a node that has just been removed, which must refuse to start.
    pub(super) fn logged_errors(&self) -> impl Iterator<Item = String> {
        const EXPECTED: [&str; 2] = ["ERROR quorate_node_broker::archive::", ", was removed from cluster "];
        (1..).zip(&self.nodes).filter_map(|(number, node)| {
            let log = node.log();
            let mut errors = log.lines().filter(|line| line.split_whitespace().nth(1) == Some("ERROR"));
            let line = errors.find(|line| !EXPECTED.iter().any(|expected| line.contains(expected)))?;
            Some(format!("node {number} has logged an error without a cause: {line}"))
        })
    }

    /// Waits until every replica of the topic runs and holds all committed records.
    ///
    /// # Errors
    /// If that takes too long.
    pub(super) async fn wait_until_replicas_agree(
        &self,
        client: &Client,
        topic: &TopicName,
        within: Duration,
    ) -> Result<(TopicInfo, Duration), String> {
        let agree = async || {
            let info = replicas_agree(client, topic).await?;
            match info.partitions.iter().find(|partition| partition.replicas.len() != REPLICAS) {
                Some(partition) => Err(format!("{topic} partition {} has {:?}", partition.index, partition.replicas)),
                None => Ok(info),
            }
        };
        eventually("all replicas agree", within, agree).await
    }
}
