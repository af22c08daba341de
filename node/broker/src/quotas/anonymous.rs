//! Clients that come without a login. An administrator wants to know of them before the cluster serves only those who log in.

use std::{cmp::Reverse, collections::HashMap, net::IpAddr, sync::Arc, time::Duration};

use futures::future::join_all;
use parking_lot::Mutex;
use quorate_metadata::Identity;
use quorate_node_cluster::Member;
use quorate_protocol::{AnonymousClient, AnonymousClients, ClientProtocol};
use quorate_raft::WallClock;
use tokio::time::{Instant, timeout};

use super::Usage;
use crate::caller::{Caller, Channel};

/// How many of them a node remembers.
const REMEMBERED_MAX: usize = 100;
/// How long another node may take to answer.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// The clients without a login that have come to this node, by address.
#[derive(Debug, Default)]
pub(crate) struct Anonymous(Mutex<HashMap<Client, Seen>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Client {
    address: IpAddr,
    protocol: ClientProtocol,
    is_encrypted: bool,
}

#[derive(Clone, Copy, Debug)]
struct Seen {
    /// Connections now.
    open: usize,
    /// When the last one has come or gone.
    last: Instant,
}

/// A connection of such a client. It counts as seen until this is dropped.
#[derive(Debug)]
pub(crate) struct Visit {
    all: Arc<Anonymous>,
    client: Client,
}

impl Anonymous {
    /// Remembers a client, if it has not logged in.
    pub(crate) fn see(self: &Arc<Self>, caller: &Caller, protocol: ClientProtocol) -> Option<Visit> {
        if caller.who != Identity::Anonymous {
            return None;
        }
        let is_encrypted = caller.channel != Channel::Plain;
        let client = Client { address: caller.from.ip().to_canonical(), protocol, is_encrypted };
        let (mut all, now) = (self.0.lock(), Instant::now());
        if all.len() >= REMEMBERED_MAX && !all.contains_key(&client) {
            // If all of them are still there, an administrator knows enough.
            let gone = all.iter().filter(|(_, seen)| seen.open == 0).min_by_key(|(_, seen)| seen.last);
            let gone = gone.map(|(client, _)| *client)?;
            all.remove(&gone);
        }
        let seen = all.entry(client).or_insert(Seen { open: 0, last: now });
        *seen = Seen { open: seen.open + 1, last: now };
        Some(Visit { all: self.clone(), client })
    }

    /// All that are remembered, at this time of the cluster.
    fn list(&self, now_ms: i64) -> Vec<AnonymousClient> {
        let described = |(client, seen): (&Client, &Seen)| {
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

impl Drop for Visit {
    fn drop(&mut self) {
        if let Some(seen) = self.all.0.lock().get_mut(&self.client) {
            *seen = Seen { open: seen.open.saturating_sub(1), last: Instant::now() };
        }
    }
}

/// The clients without a login that have come to this node.
pub fn anonymous_clients(member: &Member, usage: &Usage) -> Vec<AnonymousClient> {
    usage.anonymous.list(member.clock.now_ms())
}

/// The clients without a login that have come to any node.
pub(crate) async fn all_anonymous_clients(member: &Arc<Member>, usage: &Usage) -> AnonymousClients {
    let others = member.directory.nodes().into_iter().filter(|node| *node != member.identity.node);
    let ask = others.map(|node| async move {
        let asked = timeout(CALL_TIMEOUT, member.rpc.anonymous_clients(node, CALL_TIMEOUT));
        (node, asked.await.ok().flatten())
    });
    let (mut clients, mut silent) = (anonymous_clients(member, usage), Vec::new());
    for (node, told) in join_all(ask).await {
        match told {
            Some(told) => clients.extend(told),
            None => silent.push(node),
        }
    }
    AnonymousClients { clients: merged(clients), silent }
}

/// Each client once, as it was seen last, and the latest first.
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
    fn only_those_without_a_login_are_remembered_and_the_latest_of_them() {
        let all = Arc::new(Anonymous::default());
        let stays = all.see(&from(0), ClientProtocol::Kafka).unwrap();
        for number in 1..3 * REMEMBERED_MAX {
            drop(all.see(&from(number), ClientProtocol::Quorate(7)).unwrap());
        }
        let listed = all.list(0);
        let has = |number: usize| listed.iter().any(|client| client.address == from(number).from.ip());
        assert_eq!(listed.len(), REMEMBERED_MAX);
        assert!(has(0) && !has(1) && has(3 * REMEMBERED_MAX - 1), "{listed:?}");
        drop(stays);
        let known = Caller { who: Identity::Owner, ..from(0) };
        assert!(all.see(&known, ClientProtocol::Kafka).is_none());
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
