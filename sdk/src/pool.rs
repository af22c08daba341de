//! The connection pool: one connection per node address, opened on demand, and a second one for delayed group requests.
//!
//! An address proves nothing: a forwarded port, a stale name or a reused IP address may lead to another node or
//! cluster, where the same topic ID means another topic. The pool therefore hands out a connection only after its node
//! has identified itself.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
    time::Instant,
};

use parking_lot::Mutex;
use quorate_cluster_config::{Address, ClusterId, NodeId};
use quorate_protocol::ConnectAttempt;

use crate::{
    backoff::Backoff,
    connection::{CallFailure, Connection},
    connector::Connector,
};

/// Connections by address. After a failed attempt, an address is skipped for a short time: callers get its last error
/// immediately and can try another node.
#[derive(Debug)]
pub(crate) struct Pool {
    pub(crate) connector: Connector,
    /// The cluster of the first connection. It never changes.
    cluster: OnceLock<ClusterId>,
    created: Instant,
    slots: Slots,
    second_slots: Slots,
}

type Slots = Mutex<HashMap<Address, Arc<tokio::sync::Mutex<Slot>>>>;

#[derive(Debug, Default)]
struct Slot {
    /// One for each node that was reached at the address, which may be that of a load balancer.
    connections: Vec<Verified>,
    backoff: Backoff,
    refusal: Option<RecentFailure>,
}

/// A connection to the client's own cluster.
#[derive(Clone, Debug)]
struct Verified {
    connection: Connection,
    /// `None` if the connection stands for any node at its address.
    node: Option<NodeId>,
}

impl Slot {
    fn find(&self, node: Option<NodeId>) -> Option<Verified> {
        let fits = |open: &&Verified| open.node.zip(node).is_none_or(|(found, expected)| found == expected);
        self.connections.iter().find(fits).cloned()
    }
}

#[derive(Debug)]
struct RecentFailure {
    failure: CallFailure,
    until: Instant,
}

impl Pool {
    pub(crate) fn new(connector: Connector) -> Self {
        Self {
            connector,
            cluster: OnceLock::new(),
            created: Instant::now(),
            slots: Mutex::default(),
            second_slots: Mutex::default(),
        }
    }

    /// The connection to `node` at `address`, or to any node there. Callers that need the same new connection wait for
    /// one attempt to make it.
    pub(crate) async fn get(
        &self,
        address: &Address,
        node: Option<NodeId>,
        deadline: Instant,
    ) -> Result<Connection, CallFailure> {
        Ok(self.get_from(&self.slots, address, node, deadline).await?.connection)
    }

    /// Returns the node that an address leads to, or `None` if this client does not connect by address.
    pub(crate) async fn node_at(&self, address: &Address, deadline: Instant) -> Result<Option<NodeId>, CallFailure> {
        if self.connector.socket.is_some() {
            return Ok(None);
        }
        Ok(self.get_from(&self.slots, address, None, deadline).await?.node)
    }

    /// A connection that carries no records. Falls back to the first one, because a quota may allow no other.
    pub(crate) async fn get_second(
        &self,
        address: &Address,
        node: NodeId,
        deadline: Instant,
    ) -> Result<Connection, CallFailure> {
        let first = self.get(address, Some(node), deadline).await?;
        let second = self.get_from(&self.second_slots, address, Some(node), deadline).await;
        second
            .map(|open| open.connection)
            .or_else(|failure| if Instant::now() < deadline { Ok(first) } else { Err(failure) })
    }

    async fn get_from(
        &self,
        slots: &Slots,
        address: &Address,
        node: Option<NodeId>,
        deadline: Instant,
    ) -> Result<Verified, CallFailure> {
        let slot = Arc::clone(slots.lock().entry(address.clone()).or_default());
        let Ok(mut slot) = tokio::time::timeout_at(deadline.into(), slot.lock()).await else {
            let target = self.connector.describe(address);
            return Err(CallFailure::Unreachable(format!("cannot connect to {target}: timed out")));
        };
        slot.connections.retain(|open| open.connection.is_usable());
        if let Some(open) = slot.find(node) {
            return Ok(open);
        }
        if let Some(refusal) = slot.refusal.as_ref().filter(|refusal| refusal.until > Instant::now()) {
            return Err(refusal.failure.clone());
        }
        // Boxed, to keep the future of each request small.
        match Box::pin(self.add(&mut slot, address, node, deadline)).await {
            Ok(open) => {
                slot.backoff.reset();
                slot.refusal = None;
                Ok(open)
            }
            Err(failure) => {
                let pause = slot.backoff.next();
                slot.refusal = Some(RecentFailure { failure: failure.clone(), until: Instant::now() + pause });
                Err(failure)
            }
        }
    }

    /// Opens a connection. One to another node of the cluster is kept for the requests to that node.
    async fn add(
        &self,
        slot: &mut Slot,
        address: &Address,
        node: Option<NodeId>,
        deadline: Instant,
    ) -> Result<Verified, CallFailure> {
        self.connector.resolve(address, self.created, deadline).await?;
        let attempt = ConnectAttempt::begin(address);
        let connection = Connection::open(address, &self.connector, deadline).await?;
        let found = self.verify(&connection, address, deadline).await?;
        let open = Verified { connection, node: found };
        if slot.find(found).is_none() {
            slot.connections.push(open.clone());
        }
        if let Some((found, expected)) = found.zip(node).filter(|(found, expected)| found != expected) {
            return Err(CallFailure::Unreachable(format!(
                "{address} is node {found}, not node {expected}; each node must advertise an address that leads only \
                 to itself"
            )));
        }
        attempt.succeed();
        Ok(open)
    }

    /// Checks the cluster, and returns the node.
    async fn verify(
        &self,
        connection: &Connection,
        address: &Address,
        deadline: Instant,
    ) -> Result<Option<NodeId>, CallFailure> {
        // A node dials through the peer port, whose handshake verifies both.
        if self.connector.dialer.is_some() {
            return Ok(None);
        }
        let found = connection.identify(deadline).await?;
        let expected = *self.cluster.get_or_init(|| found.cluster);
        if found.cluster != expected {
            return Err(CallFailure::Unreachable(format!(
                "{} is in cluster {}, but this client is connected to cluster {expected}; check the advertised \
                 addresses and any forwarded ports, or connect again if the cluster was recreated or restored",
                self.connector.describe(address),
                found.cluster
            )));
        }
        // The admin socket serves all addresses, and the router explains its limits.
        Ok(self.connector.socket.is_none().then_some(found.node))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

    use quorate_protocol::{NodeIdentity, QuorateApiResponse, VERSION_MAX, VERSION_MIN};

    use super::*;
    use crate::test_node;

    #[tokio::test]
    async fn a_request_waits_for_the_attempt_of_another_only_until_its_own_deadline() {
        let pool = Pool::new(Connector::default());
        let address: Address = "127.0.0.1:1".parse().unwrap();
        let slot = Arc::clone(pool.slots.lock().entry(address.clone()).or_default());
        let _attempt = slot.lock().await;
        let get = pool.get(&address, None, Instant::now() + Duration::from_millis(10));
        let failure = tokio::time::timeout(Duration::from_secs(30), get).await.unwrap().unwrap_err();
        assert!(failure.reason().contains("timed out") && !failure.may_have_effects(), "{failure:?}");
    }

    #[tokio::test]
    async fn no_connection_leads_to_another_node_or_cluster_in_any_version() {
        for version in [VERSION_MIN, VERSION_MAX] {
            let start = |cluster, node| {
                let identity = NodeIdentity { cluster: ClusterId(cluster), node: NodeId(node) };
                test_node::start_as(identity, version, 8, |_| QuorateApiResponse::Rebalance(Ok(7)))
            };
            let pool = Pool::new(Connector::default());
            let deadline = Instant::now() + Duration::from_secs(60);
            let own = start(1, 2);
            let failure = pool.get(&own, Some(NodeId(3)), deadline).await.unwrap_err();
            assert!(failure.reason().contains("is node 2, not node 3"), "{failure:?}");
            pool.get(&own, Some(NodeId(2)), deadline).await.unwrap();
            for node in [None, Some(NodeId(2))] {
                let failure = pool.get(&start(5, 2), node, deadline).await.unwrap_err();
                let names_both = [1, 5].iter().all(|id| failure.reason().contains(&ClusterId(*id).to_string()));
                assert!(names_both && !failure.may_have_effects(), "{failure:?}");
            }
        }
    }
}
