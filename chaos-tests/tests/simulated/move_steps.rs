//! The metadata leader is killed in each phase of a reassignment, and the reassignment continues.
//!
//! Each persisted step has its own test. The file does not compile if one is missing.

use std::time::{Duration, Instant};

use quorate::{Client, Departure, MoveState, NodeId, TopicConfig, TopicName};
use quorate_chaos_tests::harness::{Cluster, NodeKind, Reader, Writers, assert_exactly_once, connect, until};
use quorate_metadata::MoveStep;

use crate::{WITHIN, is_real_time, wait_until_idle};

const PARTITIONS: u32 = 24;
/// The number of times that a test may retry if the leader died too late for the step.
const ATTEMPTS: u32 = 5;
const LOOK_INTERVAL: Duration = Duration::from_millis(3);

macro_rules! killed_while {
    ($($step:ident: $name:ident,)*) => {
        $(
            #[tokio::test(flavor = "multi_thread")]
            async fn $name() {
                the_metadata_leader_is_killed_during(MoveStep::$step).await;
            }
        )*

        /// The state that clients see for a step. The `match` also proves that each step has a test.
        fn state_of(step: MoveStep) -> MoveState {
            match step {
                $(MoveStep::$step => MoveState::$step,)*
            }
        }
    };
}

killed_while! {
    Adding: replicas_are_added,
    CatchingUp: replicas_catch_up,
    Switching: replicas_are_switched,
    TakingBack: replicas_are_taken_back,
}

/// The number of moves that are at a step.
async fn at_step(client: &Client, step: MoveStep) -> usize {
    let Ok(tasks) = client.tasks().await else { return 0 };
    tasks.moves.iter().filter(|info| info.state == state_of(step)).count()
}

async fn metadata_leader(client: &Client) -> Option<usize> {
    let info = client.cluster_info().await.ok()?;
    info.metadata_leader.map(|node| node.0 as usize - 1)
}

/// Kills the metadata leader as soon as a move is at this step. Returns the victim, and whether the other nodes still
/// saw the step afterwards: then no new leader had continued the move yet. `begin` is called once the step can be
/// observed.
async fn kill_at(cluster: &mut Cluster, step: MoveStep, begin: impl AsyncFnOnce()) -> Option<(bool, usize)> {
    let client = cluster.client().await;
    let victim = metadata_leader(&client).await?;
    let others: Vec<String> = cluster
        .nodes
        .iter()
        .enumerate()
        .filter(|(at, _)| *at != victim)
        .map(|(_, node)| node.client_address())
        .collect();
    let others = connect(&others.join(","), Duration::from_secs(15)).await;
    begin().await;
    let deadline = Instant::now() + WITHIN;
    while at_step(&others, step).await == 0 {
        assert!(Instant::now() < deadline, "no move came to the step {step:?}");
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
    cluster.nodes[victim].kill_9();
    let left = at_step(&others, step).await;
    Some((left > 0, victim))
}

async fn the_metadata_leader_is_killed_during(step: MoveStep) {
    if is_real_time() {
        return;
    }
    // A low speed, so that moves stay at each step for a moment.
    let settings = [("QUORATE_RAFT__CATCH_UP_BYTES_PER_SECOND", "1MiB")];
    let mut cluster = Cluster::start_with(NodeKind::Simulated, 4, &settings).await;
    let client = cluster.client().await;
    let topic: TopicName = "orders".parse().unwrap();
    let config = TopicConfig { partitions: PARTITIONS, replication_factor: 3, ..TopicConfig::default() };
    client.create_topic(&topic, config).await.unwrap();
    // Three of the four nodes vote, but not the one that leaves.
    until("nodes 1 to 3 vote", WITHIN, async || {
        let info = client.cluster_info().await.map_err(|error| error.to_string())?;
        let voters: Vec<u64> = info.nodes.iter().filter(|node| node.metadata_voter).map(|node| node.id.0).collect();
        let led = info.metadata_leader.is_some_and(|leader| voters.contains(&leader.0));
        if voters == [1, 2, 3] && led { Ok(()) } else { Err(format!("{voters:?}, led by {:?}", info.metadata_leader)) }
    })
    .await;
    let writers = Writers::start(&cluster, &topic, 0, 3, PARTITIONS).await;
    let reader = Reader::start(&cluster, &topic).await;
    writers.wait_for_progress().await;

    let mut stays = false;
    for attempt in 1.. {
        assert!(attempt <= ATTEMPTS, "each time the move had gone on before the leader was dead");
        // By this client, so that no node answers it from older metadata: a killed one restarts with those, and has no
        // tasks.
        let remove = async || client.remove_node(NodeId(4), Some(Departure::Serving)).await.unwrap();
        if step == MoveStep::TakingBack {
            remove().await;
            until("some moves are under way", WITHIN, async || match client.tasks().await {
                Ok(tasks) if !tasks.moves.is_empty() => Ok(()),
                other => Err(format!("{other:?}")),
            })
            .await;
            let canceling = cluster.client().await;
            let mut cancel = tokio::task::JoinSet::new();
            let begin = async || drop(cancel.spawn(async move { canceling.remove_node(NodeId(4), None).await }));
            stays = true;
            let killed = kill_at(&mut cluster, step, begin).await;
            cancel.join_next().await;
            if settle(&mut cluster, killed).await {
                break;
            }
            continue;
        }
        let killed = kill_at(&mut cluster, step, remove).await;
        if settle(&mut cluster, killed).await {
            break;
        }
    }
    // The response to the cancellation may have been lost with its node.
    if stays {
        client.remove_node(NodeId(4), None).await.unwrap();
    }
    wait_until_idle(&client).await;
    writers.wait_for_progress().await;
    let nodes: Vec<u64> = client.cluster_info().await.unwrap().nodes.iter().map(|node| node.id.0).collect();
    assert_eq!(nodes, if stays { vec![1, 2, 3, 4] } else { vec![1, 2, 3] });
    let partitions = client.topic(&topic).await.unwrap().partitions;
    assert!(partitions.iter().all(|partition| partition.replicas.len() == 3), "{partitions:?}");
    let journal = writers.stop().await;
    reader.finish("the whole time", &journal).await;
    assert_exactly_once("afterwards", &cluster, &topic, &journal).await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
}

/// Restarts the killed node. Returns whether it had died in time.
async fn settle(cluster: &mut Cluster, killed: Option<(bool, usize)>) -> bool {
    let Some((in_time, victim)) = killed else { return false };
    cluster.nodes[victim].start();
    in_time
}
