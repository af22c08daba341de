//! `quorate-node recover-metadata` and `quorate topic recover`, after a majority of the nodes is permanently lost.

use std::time::Duration;

use quorate::NodeState;
use quorate_chaos_tests::harness::{
    Cli, Cluster, NodeKind, Ran, WayIn, Writers, alone, assert_exactly_once, binary, recommended, try_connect, until,
    wait_until_healthy,
};

const PARTITIONS: u32 = 6;
const WITHIN: Duration = Duration::from_secs(40);

fn ok(ran: Ran) -> String {
    let said = String::from_utf8(ran.stdout).unwrap();
    assert_eq!(ran.code, Some(0), "{}: {said}{}", ran.command, ran.stderr);
    said
}

#[tokio::test(flavor = "multi_thread")]
async fn the_metadata_go_on_from_one_node_when_their_majority_is_gone() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", PARTITIONS).await;
    let mut journal = Writers::run(&cluster, &topic, 0, 2, PARTITIONS).await;
    cluster.wait_until_replicas_agree(&client, &topic).await;

    let rescue = |cluster: &Cluster, arguments: &'static [&'static str]| {
        let data_dir = cluster.nodes[0].data_dir.display().to_string();
        async move {
            let command = ["recover-metadata", "--data-dir", &data_dir];
            Cli::of(&binary("quorate-node")).run(&[&command, arguments].concat(), b"").await
        }
    };
    let running = rescue(&cluster, &["--lost", "2,3", "--accept-data-loss"]).await;
    assert!(running.code == Some(1) && running.stderr.contains("in use"), "{running:?}");
    for node in [1, 2] {
        cluster.nodes[node].kill_9();
        cluster.nodes[node].wipe().unwrap();
    }
    cluster.nodes[0].stop().await;
    let needless = rescue(&cluster, &["--lost", "3", "--accept-data-loss"]).await;
    assert!(needless.code == Some(1) && needless.stderr.contains("nodes 1, 2 are a majority"), "{needless:?}");
    let itself = rescue(&cluster, &["--lost", "1,2"]).await;
    assert!(itself.code == Some(1) && itself.stderr.contains("cannot be listed in --lost"), "{itself:?}");
    let told = ok(rescue(&cluster, &["--lost", "2,3"]).await);
    assert!(told.contains("nothing was changed") && told.contains("topics known: 1"), "{told}");
    let done = ok(rescue(&cluster, &["--lost", "2,3", "--accept-data-loss"]).await);
    assert!(done.contains("the metadata was recovered from this node"), "{done}");

    cluster.nodes[0].start();
    // The other nodes do not belong to the cluster any more. Two new ones replace them.
    cluster.nodes.truncate(1);
    let seed = cluster.nodes[0].peer_address();
    for _ in 0..2 {
        cluster.start_another(WayIn::Join(seed.clone()));
    }
    let servers = cluster.servers();
    let joined = async || {
        let client = try_connect(&servers, Duration::from_secs(2)).await?;
        let info = client.cluster_info().await.map_err(|error| error.to_string())?;
        let up = info.nodes.iter().filter(|node| node.state == NodeState::Up).count();
        if up == 3 { Ok(info) } else { Err(format!("{:?}", info.nodes)) }
    };
    let info = until("two new nodes are there", WITHIN, joined).await;
    assert!(info.metadata_recoveries.len() == 1 && info.metadata_recoveries[0].lost.len() == 2, "{info:?}");
    let done = done.replace("TOPIC", "orders");
    let recover = [recommended(&done, "topic recover"), vec!["--accept-data-loss"]].concat();
    // The command is rejected while the node is still opening its replicas.
    let recovered = async || {
        let ran = cluster.cli().run(&recover, b"").await;
        if ran.stderr.contains("wait and try again") { Err(ran.stderr) } else { Ok(ok(ran)) }
    };
    let done = until("the topic is recovered", WITHIN, recovered).await;
    assert_eq!(done.matches(": recovered from replica").count(), PARTITIONS as usize, "{done}");
    journal.append(Writers::run(&cluster, &topic, 10, 2, PARTITIONS).await);
    wait_until_healthy(&cluster.client().await).await;
    // All replicas had every record when the majority was lost, so nothing is missing.
    assert_exactly_once("afterwards", &cluster, &topic, &journal).await;
    let info = ok(cluster.cli().run(&["cluster", "info"], b"").await);
    assert!(info.contains("metadata was recovered from node 1 alone; abandoned: nodes 2, 3"), "{info}");
    let described = ok(cluster.cli().run(&["topic", "describe", "orders"], b"").await);
    assert_eq!(described.matches("from node 1 alone, with log end offset").count(), PARTITIONS as usize, "{described}");
}
