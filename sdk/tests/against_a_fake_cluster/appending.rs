//! One-off appends, without a producer.

use std::time::Duration;

use quorate::{Appended, ErrorCode, Record, partition_of_key};

use crate::cluster::{FakeCluster, orders};

fn records(values: &[&str]) -> Vec<Record> {
    values.iter().map(|value| Record::new((*value).to_owned(), 0)).collect()
}

fn values(cluster: &FakeCluster) -> Vec<Vec<String>> {
    cluster.state().partitions.iter().map(|partition| partition.values()).collect()
}

#[tokio::test]
async fn records_go_into_one_batch_and_each_call_goes_on_with_a_free_producer() {
    let cluster = FakeCluster::start(3, 1).await;
    let client = cluster.client().await;
    let appended = client.append(&orders()).records(records(&["a", "b"])).records(records(&["c"])).await.unwrap();
    assert_eq!(appended, Appended { partition: 0, first_offset: 0, count: 3, duplicate: false });
    assert_eq!(cluster.state().partitions[0].batches.len(), 1);
    for first_offset in 3..10 {
        assert_eq!(client.append(&orders()).records(records(&["d"])).await.unwrap().first_offset, first_offset);
    }
    assert_eq!(cluster.state().producer_ids, 1, "a partition remembers a limited number of producers");
}

#[tokio::test]
async fn appends_at_the_same_time_have_producers_of_their_own() {
    let cluster = FakeCluster::start(3, 1).await;
    let client = cluster.client().await;
    for _ in 0..3 {
        let calls = (0..20).map(|_| async { client.append(&orders()).records(records(&["a"])).await });
        assert!(futures::future::join_all(calls).await.iter().all(Result::is_ok));
    }
    assert_eq!(values(&cluster)[0].len(), 60);
    assert!(cluster.state().producer_ids <= 20, "{} producers", cluster.state().producer_ids);
}

#[tokio::test]
async fn one_whose_answer_was_lost_is_sent_again_and_appended_once() {
    let cluster = FakeCluster::start(3, 1).await;
    let client = cluster.client().await;
    for offset in 0..3 {
        cluster.state().lose_produce_answers = 2;
        let appended = client.append(&orders()).records(records(&["a"])).expect_end(offset).await.unwrap();
        assert_eq!((appended.first_offset, appended.duplicate), (offset, true));
    }
    assert_eq!(values(&cluster), [["a", "a", "a"]]);
}

#[tokio::test]
async fn an_append_where_another_end_is_expected_changes_nothing_and_says_so() {
    let cluster = FakeCluster::start(3, 2).await;
    let client = cluster.client().await;
    let append = |end| client.append(&orders()).partition(1).records(records(&["a"])).expect_end(end);
    append(0).await.unwrap();
    let error = append(0).await.unwrap_err();
    assert_eq!((error.code(), error.has_no_side_effects()), (Some(ErrorCode::EndOffsetMismatch), true), "{error}");
    assert_eq!((error.partition(), error.is_retryable()), (Some(1), false));
    append(1).await.unwrap();
    assert_eq!(cluster.state().producer_ids, 1, "a mismatch must not cost a producer");
    // The first attempt may be in the log.
    cluster.state().refuse_produce.push_back(Some(ErrorCode::Unavailable));
    let error = append(0).await.unwrap_err();
    assert!(!error.has_no_side_effects() && error.to_string().contains("unknown"), "{error}");
    append(2).await.unwrap();
    assert_eq!(cluster.state().producer_ids, 2, "the sequence of the first try must not be used again");
}

#[tokio::test]
async fn a_forgotten_producer_is_replaced_without_the_caller_hearing_of_it() {
    let cluster = FakeCluster::start(3, 1).await;
    let client = cluster.client().await;
    client.append(&orders()).records(records(&["a"])).await.unwrap();
    cluster.state().partitions[0].expire_producers();
    assert_eq!(client.append(&orders()).records(records(&["b"])).await.unwrap().first_offset, 1);
}

#[tokio::test]
async fn whether_anything_was_appended_is_told_when_the_time_is_up() {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client_of(&[1], Duration::from_millis(600)).await;
    cluster.state().refuse_produce = [Some(ErrorCode::Overloaded)].into_iter().cycle().take(1_000).collect();
    let error = client.append(&orders()).records(records(&["a"])).await.unwrap_err();
    assert!(error.has_no_side_effects() && error.is_retryable(), "{error}");
    cluster.state().refuse_produce.clear();
    cluster.stall(true);
    let error = client.append(&orders()).records(records(&["a"])).await.unwrap_err();
    assert!(!error.has_no_side_effects() && error.is_retryable(), "{error}");
}

#[tokio::test]
async fn the_keys_of_records_choose_the_partition_as_for_producers() {
    let cluster = FakeCluster::start(3, 3).await;
    let client = cluster.client().await;
    let with = |key: &'static str| Record::new("value", 0).with_key(key);
    for key in ["a", "b", "c", "d"] {
        let appended = client.append(&orders()).records([with(key), Record::new("value", 0)]).await.unwrap();
        assert_eq!(appended.partition, partition_of_key(key.as_bytes(), 3));
    }
    let error = client.append(&orders()).records([with("a"), with("b"), with("c")]).await.unwrap_err();
    assert!(error.to_string().contains("or specify the partition"), "{error}");
    let named = client.append(&orders()).partition(2).records([with("a"), with("b"), with("c")]).await.unwrap();
    assert_eq!((named.partition, named.count), (2, 3));
}

#[tokio::test]
async fn what_can_never_be_appended_is_refused_before_anything_is_sent() {
    let cluster = FakeCluster::start(1, 2).await;
    let client = cluster.client().await;
    let append = || client.append(&orders());
    let nearly = vec![Record::new(vec![0u8; 1000 << 10], 0); 9];
    let cases = [
        (append(), None, "no records specified"),
        (append().records(records(&["a"])).partition(2), Some(ErrorCode::UnknownPartition), "are 0 to 1"),
        (append().records([Record::new(vec![0u8; 1 << 20], 0)]), Some(ErrorCode::TooLarge), "a record is too large"),
        (append().records(nearly), Some(ErrorCode::TooLarge), "split them across several appends"),
        (append().records(records(&["a"])).expect_end(0), None, "specify the partition"),
    ];
    for (append, code, part) in cases {
        let error = append.await.unwrap_err();
        assert!(error.to_string().contains(part) && error.has_no_side_effects(), "{error}");
        assert_eq!(error.code(), code, "{error}");
    }
    assert_eq!(cluster.state().produce_count, 0);
}

#[tokio::test]
async fn an_append_with_an_idempotency_key_happens_once_whoever_repeats_it() {
    let cluster = FakeCluster::start(3, 3).await;
    let key = "invoice-42";
    let partition = partition_of_key(key.as_bytes(), 3);
    for node in 1..=3 {
        let client = cluster.client_of(&[node], Duration::from_secs(5)).await;
        // The time of a record does not count.
        let paid = [Record::new("paid", node as i64), Record::new("by card", 0)];
        let appended = client.append(&orders()).records(paid).idempotency_key(key).await.unwrap();
        assert_eq!(appended, Appended { partition, first_offset: 0, count: 2, duplicate: node > 1 });
        client.append(&orders()).partition(partition).records(records(&["other"])).await.unwrap();
    }
    assert_eq!(values(&cluster)[partition as usize], ["paid", "by card", "other", "other", "other"]);
    let client = cluster.client().await;
    let error = client.append(&orders()).records(records(&["paid"])).idempotency_key(key).await.unwrap_err();
    assert_eq!((error.code(), error.has_no_side_effects()), (Some(ErrorCode::KeyReused), true), "{error}");
    assert!(!error.is_retryable());
    let error = client.append(&orders()).records(records(&["paid"])).idempotency_key("").await.unwrap_err();
    assert!(error.to_string().contains("the idempotency key is empty"), "{error}");
}

#[tokio::test]
async fn a_key_makes_a_conditional_append_succeed_again_though_its_condition_does_not_hold_any_more() {
    let cluster = FakeCluster::start(3, 1).await;
    let client = cluster.client().await;
    let append =
        |key: &str, end| client.append(&orders()).records(records(&["a"])).expect_end(end).idempotency_key(key);
    cluster.state().lose_produce_answers = 1;
    assert_eq!(append("one", 0).await.unwrap().first_offset, 0);
    assert!(append("one", 0).await.unwrap().duplicate);
    assert_eq!(append("two", 0).await.unwrap_err().code(), Some(ErrorCode::EndOffsetMismatch));
    assert_eq!(append("two", 1).await.unwrap().first_offset, 1);
    assert_eq!(cluster.state().producer_ids, 0, "a key needs no producer");
}

#[tokio::test]
async fn a_cluster_that_does_not_know_keys_yet_is_asked_again_only_if_that_will_change_by_itself() {
    let cluster = FakeCluster::start(3, 1).await;
    let client = cluster.client().await;
    let append = || client.append(&orders()).records(records(&["a"])).idempotency_key("one");
    cluster.state().refuse_produce.push_back(Some(ErrorCode::NotReady));
    append().await.unwrap();
    cluster.state().refuse_produce.push_back(Some(ErrorCode::NotUpgraded));
    let error = append().await.unwrap_err();
    assert_eq!((error.code(), error.has_no_side_effects()), (Some(ErrorCode::NotUpgraded), true), "{error}");
}
