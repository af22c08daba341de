//! The console of a node that receives metadata later than the other nodes.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use quorate::{Address, NodeId};
use quorate_node::{BoxFuture, Listener, Net, Stream, TcpNet};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy, duplex, split},
    time::sleep,
};

use crate::{
    exchange::{ask, status},
    support::{NodeBuilder, TestCluster, until},
};

const DELAY: Duration = Duration::from_millis(50);
const BUFFER_BYTES: usize = 64 << 10;

/// Delays the data that arrives at one listening address.
#[derive(Debug)]
struct DelayingNet(Address);

impl Net for DelayingNet {
    fn listen<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let listener = TcpNet.listen(address).await?;
            Ok(if *address == self.0 { Box::new(DelayingListener(listener)) } else { listener })
        })
    }

    fn connect<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, io::Result<Stream>> {
        TcpNet.connect(address)
    }
}

struct DelayingListener(Box<dyn Listener>);

impl Listener for DelayingListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>> {
        Box::pin(async move {
            let (remote, from) = self.0.accept().await?;
            let (accepted, local) = duplex(BUFFER_BYTES);
            tokio::spawn(relay(remote, Box::new(local)));
            Ok((Box::new(accepted) as Stream, from))
        })
    }
}

/// Forwards data in both directions until either side closes, with a delay towards `local`.
async fn relay(remote: Stream, local: Stream) {
    let (mut from_remote, mut to_remote) = split(remote);
    let (mut from_local, mut to_local) = split(local);
    let incoming = async {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let Ok(count @ 1..) = from_remote.read(&mut buffer).await {
            sleep(DELAY).await;
            if to_local.write_all(&buffer[..count]).await.is_err() {
                break;
            }
        }
    };
    tokio::select! {
        () = incoming => {}
        _ = copy(&mut from_local, &mut to_remote) => {}
    }
}

fn with_delayed_peers(node: NodeBuilder) -> NodeBuilder {
    let mut peer_address = None;
    let node = node.configure(|config| peer_address = Some(config.peer_listen.clone()));
    node.with_net(Arc::new(DelayingNet(peer_address.unwrap())))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_after_a_form_shows_the_change_whichever_node_has_executed_it() {
    let cluster =
        TestCluster::start(3, |index, node| if index == 0 { with_delayed_peers(node).with_http() } else { node }).await;
    cluster.until_up(3).await;
    let client = cluster.nodes[0].client().await;
    client.drain_node(NodeId(1), true).await.unwrap();
    until("another node leads the metadata", async || {
        client.cluster_info().await.unwrap().metadata_leader.is_some_and(|leader| leader != NodeId(1))
    })
    .await;

    let console = cluster.nodes[0].http_address();
    // The client of the console discovers the other nodes, and then turns to the next one after each error.
    assert_eq!(status(&ask(&console, "GET /v1/topics", "", "").await), 200);
    for _ in &cluster.nodes {
        assert_eq!(status(&ask(&console, "GET /v1/topics/missing", "", "").await), 404);
        for (action, is_drained) in [("drain", true), ("undrain", false)] {
            let response = ask(&console, &format!("POST /console/nodes/2/{action}"), "", "").await;
            assert_eq!(status(&response), 303, "{response}");
            let page = ask(&console, "GET /console/nodes", "", "").await;
            assert_eq!(status(&page), 200, "{page}");
            assert_eq!(page.contains("/console/nodes/2/undrain"), is_drained, "after {action}: {page}");
        }
    }
}
