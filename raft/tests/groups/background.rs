//! Background work beside appends.

use std::{
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::FutureExt;
use quorate_log_engine::BackgroundWork;

use crate::support::{
    clock::TestClock,
    cluster::{PARTITION, Setup, TestCluster, eventually},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_of_old_records_pauses_unless_it_would_fall_further_behind() {
    let clock = Arc::new(TestClock::default());
    let cluster = TestCluster::start_with(Setup { clock: clock.clone(), ..Setup::default() }).await;
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    let replica = cluster.partition(leader);
    let budget = cluster.engine(leader).background();
    let append = async |sequence| cluster.append(leader, 1, sequence, 4, None).await.finish().await.unwrap();
    append(0).await;
    append(4).await;
    let first_batch = replica.read(0, 1).await.unwrap();
    let pause_after_read = || {
        budget.spend(BackgroundWork::Replay, 1 << 50, Instant::now()).unwrap();
        replica.count_replay(&first_batch, 4);
        replica.replay_pause(4)
    };
    assert!(pause_after_read().is_none(), "the records are recent");
    clock.advance(Duration::from_secs(11));
    let mut pause = pin!(pause_after_read().unwrap());
    assert!(pause.as_mut().now_or_never().is_none() && replica.replay_pause(0).is_none());
    append(8).await;
    replica.wait_for(11).await;
    assert!(pause.now_or_never().is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn appends_throttle_the_background_work_of_followers() {
    let cluster = TestCluster::start().await;
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    let follower = cluster.all().into_iter().find(|node| *node != leader).unwrap();
    let is_throttled = async || {
        let sequence = cluster.partition(leader).next_sequence(1, 0).unwrap_or(0);
        cluster.append(leader, 1, sequence, 1, None).await.finish().await.unwrap();
        (cluster.engine(follower).background().step(1 << 20) < 1 << 20).then_some(())
    };
    eventually("its steps are small", is_throttled).await;
}
