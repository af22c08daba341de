//! The public handle of a test cluster.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use futures::future::try_join_all;
use quorate::{Client, Grant, LoginName, Name, NodeState};
use quorate_faulty_vfs::{PowerCut, SplitMix64};

use crate::{
    Credentials, TestingError, free_ports,
    member::{Member, Ports},
    network::{Link, Links, Rule},
    secure::{connect, require_login, until_known},
};

/// The timeout for the cluster to form and for a node to restart.
const READY_WITHIN: Duration = Duration::from_secs(60);
/// The interval between node checks.
const LOOK_INTERVAL: Duration = Duration::from_millis(10);
/// The timeout for a node's status response.
const LOOK_MAX: Duration = Duration::from_secs(2);
const NODES_MAX: u16 = 64;
/// The number under which network partitions are installed on the links.
const PARTITIONS: u64 = 0;
/// The default timeout of calls from [`Cluster::client`].
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// A builder for a [`Cluster`].
#[derive(Clone, Copy, Debug)]
#[must_use = "a builder does nothing until `start` is called"]
pub struct ClusterBuilder {
    pub(crate) nodes: u16,
    timeout: Duration,
    is_secure: bool,
}

impl ClusterBuilder {
    /// Requires clients to authenticate. See [`Cluster::secure`].
    pub fn secure(mut self) -> Self {
        self.is_secure = true;
        self
    }

    /// Sets the timeout of each operation of a [client](Cluster::client). Default: 10 s.
    pub fn client_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    pub(crate) fn check(self) -> Result<(), TestingError> {
        if (1..=NODES_MAX).contains(&self.nodes) { Ok(()) } else { Err(TestingError::Size(self.nodes)) }
    }

    /// Starts the nodes and returns once the cluster accepts requests.
    ///
    /// # Errors
    /// See [`TestingError`].
    pub async fn start(self) -> Result<Cluster, TestingError> {
        self.check()?;
        let ports = free_ports(3 * self.nodes)?;
        let (client_ports, rest) = ports.split_at(usize::from(self.nodes));
        let (http_ports, peer_ports) = rest.split_at(usize::from(self.nodes));
        let links = Arc::new(Links::default());
        let ports = client_ports.iter().zip(http_ports).map(|(client, http)| Ports { client: *client, http: *http });
        let nodes = (1..).zip(ports).map(|(number, ports)| Member::new(number, ports, peer_ports, links.clone()));
        let nodes = nodes.collect::<Result<_, _>>()?;
        let mut cluster = Cluster { nodes, links, timeout: self.timeout, administrator: None };
        // A cluster forms once all of its seeds are there.
        cluster.start_all().await?;
        cluster.wait_until_up().await?;
        if self.is_secure {
            cluster.administrator = Some(require_login(&cluster.addresses()).await?);
        }
        Ok(cluster)
    }
}

/// A cluster of real nodes that runs inside this process.
#[derive(Debug)]
pub struct Cluster {
    pub(crate) nodes: Vec<Member>,
    pub(crate) links: Arc<Links>,
    timeout: Duration,
    /// Set if the cluster requires authentication.
    administrator: Option<Credentials>,
}

impl Cluster {
    /// Starts a cluster of 1 to 64 nodes, numbered from 1, and returns once it accepts requests.
    ///
    /// # Errors
    /// See [`TestingError`].
    pub async fn start(nodes: u16) -> Result<Self, TestingError> {
        Self::builder(nodes).start().await
    }

    /// Starts a cluster that requires authentication. [`client`](Self::client) and [`servers`](Self::servers) use TLS
    /// and an administrator's credentials; [`add_user`](Self::add_user) creates more users.
    ///
    /// # Errors
    /// See [`TestingError`].
    pub async fn secure(nodes: u16) -> Result<Self, TestingError> {
        Self::builder(nodes).secure().start().await
    }

    /// Returns a builder for a cluster with custom settings.
    pub fn builder(nodes: u16) -> ClusterBuilder {
        ClusterBuilder { nodes, timeout: TIMEOUT_DEFAULT, is_secure: false }
    }

    /// Returns a connection string for [`Client::connect`] with the client addresses of all nodes. If the cluster
    /// requires authentication, it includes an administrator's credentials.
    #[must_use]
    pub fn servers(&self) -> String {
        self.with_login(&self.addresses())
    }

    /// Returns a node's HTTP address, such as `127.0.0.1:12003`. It has no scheme, because the port accepts both
    /// `http://` and `https://`.
    ///
    /// # Errors
    /// [`TestingError::NoSuchNode`].
    pub fn http_address(&self, node: u16) -> Result<SocketAddr, TestingError> {
        let missing = TestingError::NoSuchNode { node, size: self.nodes.len() };
        let found = self.nodes.iter().find(|one| one.number == node).ok_or(missing)?;
        Ok((Ipv4Addr::LOCALHOST, found.http_port).into())
    }

    /// Creates a client for the cluster.
    ///
    /// # Errors
    /// [`TestingError::Client`] if no node responds in time.
    pub async fn client(&self) -> Result<Client, TestingError> {
        Ok(connect(&self.servers(), self.timeout).await?)
    }

    /// Creates a user with these permissions, such as `read orders`. Waits until the running nodes accept the user, and
    /// returns a connection string for [`Client::connect`] that logs in as that user.
    ///
    /// # Errors
    /// [`TestingError::Client`] if the user already exists, or no node responds in time.
    pub async fn add_user(&self, user: &Name, rights: &[Grant]) -> Result<String, TestingError> {
        let administrator = self.client().await?;
        let authority = administrator.certificate_authority().await?.fingerprint;
        let secret = administrator.create_user(user, rights, None).await?;
        let credentials = Credentials { login: LoginName::of_password(user.clone()), secret, authority };
        // A node that is cut off may never learn of the user.
        for node in self.nodes.iter().filter(|node| node.is_running() && !self.links.is_installed(PARTITIONS)) {
            until_known(&credentials.servers(&node.client_address().to_string())).await?;
        }
        Ok(credentials.servers(&self.addresses()))
    }

    fn addresses(&self) -> String {
        self.nodes.iter().map(|node| node.client_address().to_string()).collect::<Vec<_>>().join(",")
    }

    /// Returns the connection string for these addresses.
    fn with_login(&self, addresses: &str) -> String {
        self.administrator.as_ref().map_or_else(|| addresses.to_owned(), |login| login.servers(addresses))
    }

    /// Kills a node, simulating a power failure: unsynced data is lost. Returns immediately.
    ///
    /// # Errors
    /// [`TestingError::NoSuchNode`]; [`TestingError::State`] if the node is not running.
    pub fn kill(&mut self, node: u16) -> Result<(), TestingError> {
        self.node(node)?.kill(PowerCut::LoseAll)
    }

    /// Simulates a simultaneous power failure on all running nodes. `seed` determines how much unsynced data survives
    /// on each disk: none, all, or a mix that real disks can produce, with torn and reordered writes.
    ///
    /// # Errors
    /// [`TestingError::State`] if no node is running.
    pub fn power_cut(&mut self, seed: u64) -> Result<(), TestingError> {
        let mut running = self.nodes.iter_mut().filter(|node| node.is_running()).peekable();
        if running.peek().is_none() {
            return Err(TestingError::State { node: 1, why: "is not running, and neither is any other node" });
        }
        let of_node = |number: u16| PowerCut::Any(SplitMix64::stream(seed, u64::from(number)).next_number());
        running.try_for_each(|node| node.kill(of_node(node.number)))
    }

    /// Starts all stopped nodes at the same time; returns once all nodes see each other.
    ///
    /// # Errors
    /// [`TestingError::Start`] or [`TestingError::TimedOut`].
    pub async fn restart_all(&mut self) -> Result<(), TestingError> {
        self.start_all().await?;
        if self.links.is_installed(PARTITIONS) { Ok(()) } else { self.wait_until_up().await }
    }

    async fn start_all(&mut self) -> Result<(), TestingError> {
        let starts = self.nodes.iter_mut().filter(|node| !node.is_running()).map(Member::start);
        let late = |_| timed_out("all nodes have started", READY_WITHIN, "some nodes are still starting");
        tokio::time::timeout(READY_WITHIN, try_join_all(starts)).await.map_err(late)??;
        Ok(())
    }

    /// Shuts a node down gracefully: it transfers its leaderships first.
    ///
    /// # Errors
    /// Same as [`kill`](Self::kill).
    pub async fn stop(&mut self, node: u16) -> Result<(), TestingError> {
        self.node(node)?.stop().await
    }

    /// Restarts a killed or stopped node. If a majority of the nodes is running and there is no network partition,
    /// waits until the other nodes see it.
    ///
    /// # Errors
    /// [`TestingError::NoSuchNode`]; [`TestingError::State`] if the node is running; [`TestingError::Start`] or
    /// [`TestingError::TimedOut`].
    pub async fn restart(&mut self, node: u16) -> Result<(), TestingError> {
        let restarted = self.node(node)?;
        if restarted.is_running() {
            return Err(TestingError::State { node, why: "is running" });
        }
        restarted.start().await?;
        self.wait_until_up_if_possible().await
    }

    pub(crate) async fn wait_until_up_if_possible(&self) -> Result<(), TestingError> {
        let running = self.nodes.iter().filter(|node| node.is_running()).count();
        // Without a majority no node knows which nodes are up, and a node that is cut off is not up.
        if running > self.nodes.len() / 2 && !self.links.is_installed(PARTITIONS) {
            self.wait_until_up().await
        } else {
            Ok(())
        }
    }

    /// Creates a network partition between two nodes: traffic between them stalls, and they cannot open new connections
    /// to each other. Clients can still reach both.
    ///
    /// # Errors
    /// [`TestingError::NoSuchNode`].
    pub fn partition(&mut self, one: u16, other: u16) -> Result<(), TestingError> {
        self.node(one)?;
        self.node(other)?;
        if one == other {
            return Err(TestingError::State { node: one, why: "cannot be partitioned from itself" });
        }
        let link = Link { from: one.into(), to: other.into() };
        self.links.install(PARTITIONS, vec![(link, Rule::Hold), (link.reversed(), Rule::Hold)]);
        Ok(())
    }

    /// Partitions a node from all other nodes.
    ///
    /// # Errors
    /// [`TestingError::NoSuchNode`].
    pub fn isolate(&mut self, node: u16) -> Result<(), TestingError> {
        self.node(node)?;
        let others: Vec<u16> = self.nodes.iter().map(|node| node.number).filter(|other| *other != node).collect();
        others.into_iter().try_for_each(|other| self.partition(node, other))
    }

    /// Restores the links between all nodes.
    pub fn heal(&mut self) {
        self.links.heal(PARTITIONS);
    }

    /// Sets the clock of a running or stopped node. The clock keeps running from this time. The cluster and its clients
    /// must tolerate one wrong clock, so cluster time advances only once the clocks of a majority of the nodes are set.
    ///
    /// # Errors
    /// [`TestingError::NoSuchNode`].
    pub fn set_clock(&mut self, node: u16, time: SystemTime) -> Result<(), TestingError> {
        self.node(node)?.node.clock.set(time);
        Ok(())
    }

    /// Waits until all running nodes see each other.
    ///
    /// # Errors
    /// [`TestingError::TimedOut`].
    pub async fn wait_until_up(&self) -> Result<(), TestingError> {
        let running = self.nodes.iter().filter(|node| node.is_running());
        let servers: Vec<_> = running.map(|node| self.with_login(&node.client_address().to_string())).collect();
        let count = servers.len();
        let began = Instant::now();
        let mut last = "nothing".to_owned();
        while began.elapsed() < READY_WITHIN {
            match look(&servers).await {
                Ok(up) if up >= count => return Ok(()),
                Ok(up) => last = format!("{up} of {count} nodes are up"),
                Err(error) => last = error.to_string(),
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
        Err(timed_out("all running nodes are up", READY_WITHIN, &last))
    }

    fn node(&mut self, node: u16) -> Result<&mut Member, TestingError> {
        let size = self.nodes.len();
        let missing = TestingError::NoSuchNode { node, size };
        let index = usize::from(node).checked_sub(1);
        index.and_then(|index| self.nodes.get_mut(index)).ok_or(missing)
    }
}

/// Returns the number of nodes that are up, according to the node that sees the fewest.
async fn look(servers: &[String]) -> Result<usize, quorate::Error> {
    let mut fewest = usize::MAX;
    for server in servers {
        let info = connect(server, LOOK_MAX).await?.cluster_info().await?;
        let up = info.nodes.iter().filter(|node| node.state == NodeState::Up).count();
        fewest = fewest.min(if info.metadata_leader.is_some() { up } else { 0 });
    }
    Ok(fewest)
}

fn timed_out(what: &str, waited: Duration, last: &str) -> TestingError {
    TestingError::TimedOut { what: what.to_owned(), waited, last: last.to_owned() }
}
