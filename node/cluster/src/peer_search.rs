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
    Member,
    peers::{Purpose, announcement::ANNOUNCEMENTS_SINCE, connect, within},
};

/// The pause between two searches.
const PAUSE: Duration = Duration::from_secs(1);
/// The timeout for asking a node for addresses.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Searches for missing nodes at the configured addresses, and at those that the other nodes know.
pub(crate) async fn search_peers(member: Arc<Member>) {
    // The node that responded at each address. A seed may be another name for the address of a node that is present.
    let mut found: BTreeMap<Address, NodeId> = BTreeMap::new();
    loop {
        sleep(PAUSE).await;
        let us = member.identity.node;
        let others = member.directory.nodes().into_iter().filter(|node| *node != us);
        let (present, missing): (Vec<_>, Vec<_>) = others.partition(|node| member.peer_statuses.is_up(*node));
        if missing.is_empty() {
            continue;
        }
        let mut addresses = candidates(&member, &present, &missing).await;
        found.retain(|address, node| addresses.contains(address) && (*node == us || present.contains(node)));
        addresses.retain(|address| !found.contains_key(address));
        let visits =
            addresses.into_iter().map(async |address| Some((address.clone(), visit(&member, &address).await?)));
        found.extend(join_all(visits).await.into_iter().flatten());
    }
}

/// Returns the addresses at which a missing node might be. Its last address counts, because nodes may swap addresses.
async fn candidates(member: &Member, present: &[NodeId], missing: &[NodeId]) -> BTreeSet<Address> {
    let config = &member.config;
    let state = member.metadata.state();
    let mut addresses: BTreeSet<_> = config.seeds.iter().chain(&config.join).cloned().collect();
    addresses.extend(missing.iter().filter_map(|node| member.directory.get(*node)));
    addresses.extend(missing.iter().filter_map(|node| Some(state.node(*node)?.place.peer_address.clone())));
    let limit = member.delays.extended(CALL_TIMEOUT);
    let hints = join_all(present.iter().map(|node| timeout(limit, ask(member, *node, missing)))).await;
    addresses.extend(hints.into_iter().flatten().flatten().flat_map(|hints| hints.into_iter().take(missing.len())));
    for address in present.iter().filter_map(|node| member.directory.get(*node)) {
        addresses.remove(&address);
    }
    addresses.remove(config.peer_advertised());
    addresses
}

/// Asks a node for the addresses of the missing nodes.
async fn ask(member: &Member, node: NodeId, missing: &[NodeId]) -> Option<Vec<Address>> {
    let client = member.rpc.get(node).await.ok().filter(|client| client.version >= ANNOUNCEMENTS_SINCE)?;
    client.peer_addresses(within(member.delays.extended(CALL_TIMEOUT)), missing.to_vec()).await.ok()
}

/// Announces this node at an address. Returns the node that responded.
async fn visit(member: &Member, address: &Address) -> Option<NodeId> {
    let connected = connect(&member.net, address, member.rpc.us(), None, Purpose::Rpc).await;
    connected.inspect_err(|error| member.directory.record_rejection(error)).ok()?.1.node
}
