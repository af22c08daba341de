//! Commits, aborts, fencing and faults.

use quorate::{ErrorCode, TransactionError, TransactionState, transaction_coordinator_of};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn records_in_several_topics_appear_only_with_the_commit() {
    let (_cluster, client) = start(3).await;
    assert_eq!(client.transactions().await.unwrap(), []);
    let mut producer = producer(&client, "billing").await;
    let mut transaction = producer.begin();
    transaction.send_to(&orders(), 1, record("b")).await.unwrap();
    put(&client, &mut transaction, &orders(), "a").await;
    put(&client, &mut transaction, &invoices(), "c").await;
    put(&client, &mut transaction, &invoices(), "d").await;
    assert_eq!(committed(&client, &orders()).await, NOTHING);
    let held = client.partition_transactions(&invoices(), 0).await.unwrap();
    assert_eq!((held.last_stable_offset, held.end_offset, held.open.len()), (0, 2, 1));
    assert_eq!(client.unfinished_transactions().await.unwrap()[0].state, TransactionState::Open);

    let written = transaction.commit().await.unwrap();
    let written = written.iter().map(|at| (at.topic.clone(), at.partition, at.first_offset, at.record_count));
    assert_eq!(written.collect::<Vec<_>>(), [(invoices(), 0, 0, 2), (orders(), 0, 0, 1), (orders(), 1, 0, 1)]);
    assert_eq!(committed(&client, &orders()).await, ["a", "b"]);
    assert_eq!(committed(&client, &invoices()).await, ["c", "d"]);
    assert_eq!(client.describe_transaction("other").await.unwrap(), None);
    assert_eq!(client.transactions().await.unwrap()[0].id, *producer.id());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_abort_a_drop_and_a_failed_send_leave_nothing() {
    let (_cluster, client) = start(1).await;
    let mut producer = producer(&client, "billing").await;
    let mut transaction = producer.begin();
    put(&client, &mut transaction, &orders(), "aborted").await;
    transaction.abort().await.unwrap();

    put(&client, &mut producer.begin(), &orders(), "dropped").await;
    until("the dropped transaction is aborted", async || {
        client.partition_transactions(&orders(), 0).await.unwrap().open.is_empty()
    })
    .await;
    // The coordinator has not heard of this one.
    producer.begin().send(&orders(), record("unsent")).await.unwrap();

    let mut transaction = producer.begin();
    put(&client, &mut transaction, &orders(), "failed").await;
    let error = transaction.send_to(&orders(), 9, record("nowhere")).await.unwrap_err();
    assert!(error.code() == Some(ErrorCode::UnknownPartition) && !error.is_retryable(), "{error}");
    assert!(matches!(transaction.commit().await, Err(TransactionError::Aborted(_))));

    let mut transaction = producer.begin();
    transaction.send_to(&orders(), 0, record("kept")).await.unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(committed(&client, &orders()).await, ["kept"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_producer_aborts_and_fences_the_old_one() {
    let (_cluster, client) = start(1).await;
    let mut old = producer(&client, "billing").await;
    let mut stale = old.begin();
    put(&client, &mut stale, &orders(), "old").await;
    let mut new = producer(&client, "billing").await;
    let error = stale.commit().await.unwrap_err();
    assert!(matches!(error, TransactionError::Fenced(_)) && error.has_no_side_effects(), "{error}");
    assert!(matches!(old.begin().send(&orders(), record("later")).await, Err(TransactionError::Fenced(_))));

    let mut transaction = new.begin();
    transaction.send_to(&orders(), 0, record("new")).await.unwrap();
    transaction.commit().await.unwrap();
    // An idle producer learns of its successor from its first batch.
    let _newest = producer(&client, "billing").await;
    let mut transaction = new.begin();
    transaction.send_to(&orders(), 0, record("zombie")).await.unwrap();
    assert!(matches!(transaction.commit().await, Err(TransactionError::Fenced(_))));
    assert_eq!(committed(&client, &orders()).await, ["new"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_producer_continues_after_a_timeout_or_a_forced_abort() {
    let (_cluster, client) = start(1).await;
    let mut producer = client.transactional("billing").timeout(Duration::from_secs(5)).build().await.unwrap();
    for (text, is_forced) in [("late", false), ("forced", true)] {
        let mut transaction = producer.begin();
        put(&client, &mut transaction, &orders(), text).await;
        assert!(!is_forced || client.abort_transaction("billing").await.unwrap());
        until("the transaction is aborted", async || {
            client.partition_transactions(&orders(), 0).await.unwrap().open.is_empty()
        })
        .await;
        if is_forced {
            transaction.send(&orders(), record("more")).await.unwrap();
        }
        let error = transaction.commit().await.unwrap_err();
        assert!(matches!(error, TransactionError::Aborted(_)) && error.is_retryable(), "{error}");
    }
    let mut transaction = producer.begin();
    transaction.send_to(&orders(), 0, record("kept")).await.unwrap();
    transaction.commit().await.unwrap();
    assert!(!client.abort_transaction("billing").await.unwrap());
    assert_eq!(committed(&client, &orders()).await, ["kept"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn killing_the_leader_the_coordinator_and_all_nodes_aborts_nothing() {
    let (mut cluster, client) = start(3).await;
    let mut producer = producer(&client, "billing").await;
    let coordinator = transaction_coordinator_of(producer.id()) as usize;
    let mut transaction = producer.begin();
    put(&client, &mut transaction, &orders(), "a").await;
    for (topic, index, text) in [(orders(), 0, "b"), (TopicName::transactions(), coordinator, "c")] {
        let leader =
            until("the partition has a leader", async || client.topic(&topic).await.unwrap().partitions[index].leader)
                .await;
        let node = u16::try_from(leader.0).unwrap();
        transaction.send_to(&orders(), 0, record(text)).await.unwrap();
        cluster.kill(node).unwrap();
        put(&client, &mut transaction, &invoices(), text).await;
        cluster.restart(node).await.unwrap();
    }
    cluster.power_cut(1).unwrap();
    cluster.restart_all().await.unwrap();
    assert_eq!(committed(&client, &orders()).await, NOTHING);
    transaction.commit().await.unwrap();
    assert_eq!(committed(&client, &orders()).await, ["a", "b", "c"]);
    assert_eq!(committed(&client, &invoices()).await, ["b", "c"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_that_may_have_lost_records_aborts_the_open_transaction() {
    let (mut cluster, client) = start(5).await;
    let on = |topic: &quorate::TopicInfo, index: usize| -> Vec<u16> {
        topic.partitions[index].replicas.iter().map(|replica| u16::try_from(replica.node.0).unwrap()).collect()
    };
    let replicas = on(&client.topic(&orders()).await.unwrap(), 0);
    let survivor = replicas[0];
    let lost = &replicas[1..];
    // Choose an id whose coordinator keeps its majority.
    let _first = producer(&client, "first").await;
    let coordinators = client.topic(&TopicName::transactions()).await.unwrap();
    let keeps_majority = |id: &String| {
        let nodes = on(&coordinators, transaction_coordinator_of(&id.parse().unwrap()) as usize);
        2 * nodes.iter().filter(|node| lost.contains(node)).count() < nodes.len()
    };
    let mut producer = producer(&client, &(0..100).map(|id| format!("id-{id}")).find(keeps_majority).unwrap()).await;
    let mut transaction = producer.begin();
    put(&client, &mut transaction, &orders(), "kept").await;
    let has_record = |topic: quorate::TopicInfo| topic.partitions[0].replicas.iter().all(|at| at.log_end_offset == 1);
    until("the survivor has the record", async || client.topic(&orders()).await.is_ok_and(has_record)).await;
    cluster.isolate(survivor).unwrap();
    put(&client, &mut transaction, &orders(), "lost").await;
    lost.iter().for_each(|node| cluster.kill(*node).unwrap());
    cluster.heal();
    let partition = quorate::PartitionId { topic: client.topic(&orders()).await.unwrap().id, index: 0 };
    let at_risk = client.replica_transactions(partition, quorate::NodeId(survivor.into())).await.unwrap();
    assert_eq!(at_risk.iter().map(|open| open.first_offset).collect::<Vec<_>>(), [0]);
    until("the partition is recovered", async || {
        let outlook = client.outlook(&orders()).await.unwrap_or_default();
        let found = outlook.iter().find(|outlook| outlook.partition == 0 && !outlook.has_majority);
        match found.and_then(|outlook| outlook.survivors.first()) {
            Some(survivor) => client.recover_partition(&orders(), 0, survivor).await.is_ok(),
            None => false,
        }
    })
    .await;
    let mut outcome = transaction.commit().await;
    if let Err(TransactionError::Unknown(commit)) = outcome {
        outcome = commit.retry().await;
    }
    assert!(matches!(outcome, Err(TransactionError::Aborted(_))), "{outcome:?}");
    until("no transaction is open", async || {
        client.partition_transactions(&orders(), 0).await.is_ok_and(|held| held.open.is_empty())
    })
    .await;
    let topic = client.topic(&orders()).await.unwrap();
    assert_eq!(client.read(&topic, 0, 0, 1 << 20).await.unwrap().records, []);
}
