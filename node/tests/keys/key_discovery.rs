//! Key discovery under mutual TLS: a node lacks the key of a peer that joined while it was down.

use std::sync::Arc;

use quorate::{NodeId, TopicConfig, TopicName};
use quorate_metadata::{PeersRow, Row};
use quorate_node::Build;
use quorate_raft::KvBatch;
use tokio::time::timeout;

use crate::{
    nodes::{Nodes, metadata_leader},
    support::{PATIENCE, until},
};

/// The store entries that contain node keys: the keyring in use, and the metadata row. See
/// `node/cluster/src/peers/keyring.rs` and `raft/src/metadata/machine.rs`.
const TRUSTED: &[u8] = b"np";
const ROW: &[u8] = b"mrp\0\0\0\0\0\0\0\0";

#[tokio::test(flavor = "multi_thread")]
async fn a_node_learns_the_key_of_the_leader_from_the_others() {
    let mut nodes = Nodes::start(|_| Build::default()).await;
    nodes.seal().await;
    let leader = metadata_leader(&nodes.client(1).await).await;
    let (behind, other) = if leader == 3 { (2, 1) } else { (3, 3 - leader) };
    let store = nodes.store(behind);
    let is_sealed = |saved: &[u8]| bincode::deserialize::<PeersRow>(saved).unwrap().is_sealed();
    // A node saves its keyring shortly after its metadata changes.
    until("the node saves its keyring", async || store.get(TRUSTED).unwrap().is_some_and(|saved| is_sealed(&saved)))
        .await;
    nodes.stop(behind).await;
    let mut row: PeersRow = bincode::deserialize(&store.get(TRUSTED).unwrap().unwrap()).unwrap();
    assert!(row.is_sealed() && row.keys.remove(&NodeId(leader)).is_some());
    row.revision -= 1;
    let saved = bincode::serialize(&Row::Peers(Arc::new(row.clone()))).unwrap();
    assert!(store.get(ROW).unwrap().is_some());
    let rows = KvBatch::default().put(TRUSTED.to_vec(), bincode::serialize(&row).unwrap()).put(ROW.to_vec(), saved);
    store.write(rows).unwrap();
    store.flush().unwrap();

    nodes.start_again(behind).await;
    // It can learn about a new topic only from the leader.
    let topic = TopicName::parse("news").unwrap();
    nodes.client(other).await.create_topic(&topic, TopicConfig::default()).await.unwrap();
    nodes.until_up(3).await;
    let client = nodes.client(behind).await;
    let heard = async { while client.topic(&topic).await.is_err() {} };
    timeout(PATIENCE, heard).await.unwrap();
    nodes.stop_all().await;
}
