//! The responses of the peer port to unknown and removed nodes in a cluster with mutual TLS.

use std::path::Path;

use crc32c::crc32c;
use quorate::{Address, ClusterId, Departure, NodeId};
use quorate_node::{Build, Expulsion};
use quorate_protocol::{
    connect_tcp,
    tls::{NodeCertificate, PeerTls},
};
use rcgen::{CertificateParams, KeyPair};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    time::timeout,
};

use crate::{
    nodes::{Nodes, metadata_leader},
    support::{PATIENCE, until},
};

/// The response to a removed node.
const REMOVED: u8 = 5;

fn tls(key: &KeyPair) -> PeerTls {
    let certificate = CertificateParams::default().self_signed(key).unwrap();
    PeerTls::new(&NodeCertificate::from_der([certificate.der().to_vec()], key.serialize_der()).unwrap()).unwrap()
}

/// Builds the first handshake message of a node, for RPCs (0) or appends (1). See
/// `node/cluster/src/peers/handshake.rs`.
fn hello(cluster: ClusterId, claims: Option<u64>, purpose: u8) -> [u8; 64] {
    let mut hello = [0; 64];
    hello[..8].copy_from_slice(b"QRTP\0\x07\0\x0a");
    hello[8] = purpose;
    hello[16..32].copy_from_slice(&cluster.0.to_be_bytes());
    hello[32..40].copy_from_slice(&claims.unwrap_or(0).to_be_bytes());
    let checksum = crc32c(&hello[..60]);
    hello[60..].copy_from_slice(&checksum.to_be_bytes());
    hello
}

/// Returns everything that the node sends until it closes the connection.
async fn told<S: AsyncRead + AsyncWrite + Unpin>(mut stream: S, hello: &[u8]) -> Vec<u8> {
    let mut said = Vec::new();
    let exchange = async {
        // The node may close the connection before it has read everything.
        drop(stream.write_all(hello).await);
        drop(stream.flush().await);
        drop(stream.read_to_end(&mut said).await);
    };
    timeout(PATIENCE, exchange).await.unwrap();
    said
}

/// Returns the node's response to a peer with this key.
async fn with_key(address: &Address, key: &PeerTls, hello: &[u8]) -> Vec<u8> {
    let stream = connect_tcp(address, PATIENCE).await.unwrap();
    // The node accepts the connection first, and then checks the key.
    let (stream, _) = timeout(PATIENCE, key.connect(stream)).await.unwrap().unwrap();
    told(stream, hello).await
}

fn saved_key(directory: &Path) -> KeyPair {
    let text = std::fs::read(directory.join("node.key")).unwrap();
    KeyPair::try_from(pem::parse(text).unwrap().contents()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_gets_no_byte_and_a_removed_node_is_refused_under_every_id() {
    let nodes = Nodes::start(|_| Build::default()).await;
    let client = nodes.client(1).await;
    let address = nodes.peer_address(1);
    let cluster = nodes.running(1).identity().unwrap().cluster;
    let stranger = tls(&KeyPair::generate().unwrap());

    // Without mutual TLS, the node responds to any peer.
    let mut stream = connect_tcp(&address, PATIENCE).await.unwrap();
    stream.write_all(&hello(cluster, None, 0)).await.unwrap();
    let mut answer = [0; 64];
    timeout(PATIENCE, stream.read_exact(&mut answer)).await.unwrap().unwrap();
    assert_eq!(&answer[..4], b"QRTP");

    nodes.seal().await;
    // The connection that was opened earlier is now closed.
    assert!(matches!(timeout(PATIENCE, stream.read(&mut answer)).await.unwrap(), Ok(0) | Err(_)));
    for (claims, purpose) in [(None, 0), (Some(2), 0), (Some(2), 1), (Some(7), 0)] {
        let hello = hello(cluster, claims, purpose);
        let plain = connect_tcp(&address, PATIENCE).await.unwrap();
        assert_eq!(told(plain, &hello).await, b"", "{claims:?} without TLS");
        assert_eq!(with_key(&address, &stranger, &hello).await, b"", "{claims:?} with another key");
    }

    // The metadata leader cannot be notified of its own removal, so remove another node.
    let gone = if metadata_leader(&client).await == 3 { 2 } else { 3 };
    client.remove_node(NodeId(gone), Some(Departure::Serving)).await.unwrap();
    let why = timeout(PATIENCE, nodes.running(gone).expelled()).await.unwrap();
    assert_eq!(why, Expulsion::Removed);
    until("the node is removed", async || client.cluster_info().await.unwrap().nodes.len() <= 2).await;
    let removed = tls(&saved_key(nodes.directory(gone)));
    for claims in [None, Some(1), Some(2), Some(3), Some(4)] {
        for purpose in [0, 1] {
            let said = with_key(&address, &removed, &hello(cluster, claims, purpose)).await;
            match claims == Some(gone) {
                true => assert_eq!((said.len(), said[8]), (64, REMOVED)),
                false => assert_eq!(said, b"", "{claims:?}"),
            }
        }
    }
    let guessed = hello(ClusterId(7), Some(gone), 0);
    assert_eq!(with_key(&address, &stranger, &guessed).await, b"", "not even the id of the cluster");
    nodes.stop_all().await;
}
