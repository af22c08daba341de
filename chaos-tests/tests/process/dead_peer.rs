//! The CPU time that idle nodes use while a peer is down.

use std::time::{Duration, Instant};

use quorate_chaos_tests::harness::{Cluster, NodeKind, alone, until};

const PARTITIONS: u32 = 3;
/// An idle node with a dead peer may use this much of a processor.
const PROCESSOR_SHARE_MAX: f64 = 0.25;

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: /proc")]
async fn a_dead_node_costs_the_idle_others_little() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let client = cluster.client().await;
    cluster.create_topic(&client, "orders", PARTITIONS).await;
    cluster.nodes[2].kill_9();
    until("the dead node is named", Duration::from_secs(10), async || {
        let health = cluster.cli().run(&["cluster", "health"], b"").await;
        if health.stderr.contains("node 3") { Ok(()) } else { Err(health.stderr) }
    })
    .await;
    let used = || cluster.nodes[..2].iter().map(|node| node.cpu_time()).collect::<Option<Vec<_>>>();
    let (Some(before), began) = (used(), Instant::now()) else { return };
    // This is the time of the measurement, not a wait for a condition.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let after = used().unwrap();
    let took = began.elapsed();
    for (after, before) in after.into_iter().zip(before) {
        let share = (after - before).as_secs_f64() / took.as_secs_f64();
        println!("a survivor uses {share:.2} of a processor");
        assert!(share <= PROCESSOR_SHARE_MAX, "a survivor uses {share:.2} of a processor with nothing to do");
    }
}
