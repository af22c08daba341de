//! The settings of one node process.

mod archive;
mod bootstrap;
mod compaction;
mod error;
mod extended;
mod http;
mod kafka;
mod limits;
mod listeners;
mod log;
mod raft;
mod retention;
#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
mod tls;

use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::bounds::{check, check_count};
use crate::limits::{HTTP_IDLE_TIMEOUT_BOUNDS, HTTP_IDLE_TIMEOUT_DEFAULT, NODES_MAX, WORKER_THREADS_BOUNDS};
use crate::text::{
    addresses, duration, host_names, listener, listeners as listeners_text, optional_name, size, web_origins,
};
use crate::{Address, Name, OutOfBounds};

pub use archive::ArchiveConfig;
pub use compaction::CompactionConfig;
pub use error::NodeConfigError;
pub use extended::{ExtendedConfig, HealingConfig};
pub use http::HttpConfig;
pub use kafka::KafkaConfig;
pub use limits::LimitsConfig;
pub use listeners::{ListenerConfig, ListenersError};
pub use log::LogConfig;
pub use raft::RaftConfig;
pub use retention::RetentionConfig;
pub use tls::TlsConfig;

/// The default port on which a node listens for clients.
pub const CLIENT_PORT_DEFAULT: NonZeroU16 = port(7101);

/// The default port on which a node listens for other nodes.
pub const PEER_PORT_DEFAULT: NonZeroU16 = port(7201);

/// The default port on which a node serves HTTP.
pub const HTTP_PORT_DEFAULT: NonZeroU16 = port(7301);

/// The settings of one node process. [`NodeConfig::load`] reads them from flags, environment, TOML and defaults.
///
/// Invariants, checked by [`validate`](Self::validate): every setting is within its bounds; no two listeners collide;
/// other processes can connect to the advertised addresses and to every seed; the Raft timeouts are consistent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// The directory for all data of the node. Required; a relative path is resolved against the working directory.
    pub data_dir: PathBuf,
    /// The address on which the node listens for clients. Default `127.0.0.1:7101`.
    #[serde(default = "listen_default")]
    pub listen: Address,
    /// The address at which clients reach the node. Default `listen`; required if that is `0.0.0.0` or `[::]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advertise: Option<Address>,
    /// The address on which the node listens for other nodes. Default `127.0.0.1:7201`.
    #[serde(default = "peer_listen_default")]
    pub peer_listen: Address,
    /// The address at which other nodes reach the node. Default `peer_listen`; required if that is `0.0.0.0` or `[::]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer_advertise: Option<Address>,
    /// The address on which the node serves HTTP: the web console, the API for records and administration,
    /// `GET /metrics` (Prometheus), `/livez` and `/readyz`. Default `127.0.0.1:7301`; `off` disables HTTP.
    #[serde(default = "http_listen_default", with = "listener")]
    pub http_listen: Option<Address>,
    /// The time that an HTTP connection may wait for its next request. Set it higher than the idle timeout of a proxy
    /// or load balancer, which could otherwise send a request while the node closes the connection. Default 75 s,
    /// bounds 1 s to 2 h.
    #[serde(default = "http_idle_timeout_default", with = "duration")]
    pub http_idle_timeout: Duration,
    /// The peer addresses of the nodes that form the cluster. Use the same list on each of them. A node that is not in
    /// the list joins their cluster. At most 64, without duplicates. Default: only the node itself, which then forms a
    /// single-node cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "addresses::deserialize")]
    pub seeds: Vec<Address>,
    /// Peer addresses of nodes of an existing cluster, which the node joins if it has no data yet. A node that has data
    /// uses them to find nodes that have moved. At most 64, without duplicates; cannot be combined with `seeds`.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "addresses::deserialize")]
    pub join: Vec<Address>,
    /// If true, a node without data waits until it is added to a cluster. Default `false`; cannot be combined with
    /// `seeds` or `join`.
    #[serde(default)]
    pub standby: bool,
    /// Accepts connections from public addresses in a cluster that was formed without a secret. Anyone who can connect
    /// can then read, write and delete everything. Default `false`: such a cluster accepts only loopback and private
    /// addresses, unless this was set when it formed. Cannot be combined with `cluster_secret_file`.
    #[serde(default)]
    pub open: bool,
    /// The file that contains the secret of a new cluster. All nodes that form the cluster must use the same secret;
    /// generate one with `quorate tls secret`. The cluster then uses mutual TLS between nodes and requires clients to
    /// log in. The file is no longer needed after the cluster has formed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_secret_file: Option<PathBuf>,
    /// The file that contains the invitation that a new node needs to join a cluster with mutual TLS between nodes;
    /// create one with `quorate node invite`. The file is no longer needed after the node has joined. If
    /// `cluster_secret_file` is set, the file may be missing until the node is invited, so that all nodes can have the
    /// same settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invitation_file: Option<PathBuf>,
    /// The failure domain of the node, such as a rack, zone or host. The replicas of a partition are spread over as
    /// many domains as possible. Default: each node is its own domain.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "optional_name::deserialize")]
    pub rack: Option<Name>,
    /// The number of threads that run the tasks of the node, 1 to 1,024. Default: one per core, at least two. Nodes
    /// that share a machine perform better with fewer threads: divide the cores among them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worker_threads: Option<u32>,
    /// Additional named client listeners, separated by commas: `outside=0.0.0.0:7102 advertise=localhost:7102`. In the
    /// configuration file, each is a `[[listeners]]` table with `name`, `listen` and `advertise`. A client receives the
    /// advertised addresses of the listener that it connected to. With `stream=shop`, Kafka clients on that listener
    /// see only the topics of the stream `shop`, and `shop/orders` appears as `orders`. See [Kafka
    /// clients](../guides/kafka.md#listeners). At most 16.
    #[serde(default, skip_serializing_if = "Vec::is_empty", deserialize_with = "listeners_text::deserialize")]
    pub listeners: Vec<ListenerConfig>,
    /// The Raft timeouts, and the rate at which lagging replicas catch up.
    #[serde(default)]
    pub raft: RaftConfig,
    /// Log settings: writing, caching, scrubbing, and reserved disk space.
    #[serde(default)]
    pub log: LogConfig,
    /// Limits on the concurrent work that the node accepts.
    #[serde(default)]
    pub limits: LimitsConfig,
    /// The retention check interval and the producer expiry time.
    #[serde(default)]
    pub retention: RetentionConfig,
    /// The resources for compaction.
    #[serde(default)]
    pub compaction: CompactionConfig,
    /// The location of backups, and the source of a restore.
    #[serde(default)]
    pub archive: ArchiveConfig,
    /// Settings for Kafka clients.
    #[serde(default)]
    pub kafka: KafkaConfig,
    /// TLS certificates for client connections.
    #[serde(default)]
    pub tls: TlsConfig,
    /// The host names and origins allowed for browsers.
    #[serde(default)]
    pub http: HttpConfig,
}

impl NodeConfig {
    /// The default settings with this data directory.
    #[must_use]
    pub fn new(data_dir: impl Into<PathBuf>) -> Self {
        Self {
            data_dir: data_dir.into(),
            listen: listen_default(),
            advertise: None,
            peer_listen: peer_listen_default(),
            peer_advertise: None,
            http_listen: http_listen_default(),
            http_idle_timeout: HTTP_IDLE_TIMEOUT_DEFAULT,
            seeds: Vec::new(),
            join: Vec::new(),
            standby: false,
            open: false,
            cluster_secret_file: None,
            invitation_file: None,
            rack: None,
            worker_threads: None,
            listeners: Vec::new(),
            raft: RaftConfig::default(),
            log: LogConfig::default(),
            limits: LimitsConfig::default(),
            retention: RetentionConfig::default(),
            compaction: CompactionConfig::default(),
            archive: ArchiveConfig::default(),
            kafka: KafkaConfig::default(),
            tls: TlsConfig::default(),
            http: HttpConfig::default(),
        }
    }

    /// The address at which clients reach the node: `advertise`, or else `listen`.
    #[must_use]
    pub fn advertised(&self) -> &Address {
        self.advertise.as_ref().unwrap_or(&self.listen)
    }

    /// The address at which other nodes reach the node: `peer_advertise`, or else `peer_listen`.
    #[must_use]
    pub fn peer_advertised(&self) -> &Address {
        self.peer_advertise.as_ref().unwrap_or(&self.peer_listen)
    }

    /// The nodes that form the cluster: `seeds`, or else only the node itself. Never empty.
    #[must_use]
    pub fn forming_seeds(&self) -> &[Address] {
        if self.seeds.is_empty() { std::slice::from_ref(self.peer_advertised()) } else { &self.seeds }
    }

    /// Returns true if a node with these settings and no data forms a new cluster instead of joining one.
    #[must_use]
    pub fn forms(&self) -> bool {
        self.join.is_empty() && !self.standby
    }

    /// Validates the individual settings and their combinations.
    ///
    /// # Errors
    ///
    /// The first broken rule, as a [`NodeConfigError`] that names the settings and what to do.
    pub fn validate(&self) -> Result<(), NodeConfigError> {
        if self.data_dir.as_os_str().is_empty() {
            return Err(NodeConfigError::DataDirEmpty);
        }
        self.validate_addresses()?;
        self.validate_seeds()?;
        self.validate_entry()?;
        if let Some(threads) = self.worker_threads {
            check_count("worker_threads", threads, &WORKER_THREADS_BOUNDS)?;
        }
        check("http_idle_timeout", self.http_idle_timeout, &HTTP_IDLE_TIMEOUT_BOUNDS, duration::format)?;
        self.raft.validate()?;
        self.log.validate()?;
        self.limits.validate()?;
        self.retention.validate()?;
        self.compaction.validate()?;
        self.archive.validate()?;
        self.tls.validate()?;
        Ok(())
    }

    fn validate_addresses(&self) -> Result<(), NodeConfigError> {
        let listeners = [
            ("listen", Some(&self.listen)),
            ("peer_listen", Some(&self.peer_listen)),
            ("http_listen", self.http_listen.as_ref()),
        ];
        let listeners: Vec<_> = listeners.into_iter().filter_map(|(key, address)| Some((key, address?))).collect();
        for (at, (key, one)) in listeners.iter().enumerate() {
            if let Some((other_key, other)) = listeners[at + 1..].iter().find(|(_, other)| one.collides(other)) {
                let found = (*other).clone();
                return Err(NodeConfigError::ListenersCollide { one: key, other: other_key, found });
            }
        }
        if self.advertised().is_unspecified() {
            let found = self.advertised().clone();
            return Err(NodeConfigError::Unreachable { key: "advertise", fallback: "listen", found });
        }
        if self.peer_advertised().is_unspecified() {
            let found = self.peer_advertised().clone();
            return Err(NodeConfigError::Unreachable { key: "peer_advertise", fallback: "peer_listen", found });
        }
        if self.advertised() == self.peer_advertised() {
            return Err(NodeConfigError::AdvertisedAlike { found: self.advertised().clone() });
        }
        listeners::validate(self)?;
        Ok(())
    }

    fn validate_seeds(&self) -> Result<(), NodeConfigError> {
        for (key, nodes) in [("seeds", &self.seeds), ("join", &self.join)] {
            if nodes.len() > NODES_MAX as usize {
                let found = format!("{} addresses", nodes.len());
                let min = "1".into();
                let max = NODES_MAX.to_string();
                return Err(OutOfBounds { key, found, min, max }.into());
            }
            let mut seen = BTreeSet::new();
            for node in nodes {
                if node.is_unspecified() {
                    return Err(NodeConfigError::SeedUnreachable { key, found: node.clone() });
                }
                if !seen.insert(node) {
                    return Err(NodeConfigError::SeedRepeated { key, found: node.clone() });
                }
            }
        }
        if self.join.contains(self.peer_advertised()) {
            return Err(NodeConfigError::JoinsItself { found: self.peer_advertised().clone() });
        }
        let ways = [("seeds", !self.seeds.is_empty()), ("join", !self.join.is_empty()), ("standby", self.standby)];
        let mut ways = ways.into_iter().filter(|(_, chosen)| *chosen).map(|(key, _)| key);
        match (ways.next(), ways.next()) {
            (Some(one), Some(other)) => Err(NodeConfigError::WaysIn { one, other }),
            _ => Ok(()),
        }
    }

    /// Every setting as a dotted key and its value in environment variable syntax. If a setting has no value and falls
    /// back to another one, this is the value of the other setting.
    #[must_use]
    pub(crate) fn settings(&self) -> Vec<(&'static str, String)> {
        let Self {
            data_dir,
            listen,
            peer_listen,
            http_listen,
            join,
            standby,
            open,
            cluster_secret_file,
            invitation_file,
            rack,
            worker_threads,
            listeners,
            raft,
            log,
            limits,
            retention,
            compaction,
            archive,
            kafka,
            tls,
            http,
            ..
        } = self;
        let path = |path: &Option<PathBuf>| path.as_ref().map_or_else(String::new, |path| path.display().to_string());
        vec![
            ("data_dir", data_dir.display().to_string()),
            ("listen", listen.to_string()),
            ("advertise", self.advertised().to_string()),
            ("peer_listen", peer_listen.to_string()),
            ("peer_advertise", self.peer_advertised().to_string()),
            ("http_listen", listener::format(http_listen.as_ref())),
            ("http_idle_timeout", duration::format(self.http_idle_timeout)),
            ("seeds", addresses::format(if self.forms() { self.forming_seeds() } else { &[] })),
            ("join", addresses::format(join)),
            ("standby", standby.to_string()),
            ("open", open.to_string()),
            ("cluster_secret_file", path(cluster_secret_file)),
            ("invitation_file", path(invitation_file)),
            ("rack", rack.as_ref().map(ToString::to_string).unwrap_or_default()),
            ("worker_threads", worker_threads.map(|threads| threads.to_string()).unwrap_or_default()),
            ("listeners", listeners_text::format(listeners)),
            ("raft.heartbeat_interval", duration::format(raft.heartbeat_interval)),
            ("raft.election_timeout_min", duration::format(raft.election_timeout_min)),
            ("raft.election_timeout_max", duration::format(raft.election_timeout_max)),
            ("raft.catch_up_bytes_per_second", size::format(raft.catch_up_bytes_per_second)),
            ("log.writer_threads", log.writer_threads.to_string()),
            ("log.journal", log.journal.to_string()),
            ("log.tail_cache_bytes", size::format(log.tail_cache_bytes)),
            ("log.open_segments_max", log.open_segments_max.to_string()),
            ("log.scrub_bytes_per_second", size::format(log.scrub_bytes_per_second)),
            ("log.scrub_interval", duration::format(log.scrub_interval)),
            ("log.reserve_bytes", size::format(log.reserve_bytes)),
            ("limits.append_bytes_in_flight", size::format(limits.append_bytes_in_flight)),
            ("limits.fetch_bytes_in_flight", size::format(limits.fetch_bytes_in_flight)),
            ("limits.replication_bytes_in_flight", size::format(limits.replication_bytes_in_flight)),
            ("limits.client_connections", limits.client_connections.to_string()),
            ("limits.http_bytes_in_flight", size::format(limits.http_bytes_in_flight)),
            ("limits.http_connections", limits.http_connections.to_string()),
            ("limits.transaction_timeout", duration::format(limits.transaction_timeout)),
            ("limits.key_index_memory", size::format(limits.key_index_memory)),
            ("retention.check_interval", duration::format(retention.check_interval)),
            ("retention.producer_expiry", duration::format(retention.producer_expiry)),
            ("compaction.check_interval", duration::format(compaction.check_interval)),
            ("compaction.bytes_per_second", size::format(compaction.bytes_per_second)),
            ("compaction.memory", size::format(compaction.memory)),
            ("compaction.overdue_after", duration::format(compaction.overdue_after)),
            ("archive.url", archive.url.clone().unwrap_or_default()),
            ("archive.endpoint", archive.endpoint.clone().unwrap_or_default()),
            ("archive.region", archive.region.clone()),
            ("archive.ca_file", path(&archive.ca_file)),
            ("archive.credentials", archive.credentials.clone().unwrap_or_default()),
            ("archive.bytes_per_second", size::format(archive.bytes_per_second)),
            ("archive.chunk_bytes", size::format(archive.chunk_bytes)),
            ("archive.cache_bytes", size::format(archive.cache_bytes)),
            ("archive.restore_from", archive.restore_from.clone().unwrap_or_default()),
            ("archive.restore_to", archive.restore_to.clone().unwrap_or_default()),
            ("archive.restore_point", archive.restore_point.clone().unwrap_or_default()),
            ("kafka.create_topics", kafka.create_topics.to_string()),
            ("tls.cert", path(&tls.cert)),
            ("tls.key", path(&tls.key)),
            ("tls.names", host_names::format(&tls.names)),
            ("tls.client_ca", path(&tls.client_ca)),
            ("http.hosts", host_names::format(&http.hosts)),
            ("http.cors_origins", web_origins::format(&http.cors_origins)),
        ]
    }
}

fn listen_default() -> Address {
    Address::loopback(CLIENT_PORT_DEFAULT)
}

fn peer_listen_default() -> Address {
    Address::loopback(PEER_PORT_DEFAULT)
}

#[expect(clippy::unnecessary_wraps, reason = "the type of the setting")]
fn http_listen_default() -> Option<Address> {
    Some(Address::loopback(HTTP_PORT_DEFAULT))
}

fn http_idle_timeout_default() -> Duration {
    HTTP_IDLE_TIMEOUT_DEFAULT
}

/// Converts a constant to a port; the assertion below checks the results.
const fn port(number: u16) -> NonZeroU16 {
    match NonZeroU16::new(number) {
        Some(port) => port,
        None => NonZeroU16::MIN,
    }
}

const _: () =
    assert!(CLIENT_PORT_DEFAULT.get() == 7101 && PEER_PORT_DEFAULT.get() == 7201 && HTTP_PORT_DEFAULT.get() == 7301);
