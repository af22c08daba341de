//! Groups: their offsets and their members.

use quorate_fake_kafka::GroupKind;
use quorate_kafka_client::Members;

use crate::cluster;

#[tokio::test]
async fn offsets_are_found_after_their_coordinator_has_moved_or_stopped() {
    for is_old in [false, true] {
        let (kafka, client) = cluster(3, 2);
        kafka.limit_to_kafka_2_3(is_old);
        for group in ["a", "b", "c"] {
            kafka.commit_offset(group, "t", 1, 60, "note");
        }
        assert_eq!(client.groups().await.unwrap(), ["a", "b", "c"]);
        for round in 0..3 {
            for group in ["a", "b", "c", "unknown"] {
                assert_eq!(client.group_offsets(group).await.unwrap(), kafka.group_offsets(group));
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
    assert!(client.group_offsets("g").await.unwrap_err().is_unstable());
    kafka.end_pending_offsets("g", true);
    assert_eq!(client.group_offsets("g").await.unwrap()[0].offset, 2);
}

#[tokio::test]
async fn every_kind_of_group_shows_whether_it_has_members() {
    let (kafka, client) = cluster(2, 1);
    let known = || Members { count: 2, topics: Some(["t".into(), "u".into()].into()) };
    let none = Members { count: 0, topics: Some([].into()) };
    assert_eq!(client.group_members("g").await.unwrap(), none);
    for (kind, expected) in [
        (GroupKind::Classic, known()),
        (GroupKind::Consumer, known()),
        (GroupKind::Connect, Members { count: 2, topics: None }),
        (GroupKind::Streams, Members { count: 1, topics: None }),
    ] {
        kafka.set_members("g", kind, &[&["t"], &["t", "u"]]);
        assert_eq!(client.group_members("g").await.unwrap(), expected);
        kafka.set_members("g", kind, &[]);
        assert_eq!(client.group_members("g").await.unwrap(), none);
    }
    kafka.limit_to_kafka_2_3(true);
    assert_eq!(client.group_members("unknown").await.unwrap(), none);
}
