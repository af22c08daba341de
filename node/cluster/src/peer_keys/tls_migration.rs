//! Moving the connections of a running cluster to TLS: each node replaces its own, one node after the other, and tells how far it is.
//!
//! Not here: the decision that the cluster is sealed (`cluster/planner/sealing.rs`).

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use quorate_cluster_config::NodeId;
use quorate_metadata::{Leaving, MetadataState, PeerSecurity};
use tokio::time::sleep;

use crate::{Member, peers::within};

/// The version of the peer protocol from which on nodes tell whom they reach without TLS.
const TOLD_SINCE: u16 = 10;
/// Between the nodes to which connections are moved: the replicas of only one pause at a time, for some milliseconds.
const PAUSE: Duration = Duration::from_millis(100);
/// Between two rounds over all nodes.
const ROUND: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Moves the connections that this node has opened, whenever the cluster moves.
pub(crate) async fn move_links(member: Arc<Member>) {
    let mut changes = member.keyring().changes();
    let mut complained = BTreeMap::new();
    loop {
        if changes.wait_for(|trusted| trusted.security == Some(PeerSecurity::Moving)).await.is_err() {
            return;
        }
        for node in others(&member) {
            match member.transport.secure(node).await {
                Ok(()) => _ = complained.remove(&node),
                Err(error) => {
                    let why = error.to_string();
                    if complained.get(&node) != Some(&why) {
                        tracing::warn!(%node, why, "cannot reach a node with TLS; the cluster goes on without until that works");
                        complained.insert(node, why);
                    }
                }
            }
            sleep(PAUSE).await;
        }
        sleep(ROUND).await;
    }
}

fn others(member: &Member) -> Vec<NodeId> {
    let mut nodes = member.directory.nodes();
    nodes.retain(|node| *node != member.identity.node);
    nodes
}

/// The nodes with which this one does not yet speak with TLS alone.
pub(crate) async fn reached_without_tls(member: &Member) -> Vec<NodeId> {
    let mut found = Vec::new();
    for node in others(member) {
        if !member.transport.is_secured(node).await {
            found.push(node);
        }
    }
    found
}

/// Why the cluster cannot be sealed yet, in words; nothing if it can.
pub async fn obstacles(member: &Arc<Member>) -> Vec<String> {
    let state = member.metadata.state();
    let nodes = state.nodes().filter(|row| row.leaving != Some(Leaving::Dead)).map(|row| row.id);
    let said = join_all(nodes.map(|node| async move { (node, ask(member, node).await) })).await;
    explain(&state, &said.into_iter().collect())
}

/// Whom a node reaches without TLS; `None` if it does not say.
async fn ask(member: &Member, node: NodeId) -> Option<Vec<NodeId>> {
    if node == member.identity.node {
        return Some(reached_without_tls(member).await);
    }
    let asked = async {
        let client = member.rpc.get(node).await.ok().filter(|client| client.version >= TOLD_SINCE)?;
        client.reached_without_tls(within(CALL_TIMEOUT)).await.ok()?.ok()
    };
    tokio::time::timeout(CALL_TIMEOUT, asked).await.ok()?
}

fn explain(state: &MetadataState, said: &BTreeMap<NodeId, Option<Vec<NodeId>>>) -> Vec<String> {
    let keyless = state.without_key().map(|node| format!("node {node} has not registered its key yet"));
    let of_node = |(node, said): (&NodeId, &Option<Vec<NodeId>>)| match said {
        None => Some(format!("node {node} does not answer")),
        Some(plain) => {
            let plain: Vec<String> =
                plain.iter().filter(|node| !state.is_shunned(**node)).map(NodeId::to_string).collect();
            let are = if plain.len() > 1 { "nodes" } else { "node" };
            let why = || format!("node {node} does not speak with TLS to {are} {} yet", plain.join(", "));
            (!plain.is_empty()).then(why)
        }
    };
    keyless.chain(said.iter().filter_map(of_node)).collect()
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
            let (node, metadata_replica) = (NodeId(id), ReplicaId(id));
            state.apply(&MetadataCommand::RegisterNode { node, metadata_replica, place, levels: LEVELS }, id);
            if id < 3 {
                state.apply(&MetadataCommand::SetNodeKey { node, key: NodeKey([id as u8; 32]) }, 3 + id);
            }
        }
        let mut said = BTreeMap::from([
            (NodeId(1), Some(vec![NodeId(2), NodeId(3)])),
            (NodeId(2), Some(Vec::new())),
            (NodeId(3), None),
        ]);
        let expected = [
            "node 3 has not registered its key yet",
            "node 1 does not speak with TLS to nodes 2, 3 yet",
            "node 3 does not answer",
        ];
        assert_eq!(explain(&state, &said), expected);
        state.apply(&MetadataCommand::SetNodeKey { node: NodeId(3), key: NodeKey([3; 32]) }, 9);
        said.values_mut().for_each(|said| *said = Some(Vec::new()));
        assert_eq!(explain(&state, &said), Vec::<String>::new());
    }
}
