//! The task that searches for nodes whose addresses have changed.
//!
//! A node that has moved registers its address in the metadata. That needs a metadata leader, and there is none if a
//! majority has moved. So while any node is missing, this task connects to every address at which it might be. The
//! handshake announces this node's address, and the node that was found connects back and announces its own.
//!
//! The addresses are only hints. The directory changes only when an authorized peer announces itself.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use quorate_cluster_config::{Address, NodeId};
use tokio::time::{sleep, timeout};

use crate::{
    JoinedNode,
    peers::{Purpose, announcement::ANNOUNCEMENTS_SINCE, connect, within},
};

/// The pause between two searches.
const PAUSE: Duration = Duration::from_secs(1);
/// The timeout for asking a node for addresses.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Searches for missing nodes at the configured addresses, and at those that the other nodes know.
pub(crate) async fn search_peers(joined: Arc<JoinedNode>) {
    // The node that responded at each address. A seed may be another name for the address of a node that is present.
    let mut found: BTreeMap<Address, NodeId> = BTreeMap::new();
    loop {
        sleep(PAUSE).await;
        let us = joined.identity.node;
        let others = joined.directory.nodes().into_iter().filter(|node| *node != us);
        let (present, missing): (Vec<_>, Vec<_>) = others.partition(|node| joined.peer_statuses.is_up(*node));
        if missing.is_empty() {
            continue;
        }
        let mut addresses = candidates(&joined, &present, &missing).await;
        found.retain(|address, node| addresses.contains(address) && (*node == us || present.contains(node)));
        addresses.retain(|address| !found.contains_key(address));
        let visits =
            addresses.into_iter().map(async |address| Some((address.clone(), visit(&joined, &address).await?)));
        found.extend(join_all(visits).await.into_iter().flatten());
    }
}

/// Returns the addresses at which a missing node might be. Its last address counts, because nodes may swap addresses.
async fn candidates(joined: &JoinedNode, present: &[NodeId], missing: &[NodeId]) -> BTreeSet<Address> {
    let config = &joined.config;
    let state = joined.metadata.state();
    let mut addresses: BTreeSet<_> = config.seeds.iter().chain(&config.join).cloned().collect();
    addresses.extend(missing.iter().filter_map(|node| joined.directory.get(*node)));
    addresses.extend(missing.iter().filter_map(|node| Some(state.node(*node)?.place.peer_address.clone())));
    let limit = joined.delays.extended(CALL_TIMEOUT);
    let hints = join_all(present.iter().map(|node| timeout(limit, ask(joined, *node, missing)))).await;
    addresses.extend(hints.into_iter().flatten().flatten().flat_map(|hints| hints.into_iter().take(missing.len())));
    for address in present.iter().filter_map(|node| joined.directory.get(*node)) {
        addresses.remove(&address);
    }
    addresses.remove(config.peer_advertised());
    addresses
}

/// Asks a node for the addresses of the missing nodes.
async fn ask(joined: &JoinedNode, node: NodeId, missing: &[NodeId]) -> Option<Vec<Address>> {
    let client = joined.rpc.get(node).await.ok().filter(|client| client.version >= ANNOUNCEMENTS_SINCE)?;
    client.peer_addresses(within(joined.delays.extended(CALL_TIMEOUT)), missing.to_vec()).await.ok()
}

/// Announces this node at an address. Returns the node that responded.
async fn visit(joined: &JoinedNode, address: &Address) -> Option<NodeId> {
    let connected = connect(&joined.net, address, joined.rpc.us(), None, Purpose::Rpc).await;
    connected.inspect_err(|error| joined.directory.record_rejection(error)).ok()?.1.node
}
