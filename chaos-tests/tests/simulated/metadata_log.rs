//! Applied entries of the metadata log are purged. A node that joins later receives a snapshot instead.

use std::{path::PathBuf, time::Duration};

use futures::{StreamExt, stream};
use quorate::{NodeState, ReplicaId, TopicAlteration};
use quorate_chaos_tests::{
    chaos::{log_directory, segment_files},
    harness::{Cluster, Node, NodeKind, WayIn, connect, until},
};

use crate::WITHIN;

/// Enough for more than one segment of the metadata log: each change takes some 200 bytes of a MiB.
const CHANGES: u64 = 9_000;
const AT_ONCE: usize = 64;

/// The segments of a node's metadata log. The id of its replica is the node's number.
fn segments(node: &Node, number: u64) -> Vec<PathBuf> {
    segment_files(&*node.files(), &log_directory(&node.data_dir, ReplicaId(number))).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_joins_after_the_metadata_log_was_given_up() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", 3).await;
    let first: Vec<_> = (1..).zip(&cluster.nodes).map(|(number, node)| segments(node, number)[0].clone()).collect();
    let change = async |number: u64| {
        let alteration = TopicAlteration::default().retention_time(Some(Duration::from_secs(3_600 + number)));
        client.alter_topic(&topic, &alteration).await.unwrap();
    };
    stream::iter(0..CHANGES).for_each_concurrent(AT_ONCE, change).await;
    let last = TopicAlteration::default().retention_time(Some(Duration::from_secs(7_777)));
    client.alter_topic(&topic, &last).await.unwrap();
    for ((number, node), first) in (1..).zip(&cluster.nodes).zip(&first) {
        let purged = async || match segments(node, number) {
            segments if segments.contains(first) => Err(format!("{segments:?}")),
            _ => Ok(()),
        };
        until("the first segment is deleted", WITHIN, purged).await;
    }

    // A node that joins knows all decisions, and so do all nodes after a restart.
    let seed = cluster.nodes[0].peer_address();
    cluster.start_another(WayIn::Join(seed));
    let up = async |cluster: &Cluster| {
        let info = cluster.client().await.cluster_info().await.map_err(|error| error.to_string())?;
        let up = info.nodes.iter().filter(|node| node.state == NodeState::Up).count();
        if up == 4 { Ok(()) } else { Err(format!("{:?}", info.nodes)) }
    };
    until("node 4 is there", WITHIN, async || up(&cluster).await).await;
    for node in &mut cluster.nodes {
        node.kill_9();
    }
    cluster.nodes.iter_mut().for_each(Node::start);
    until("all are back", WITHIN, async || up(&cluster).await).await;
    // A node answers from its applied state, which may be complete a moment after the node is up.
    for node in &cluster.nodes {
        let client = connect(&node.client_address(), WITHIN).await;
        let knows = async || {
            let known = client.topic(&topic).await.map_err(|error| error.to_string())?.config.retention_time;
            if known == Some(Duration::from_secs(7_777)) { Ok(()) } else { Err(format!("it knows {known:?}")) }
        };
        until("the node knows the last change", WITHIN, knows).await;
    }
}
