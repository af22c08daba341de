//! Tests of `Simulation`. The cookbook's tests show that it finds a bug and replays it.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use quorate::{Record, TopicConfig, TopicName};
use quorate_testing::{
    Cluster,
    simulation::{Failure, IS_SUPPORTED, Simulation},
};

fn one_node() -> Simulation {
    Simulation::new().cluster(Cluster::builder(1))
}

fn why_unusable(simulation: Simulation) -> String {
    let failure = simulation.run(async |_| Ok(())).unwrap_err();
    assert_eq!(failure.seed, None);
    failure.to_string()
}

#[test]
fn a_producer_that_retries_delivers_each_record_once_under_all_faults() -> Result<(), Failure> {
    Simulation::new().seeds(1..=2).faults_for(Duration::from_secs(60)).run(async |cluster| {
        let client = cluster.client().await?;
        let topic = TopicName::parse("orders")?;
        client.create_topic(&topic, TopicConfig::default()).await?;
        let producer = client.producer(&topic).delivery_timeout(Duration::from_secs(120)).build().await?;
        let send = async {
            for number in 0..50 {
                let delivery = producer.send(Record::new("one cup", 0).into()).await.unwrap();
                assert_eq!(delivery.await.unwrap().offset, number);
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        };
        Ok(cluster.with_faults(send).await?)
    })
}

#[test]
fn a_panic_that_needs_no_fault_is_reported_without_faults() {
    let failure = one_node().seeds(4..=9).run(async |_| panic!("the total is wrong")).unwrap_err();
    assert_eq!((failure.seed, failure.faults.len()), (Some(4), 0));
    assert!(failure.output.contains("the total is wrong"), "{failure}");
    assert_eq!(failure.replay, "SIMULATION_SEED=4 SIMULATION_FAULTS=0");
}

#[test]
fn a_test_that_hangs_fails() {
    if !IS_SUPPORTED {
        return println!("skipped: this test needs virtual time");
    }
    let hang = async |cluster: &mut quorate_testing::simulation::SimulatedCluster| {
        cluster.stop(1).await?;
        std::future::pending().await
    };
    let failure = one_node().run(hang).unwrap_err();
    assert!(failure.output.contains("did not end within 330s"), "{failure}");
}

#[test]
fn a_second_simulation_in_a_test_is_rejected() {
    one_node().seeds(1..=1).faults_for(Duration::ZERO).run(async |_| Ok(())).unwrap();
    assert!(why_unusable(one_node()).contains("only one simulation"));
}

#[tokio::test]
async fn a_simulation_inside_a_runtime_is_rejected() {
    assert!(why_unusable(one_node()).contains("use #[test]"));
}

#[test]
fn a_simulation_that_its_process_would_not_reach_does_not_pass() {
    let other = std::thread::Builder::new().name("worker".to_owned()).spawn(|| why_unusable(one_node()));
    assert!(other.unwrap().join().unwrap().contains("did not reach it"));
}

#[test]
fn a_simulation_that_injects_no_fault_does_not_pass() {
    assert!(why_unusable(one_node().seeds(1..=2)).contains("no seed injected a fault"));
}
