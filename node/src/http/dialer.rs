//! Connects to any node on behalf of an HTTP client that this node has admitted.

use std::sync::Arc;

use futures::future::BoxFuture;
use quorate::{Address, ByteStream};
use quorate_cluster_config::NodeId;
use quorate_node_broker::Broker;
use quorate_node_cluster::{
    JoinedNode,
    net::Stream,
    peers::{HandshakeError, Purpose, connect},
};
use tokio::runtime::Handle;

use crate::listener::forwarded::ForwardedClient;

/// The buffer size, per direction, of an in-memory connection to this node.
const BUFFER_BYTES: usize = 64 << 10;

/// Connects a client to the nodes.
#[derive(Debug)]
pub(super) struct Dialer {
    pub(super) broker: Arc<Broker>,
    /// The node's main runtime.
    pub(super) main: Handle,
    /// The client to forward. `metadata_index` is filled in for each connection.
    pub(super) client: ForwardedClient,
}

impl quorate::Dialer for Dialer {
    fn dial<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, Result<Box<dyn ByteStream>, String>> {
        Box::pin(async move {
            let joined = self.broker.cluster.joined().ok_or("the node is not part of a cluster yet")?;
            let metadata_index = joined.metadata.applied_end().borrow().saturating_sub(1);
            let client = ForwardedClient { metadata_index, ..self.client.clone() };
            match other_node(joined, address)? {
                None => Ok(Box::new(self.connect_local(client)) as Box<dyn ByteStream>),
                Some(node) => Ok(Box::new(connect_remote(joined, node, &client).await?) as Box<dyn ByteStream>),
            }
        })
    }
}

impl Dialer {
    fn connect_local(&self, client: ForwardedClient) -> tokio::io::DuplexStream {
        let (near, far) = tokio::io::duplex(BUFFER_BYTES);
        self.main.spawn(client.serve(self.broker.clone(), Box::new(far)));
        near
    }
}

/// Returns the node with this client address, or `None` if it is this node.
fn other_node(joined: &JoinedNode, address: &Address) -> Result<Option<NodeId>, String> {
    if address == joined.config.advertised() {
        return Ok(None);
    }
    let state = joined.metadata.state();
    // A node that has lost its disk stays registered beside its successor for a while.
    let at_address = state.nodes().filter(|node| node.place.client_address == *address).map(|node| node.id);
    let node = at_address.max_by_key(|node| (joined.peer_statuses.is_up(*node), *node));
    let node = node.ok_or("this address no longer belongs to a node of the cluster")?;
    Ok(Some(node).filter(|node| *node != joined.identity.node))
}

async fn connect_remote(joined: &JoinedNode, node: NodeId, client: &ForwardedClient) -> Result<Stream, String> {
    let address = joined.directory.get(node).ok_or_else(|| format!("the address of node {node} is not known"))?;
    let connected = connect(&joined.net, &address, joined.rpc.us(), Some(node), Purpose::Client).await;
    let (mut link, _) = connected.map_err(|error| match error.source {
        HandshakeError::Version { .. } => {
            format!("node {node} runs an older build that does not accept forwarded clients: upgrade all nodes first")
        }
        _ => error.to_string(),
    })?;
    client.send(&mut link.stream).await.map_err(|error| error.to_string())?;
    Ok(link.stream)
}
