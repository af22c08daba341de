//! Groups: their offsets and their members.

use quorate_fake_kafka::GroupKind;
use quorate_kafka_client::{KafkaClient, Members, StableOffsets};
use quorate_kafka_protocol::ApiKey;

use crate::cluster;

async fn offsets(client: &KafkaClient, group: &str) -> StableOffsets {
    client.group_offsets(vec![group.into()], &["t".into()].into()).await.remove(group).unwrap().unwrap()
}

async fn members(client: &KafkaClient, group: &str) -> Members {
    client.group_members(vec![group.into()]).await.remove(group).unwrap().unwrap()
}

#[tokio::test]
async fn many_groups_share_their_requests_and_each_gets_its_own_result() {
    for is_old in [false, true] {
        let (kafka, client) = cluster(3, 1);
        kafka.limit_to_kafka_2_3(is_old);
        let kinds = [GroupKind::Classic, GroupKind::Consumer];
        for number in 0..1_000 {
            kafka.commit_offset(&number.to_string(), "t", 0, number as u64, "");
            kafka.set_members(&number.to_string(), kinds[number % 2], &vec![&["t"][..]; number % 3]);
        }
        let groups = Vec::from_iter(client.groups().await.unwrap().into_keys());
        let offsets = client.group_offsets(groups.clone(), &["t".into()].into()).await;
        let members = client.group_members(groups).await;
        for number in 0..1_000 {
            assert_eq!(offsets[&number.to_string()].as_ref().unwrap().offsets[0].offset, number as u64);
            assert_eq!(members[&number.to_string()].as_ref().unwrap().count, number % 3);
        }
        let apis =
            [ApiKey::FindCoordinator, ApiKey::OffsetFetch, ApiKey::DescribeGroups, ApiKey::ConsumerGroupDescribe];
        let requests: u64 = apis.into_iter().map(|api| kafka.request_count(api)).sum();
        assert!(requests < if is_old { 1_050 } else { 110 }, "{requests}");
    }
}

#[tokio::test]
async fn offsets_are_found_after_their_coordinator_has_moved_or_stopped() {
    for is_old in [false, true] {
        let (kafka, client) = cluster(3, 2);
        kafka.limit_to_kafka_2_3(is_old);
        for group in ["a", "b", "c"] {
            kafka.commit_offset(group, "t", 1, 60, "note");
        }
        assert_eq!(Vec::from_iter(client.groups().await.unwrap().into_keys()), ["a", "b", "c"]);
        for round in 0..3 {
            for group in ["a", "b", "c", "unknown"] {
                assert_eq!(offsets(&client, group).await.offsets, kafka.group_offsets(group));
            }
            if round == 0 { kafka.move_coordinators() } else { kafka.stop_broker(0) }
        }
    }
}

#[tokio::test]
async fn offsets_in_an_open_transaction_are_unstable() {
    let (kafka, client) = cluster(1, 1);
    kafka.commit_offset("g", "t", 0, 1, "");
    kafka.commit_pending_offset("g", "t", 0, 2, "");
    assert!(offsets(&client, "g").await.unstable.unwrap().is_unstable());
    kafka.end_pending_offsets("g", true);
    assert_eq!(offsets(&client, "g").await.offsets[0].offset, 2);
}

#[tokio::test]
async fn every_kind_of_group_shows_whether_it_has_members() {
    let (kafka, client) = cluster(2, 1);
    let known = || Members { count: 2, topics: Some(["t".into(), "u".into()].into()) };
    let none = Members { count: 0, topics: Some([].into()) };
    assert_eq!(members(&client, "g").await, none);
    for (kind, expected) in [
        (GroupKind::Classic, known()),
        (GroupKind::Consumer, known()),
        (GroupKind::Connect, Members { count: 2, topics: None }),
        (GroupKind::Streams, Members { count: 1, topics: None }),
    ] {
        kafka.set_members("g", kind, &[&["t"], &["t", "u"]]);
        assert_eq!(members(&client, "g").await, expected);
        kafka.set_members("g", kind, &[]);
        assert_eq!(members(&client, "g").await, none);
    }
    kafka.limit_to_kafka_2_3(true);
    assert_eq!(members(&client, "unknown").await, none);
}
