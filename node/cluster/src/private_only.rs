//! Protection for a cluster that other machines can reach and that was formed with neither a secret nor `--open`. Its
//! nodes accept connections only from loopback and private addresses, until they are started with `--open` or the port
//! requires authentication.
//!
//! The cluster ID records how the cluster was formed. Every node knows it before it serves anyone, including a node
//! that joins later and has no metadata yet.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use quorate_cluster_config::{Address, ClusterId, NodeConfig};
use quorate_protocol::resolve;
use quorate_raft::BoxFuture;
use tokio::time::Instant;

use crate::{
    Cluster,
    log_limit::Kind,
    net::{Listener, Stream},
};

/// The bits of the cluster ID that hold the marker. They are in the middle, so that both halves stay random.
const MARKER_MASK: u128 = 0xffff_ffff_ffff << 40;
const MARKER: u128 = 0x1918_4193_6598 << 40;
/// The time for which a lookup may delay other connections. A slower one has its result ready for the next.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// The time for which the resolved addresses of the nodes are cached.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(5);

static REJECTED: Kind = Kind::new(|times, from| {
    tracing::warn!(%from, times, "rejected a connection from a public address, because the cluster was formed without \
         authentication: enable it as `quorate security status` shows, or restart the nodes with --open");
});

/// Returns true if a cluster that this node forms is restricted to private addresses.
fn forms_restricted(config: &NodeConfig) -> bool {
    let has_secret = config.cluster_secret_file.is_some() || config.invitation_file.is_some();
    config.forms() && !has_secret && !config.may_form_open()
}

/// Returns the ID for a cluster that this node proposes.
pub(crate) fn new_cluster_id(config: &NodeConfig) -> ClusterId {
    let random: u128 = rand::random();
    ClusterId(if forms_restricted(config) { random & !MARKER_MASK | MARKER } else { random })
}

/// Returns true if the ports of this node that require no authentication are restricted to private addresses.
pub(crate) fn applies(config: &NodeConfig, cluster: ClusterId) -> bool {
    !config.open && cluster.0 & MARKER_MASK == MARKER
}

/// Returns true for loopback, link-local, private (RFC 1918, RFC 4193) and shared (RFC 6598) addresses.
fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => {
            v4.is_loopback() || v4.is_link_local() || v4.is_private() || matches!(v4.octets(), [100, 64..128, ..])
        }
        IpAddr::V6(v6) => v6.is_loopback() || v6.is_unicast_link_local() || v6.is_unique_local(),
    }
}

/// The users of a port.
#[derive(Clone, Copy, Debug)]
pub enum Port {
    /// Native, Kafka and HTTP clients.
    Clients,
    /// Other nodes. Those of the cluster are accepted from public addresses too.
    Peers,
}

/// Wraps a listener so that it closes connections from public addresses while the restriction applies.
pub fn guard(listener: Box<dyn Listener>, cluster: &Arc<Cluster>, port: Port) -> Box<dyn Listener> {
    Box::new(Guard { listener, cluster: cluster.clone(), port, nodes: None })
}

struct Guard {
    listener: Box<dyn Listener>,
    cluster: Arc<Cluster>,
    port: Port,
    /// The IP addresses of the nodes, and the time of their lookup.
    nodes: Option<(Vec<IpAddr>, Instant)>,
}

impl Guard {
    fn is_restricted(&self) -> bool {
        let cluster = &self.cluster;
        let config = self.cluster.config();
        let requires_authentication = match self.port {
            Port::Clients => cluster.joined().is_some_and(|joined| !joined.metadata.state().is_open()),
            Port::Peers => cluster.keyring().trusted().is_sealed(),
        };
        let identity = cluster.identity();
        !requires_authentication && identity.map_or_else(|| forms_restricted(config), |us| applies(config, us.cluster))
    }

    async fn admits(&mut self, from: IpAddr) -> bool {
        if is_private(from) || !self.is_restricted() {
            return true;
        }
        if matches!(self.port, Port::Clients) {
            return false;
        }
        if self.nodes.as_ref().is_none_or(|(_, at)| at.elapsed() >= LOOKUP_INTERVAL) {
            self.nodes = Some((node_addresses(&self.cluster).await, Instant::now()));
        }
        self.nodes.as_ref().is_some_and(|(nodes, _)| nodes.contains(&from.to_canonical()))
    }
}

impl Listener for Guard {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        Box::pin(async move {
            loop {
                let (stream, from) = self.listener.accept().await?;
                if self.admits(from.ip()).await {
                    return Ok((stream, from));
                }
                REJECTED.count(from.ip());
            }
        })
    }
}

/// Resolves the peer addresses of the configured and the registered nodes.
async fn node_addresses(cluster: &Cluster) -> Vec<IpAddr> {
    let config = cluster.config();
    let mut known: Vec<Address> = config.forming_seeds().iter().chain(&config.join).cloned().collect();
    if let Some(joined) = cluster.joined() {
        known.extend(joined.directory.nodes().into_iter().filter_map(|node| joined.directory.get(node)));
    }
    let lookups = known.iter().map(|address| resolve(address, LOOKUP_TIMEOUT));
    join_all(lookups).await.into_iter().flatten().flatten().map(|found| found.ip().to_canonical()).collect()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_private_or_public() {
        let private =
            "127.0.0.2 10.1.2.3 172.31.0.1 192.168.0.1 169.254.0.7 100.127.0.1 ::1 fd00::1 fe80::1 ::ffff:10.0.0.1";
        let public = "203.0.113.7 172.32.0.1 100.128.0.1 100.63.0.1 2001:db8::1 ::ffff:203.0.113.7";
        for (addresses, expected) in [(private, true), (public, false)] {
            for address in addresses.split(' ') {
                assert_eq!(is_private(address.parse().unwrap()), expected, "{address}");
            }
        }
    }

    #[test]
    fn only_a_reachable_cluster_formed_without_a_choice_is_restricted() {
        let local = NodeConfig::new("data");
        let reachable = NodeConfig { listen: Address::parse("10.0.0.1:7101").unwrap(), ..local.clone() };
        let open = NodeConfig { open: true, ..reachable.clone() };
        let secured = NodeConfig { cluster_secret_file: Some("secret".into()), ..reachable.clone() };
        let restricted = new_cluster_id(&reachable);
        assert!(applies(&reachable, restricted) && !applies(&open, restricted));
        assert_ne!(restricted, new_cluster_id(&reachable));
        for config in [local, open, secured] {
            assert!(!applies(&reachable, new_cluster_id(&config)), "{config:?}");
        }
    }
}
