//! Connections that fail repeatedly.

use std::time::Duration;

use crate::support::cluster::{PARTITION, TestCluster};

/// Shorter than many pauses after a failure, but far longer than a batch takes.
const BREAK_EVERY: Duration = Duration::from_millis(150);
const BREAKS: u32 = 40;
const BATCHES: i32 = 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_are_acknowledged_between_two_breaks_of_all_connections() {
    let cluster = TestCluster::start().await;
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    cluster.append(leader, 1, 0, 1, None).await.finish().await.unwrap();
    let appends = async {
        for sequence in 1..=BATCHES {
            cluster.append(leader, 1, sequence, 1, None).await.finish().await.unwrap();
        }
    };
    let breaks = async {
        for _ in 0..BREAKS {
            cluster.net.break_sessions();
            tokio::time::sleep(BREAK_EVERY).await;
        }
    };
    tokio::select! {
        biased;
        () = breaks => panic!("{BATCHES} batches were not acknowledged between {BREAKS} breaks"),
        () = appends => {}
    }
}
