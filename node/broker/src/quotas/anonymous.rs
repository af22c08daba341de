//! Tracking of unauthenticated clients, so that an administrator can find them before requiring authentication.

use std::{cmp::Reverse, collections::HashMap, net::IpAddr, sync::Arc, time::Duration};

use futures::future::join_all;
use parking_lot::Mutex;
use quorate_metadata::Identity;
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{AnonymousClient, AnonymousClients, ClientProtocol};
use quorate_raft::WallClock;
use tokio::time::{Instant, timeout};

use super::Usage;
use crate::caller::{Caller, Channel};

/// The maximum number of clients that a node tracks.
const TRACKED_MAX: usize = 100;
/// The timeout for querying another node.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// The unauthenticated clients that have connected to this node, by address.
#[derive(Debug, Default)]
pub(crate) struct Anonymous(Mutex<HashMap<Client, Activity>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Client {
    address: IpAddr,
    protocol: ClientProtocol,
    is_encrypted: bool,
}

#[derive(Clone, Copy, Debug)]
struct Activity {
    /// The number of open connections.
    open: usize,
    /// The time of the last connect or disconnect.
    last: Instant,
}

/// A guard that lists an unauthenticated client as connected until it is dropped.
#[derive(Debug)]
pub(crate) struct AnonymousConnection {
    all: Arc<Anonymous>,
    client: Client,
}

impl Anonymous {
    /// Tracks a client if it is unauthenticated.
    pub(crate) fn track(self: &Arc<Self>, caller: &Caller, protocol: ClientProtocol) -> Option<AnonymousConnection> {
        if caller.who != Identity::Anonymous {
            return None;
        }
        let is_encrypted = caller.channel != Channel::Plain;
        let client = Client { address: caller.from.ip().to_canonical(), protocol, is_encrypted };
        let mut all = self.0.lock();
        let now = Instant::now();
        if all.len() >= TRACKED_MAX && !all.contains_key(&client) {
            // If all tracked clients are still connected, skip this one: the list is already informative enough.
            let gone = all.iter().filter(|(_, seen)| seen.open == 0).min_by_key(|(_, seen)| seen.last);
            let gone = gone.map(|(client, _)| *client)?;
            all.remove(&gone);
        }
        let seen = all.entry(client).or_insert(Activity { open: 0, last: now });
        *seen = Activity { open: seen.open + 1, last: now };
        Some(AnonymousConnection { all: self.clone(), client })
    }

    /// Lists all tracked clients. `now_ms` is the current cluster time.
    fn list(&self, now_ms: i64) -> Vec<AnonymousClient> {
        let described = |(client, seen): (&Client, &Activity)| {
            let ago = if seen.open > 0 { Duration::ZERO } else { seen.last.elapsed() };
            AnonymousClient {
                address: client.address,
                protocol: client.protocol,
                is_encrypted: client.is_encrypted,
                last_seen_ms: now_ms.saturating_sub(i64::try_from(ago.as_millis()).unwrap_or(i64::MAX)),
            }
        };
        self.0.lock().iter().map(described).collect()
    }
}

impl Drop for AnonymousConnection {
    fn drop(&mut self) {
        if let Some(seen) = self.all.0.lock().get_mut(&self.client) {
            *seen = Activity { open: seen.open.saturating_sub(1), last: Instant::now() };
        }
    }
}

/// Returns the unauthenticated clients that have connected to this node.
pub fn anonymous_clients(joined: &JoinedNode, usage: &Usage) -> Vec<AnonymousClient> {
    usage.anonymous.list(joined.clock.now_ms())
}

/// Returns the unauthenticated clients that have connected to any node.
pub(crate) async fn all_anonymous_clients(joined: &Arc<JoinedNode>, usage: &Usage) -> AnonymousClients {
    let others = joined.directory.nodes().into_iter().filter(|node| *node != joined.identity.node);
    let queries = others.map(|node| async move {
        let limit = joined.delays.extended(CALL_TIMEOUT);
        let query = timeout(limit, joined.rpc.anonymous_clients(node, limit));
        (node, query.await.ok().flatten())
    });
    let mut clients = anonymous_clients(joined, usage);
    let mut silent = Vec::new();
    for (node, response) in join_all(queries).await {
        match response {
            Some(response) => clients.extend(response),
            None => silent.push(node),
        }
    }
    AnonymousClients { clients: merged(clients), silent }
}

/// Keeps the latest entry of each client, and sorts by most recently seen.
fn merged(mut clients: Vec<AnonymousClient>) -> Vec<AnonymousClient> {
    let same = |client: &AnonymousClient| (client.address, client.protocol, client.is_encrypted);
    clients.sort_unstable_by_key(|client| (same(client), Reverse(client.last_seen_ms)));
    clients.dedup_by_key(|client| same(client));
    clients.sort_by_key(|client| Reverse(client.last_seen_ms));
    clients
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::net::SocketAddr;

    use super::*;

    fn from(number: usize) -> Caller {
        let [high, low] = u16::try_from(number).unwrap().to_be_bytes();
        Caller::anonymous(SocketAddr::from(([10, 0, high, low], 1)))
    }

    #[test]
    fn only_the_most_recent_unauthenticated_clients_are_tracked() {
        let all = Arc::new(Anonymous::default());
        let stays = all.track(&from(0), ClientProtocol::Kafka).unwrap();
        for number in 1..3 * TRACKED_MAX {
            drop(all.track(&from(number), ClientProtocol::Quorate(7)).unwrap());
        }
        let listed = all.list(0);
        let has = |number: usize| listed.iter().any(|client| client.address == from(number).from.ip());
        assert_eq!(listed.len(), TRACKED_MAX);
        assert!(has(0) && !has(1) && has(3 * TRACKED_MAX - 1), "{listed:?}");
        drop(stays);
        let known = Caller { who: Identity::Owner, ..from(0) };
        assert!(all.track(&known, ClientProtocol::Kafka).is_none());
    }

    #[test]
    fn a_client_that_came_to_several_nodes_is_listed_once() {
        let seen = |number, last_seen_ms| AnonymousClient {
            address: from(number).from.ip(),
            protocol: ClientProtocol::Kafka,
            is_encrypted: false,
            last_seen_ms,
        };
        let all = vec![seen(1, 5), seen(2, 7), seen(1, 9), seen(1, 3)];
        assert_eq!(merged(all), [seen(1, 9), seen(2, 7)]);
    }
}
