//! A leader finds damage in its own log while it reads entries for a follower.

use quorate::{Record, TopicConfig, TopicName};
use quorate_chaos_tests::{
    chaos::{log_directory, segment_files},
    harness::{Cluster, NodeKind, create_topic},
};

const MIB: usize = 1 << 20;

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_reads_damage_for_a_follower_runs_again_after_the_repair() {
    let mut cluster = Cluster::start_with(NodeKind::Simulated, 3, &[("QUORATE_LOG__TAIL_CACHE_BYTES", "4MiB")]).await;
    let (client, topic) = (cluster.client().await, TopicName::parse("orders").unwrap());
    let config = TopicConfig { partitions: 1, segment_bytes: MIB as u64, ..TopicConfig::default() };
    create_topic(&client, &topic, config).await.unwrap();
    let leader = async || client.topic(&topic).await.unwrap().partitions[0].leader.unwrap();
    let follower = leader().await.0 as usize % 3;
    cluster.nodes[follower].kill_9();
    // More than the leader keeps in memory.
    for _ in 0..32 {
        client.append(&topic).partition(0).records([Record::new(vec![7; MIB / 4], 0)]).await.unwrap();
    }

    let (leader, replicas) = (leader().await, client.topic(&topic).await.unwrap().partitions.remove(0).replicas);
    let (node, replica) =
        (&cluster.nodes[leader.0 as usize - 1], replicas.iter().find(|replica| replica.node == leader));
    let segments = segment_files(&*node.files(), &log_directory(&node.data_dir, replica.unwrap().id)).unwrap();
    node.alter_file(&segments[1], |bytes| bytes.truncate(MIB / 2)).unwrap();
    cluster.nodes[follower].start();

    cluster.wait_until_replicas_agree(&client, &topic).await;
    let info = client.topic(&topic).await.unwrap();
    assert!(info.partitions[0].replicas.iter().all(|replica| replica.log_end_offset == 32), "{info:?}");
    if quorate_testing::simulation::is_simulated() {
        let log = cluster.nodes[leader.0 as usize - 1].log();
        assert!(log.contains("restarting a stopped replica"), "{log}");
    }
}
