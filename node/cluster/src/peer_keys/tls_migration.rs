//! Migration of a running cluster to mutual TLS. Each node replaces its outgoing connections, one peer at a time, and
//! reports its progress.
//!
//! The decision to enforce mutual TLS is made in `planner/mutual_tls.rs`.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use quorate_cluster_config::NodeId;
use quorate_metadata::{Leaving, MetadataState, PeerSecurity};
use tokio::runtime::Handle;
use tokio::time::sleep;

use crate::{JoinedNode, peers::within};

/// The first peer protocol version that supports `reached_without_tls`.
const REPORTED_SINCE: u16 = 10;
/// The pause between peers, so that replication stalls for only one peer at a time, for a few milliseconds.
const PAUSE: Duration = Duration::from_millis(100);
/// The pause between two rounds over all peers.
const ROUND: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Switches the outgoing connections of this node to TLS whenever a migration is in progress.
pub(crate) async fn migrate_connections(joined: Arc<JoinedNode>) {
    let mut changes = joined.keyring().changes();
    let mut last_errors = BTreeMap::new();
    loop {
        if changes.wait_for(|trusted| trusted.security == Some(PeerSecurity::Moving)).await.is_err() {
            return;
        }
        for node in others(&joined) {
            let liveness = joined.liveness.runtime().unwrap_or_else(Handle::current);
            match joined.transport.secure(node, &liveness).await {
                Ok(()) => _ = last_errors.remove(&node),
                Err(error) => {
                    let why = error.to_string();
                    if last_errors.get(&node) != Some(&why) {
                        tracing::warn!(%node, why, "cannot reach a node over TLS; the cluster continues without TLS \
                             until this succeeds");
                        last_errors.insert(node, why);
                    }
                }
            }
            sleep(PAUSE).await;
        }
        sleep(ROUND).await;
    }
}

fn others(joined: &JoinedNode) -> Vec<NodeId> {
    let mut nodes = joined.directory.nodes();
    nodes.retain(|node| *node != joined.identity.node);
    nodes
}

/// Returns the nodes that this node does not yet reach exclusively over TLS.
pub(crate) async fn reached_without_tls(joined: &JoinedNode) -> Vec<NodeId> {
    let mut found = Vec::new();
    for node in others(joined) {
        if !joined.transport.is_secured(node).await {
            found.push(node);
        }
    }
    found
}

/// Returns the reasons why mutual TLS cannot be enforced yet, as messages. The list is empty if it can.
pub async fn obstacles(joined: &Arc<JoinedNode>) -> Vec<String> {
    let state = joined.metadata.state();
    let nodes = state.nodes().filter(|row| row.leaving != Some(Leaving::Dead)).map(|row| row.id);
    let reports = join_all(nodes.map(|node| async move { (node, ask(joined, node).await) })).await;
    explain(&state, &reports.into_iter().collect())
}

/// Returns the peers that a node reaches without TLS, or `None` if it does not respond.
async fn ask(joined: &JoinedNode, node: NodeId) -> Option<Vec<NodeId>> {
    if node == joined.identity.node {
        return Some(reached_without_tls(joined).await);
    }
    let asked = async {
        let client = joined.rpc.get(node).await.ok().filter(|client| client.version >= REPORTED_SINCE)?;
        client.reached_without_tls(within(joined.delays.extended(CALL_TIMEOUT))).await.ok()?.ok()
    };
    tokio::time::timeout(joined.delays.extended(CALL_TIMEOUT), asked).await.ok()?
}

fn explain(state: &MetadataState, reports: &BTreeMap<NodeId, Option<Vec<NodeId>>>) -> Vec<String> {
    let keyless = state.without_key().map(|node| format!("node {node} has not registered its key yet"));
    let of_node = |(node, reports): (&NodeId, &Option<Vec<NodeId>>)| match reports {
        None => Some(format!("node {node} is not responding")),
        Some(plain) => {
            let plain: Vec<String> =
                plain.iter().filter(|node| !state.is_shunned(**node)).map(NodeId::to_string).collect();
            let are = if plain.len() > 1 { "nodes" } else { "node" };
            let why = || format!("node {node} does not use TLS for connections to {are} {} yet", plain.join(", "));
            (!plain.is_empty()).then(why)
        }
    };
    keyless.chain(reports.iter().filter_map(of_node)).collect()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{Address, NodeKey, ReplicaId};
    use quorate_metadata::{LEVELS, MetadataCommand, NodePlace};

    use super::*;

    #[test]
    fn it_is_said_which_nodes_are_waited_for() {
        let mut state = MetadataState::default();
        for id in 1..=3 {
            let address = Address::parse(&format!("10.0.0.{id}:7201")).unwrap();
            let place = NodePlace { client_address: address.clone(), peer_address: address, rack: None };
            let node = NodeId(id);
            let metadata_replica = ReplicaId(id);
            state.apply(&MetadataCommand::RegisterNode { node, metadata_replica, place, levels: LEVELS }, id);
            if id < 3 {
                state.apply(&MetadataCommand::SetNodeKey { node, key: NodeKey([id as u8; 32]) }, 3 + id);
            }
        }
        let mut reports = BTreeMap::from([
            (NodeId(1), Some(vec![NodeId(2), NodeId(3)])),
            (NodeId(2), Some(Vec::new())),
            (NodeId(3), None),
        ]);
        let expected = [
            "node 3 has not registered its key yet",
            "node 1 does not use TLS for connections to nodes 2, 3 yet",
            "node 3 is not responding",
        ];
        assert_eq!(explain(&state, &reports), expected);
        state.apply(&MetadataCommand::SetNodeKey { node: NodeId(3), key: NodeKey([3; 32]) }, 9);
        reports.values_mut().for_each(|reports| *reports = Some(Vec::new()));
        assert_eq!(explain(&state, &reports), Vec::<String>::new());
    }
}
