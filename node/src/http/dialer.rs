//! Connections to all nodes in the name of somebody whom this one has let in.

use std::sync::Arc;

use futures::future::BoxFuture;
use quorate::{Address, ByteStream};
use quorate_cluster_config::NodeId;
use quorate_node_broker::Broker;
use quorate_node_cluster::{
    Member,
    net::Stream,
    peers::{HandshakeError, Purpose, connect},
};
use tokio::runtime::Handle;

use crate::native::forwarded::ForwardedClient;

/// Bytes that may wait in each direction of a connection to this node itself.
const BUFFER_BYTES: usize = 64 << 10;

/// Connects a client to the nodes.
#[derive(Debug)]
pub(super) struct Dialer {
    pub(super) broker: Arc<Broker>,
    /// The threads that serve clients.
    pub(super) main: Handle,
    /// The client, but for what this node knows of the metadata when it connects.
    pub(super) client: ForwardedClient,
}

impl quorate::Dialer for Dialer {
    fn dial<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, Result<Box<dyn ByteStream>, String>> {
        Box::pin(async move {
            let member = self.broker.cluster.member().ok_or("the node is not part of a cluster yet")?;
            let metadata_index = member.metadata.applied_end().borrow().saturating_sub(1);
            let introduction = ForwardedClient { metadata_index, ..self.client.clone() };
            match other_node(member, address)? {
                None => Ok(Box::new(self.here(introduction)) as Box<dyn ByteStream>),
                Some(node) => Ok(Box::new(elsewhere(member, node, &introduction).await?) as Box<dyn ByteStream>),
            }
        })
    }
}

impl Dialer {
    fn here(&self, introduction: ForwardedClient) -> tokio::io::DuplexStream {
        let (near, far) = tokio::io::duplex(BUFFER_BYTES);
        self.main.spawn(introduction.serve(self.broker.clone(), Box::new(far)));
        near
    }
}

/// The node with this client address; `None` for this one.
fn other_node(member: &Member, address: &Address) -> Result<Option<NodeId>, String> {
    if address == member.config.advertised() {
        return Ok(None);
    }
    let state = member.metadata.state();
    let node = state.nodes().find(|node| node.place.client_address == *address).map(|node| node.id);
    let node = node.ok_or("no node of the cluster has this address any more")?;
    Ok(Some(node).filter(|node| *node != member.identity.node))
}

async fn elsewhere(member: &Member, node: NodeId, introduction: &ForwardedClient) -> Result<Stream, String> {
    let address = member.directory.get(node).ok_or_else(|| format!("the address of node {node} is not known"))?;
    let connected = connect(&member.net, &address, member.rpc.us(), Some(node), Purpose::Client).await;
    let (mut link, _) = connected.map_err(|error| match error.source {
        HandshakeError::Version { .. } => {
            format!("node {node} runs an older build, which takes no clients from other nodes: upgrade all nodes first")
        }
        _ => error.to_string(),
    })?;
    introduction.send(&mut link.stream).await.map_err(|error| error.to_string())?;
    Ok(link.stream)
}
