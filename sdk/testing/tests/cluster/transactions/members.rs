//! Group members that read or write transactions.

use quorate::{CommitMode, Error, GroupConsumer, Name, TransactionError};

use super::*;

fn billing() -> Name {
    Name::parse("billing").unwrap()
}

async fn member(client: &Client, producer: &TransactionalProducer) -> GroupConsumer {
    let builder = client.group_consumer(&billing(), [orders()]).transactional(producer);
    builder.commit_mode(CommitMode::AfterProcessing).build().await.unwrap()
}

async fn next(member: &mut GroupConsumer) -> Vec<String> {
    let records = until("the member receives records", async || {
        Some(member.poll(MOMENT).await.unwrap()).filter(|records| !records.is_empty())
    })
    .await;
    records.into_iter().map(value).collect()
}

async fn committed_offset(client: &Client) -> u64 {
    client.group(&billing()).await.unwrap().committed.iter().map(|(_, at)| at.offset).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_returns_to_its_committed_offsets_after_an_abort_or_a_drop() {
    let (_cluster, client) = start(1).await;
    let mut producer = producer(&client, "billing").await;
    let mut member = member(&client, &producer).await;
    for (offset, text) in [(0, "a"), (1, "b")] {
        append_plain(&client, &orders(), text).await;
        assert_eq!(next(&mut member).await, [text]);
        drop(producer.begin());
        // These positions would skip the records of the dropped transaction.
        assert!(producer.begin().commit_positions(&mut member).await.unwrap_err().is_retryable());
        assert_eq!(next(&mut member).await, [text]);
        producer.begin().commit_positions(&mut member).await.unwrap();
        assert_eq!(next(&mut member).await, [text]);

        let mut transaction = producer.begin();
        transaction.send(&invoices(), record(text)).await.unwrap();
        transaction.commit_positions(&mut member).await.unwrap();
        assert_eq!(committed_offset(&client).await, offset);
        transaction.commit().await.unwrap();
        assert_eq!(committed_offset(&client).await, offset + 1);
    }
    assert_eq!(committed(&client, &invoices()).await, ["a", "b"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_bound_member_commits_in_transactions_and_it_commits_nowhere_else() {
    let (_cluster, client) = start(1).await;
    let mut other = producer(&client, "other").await;
    let producer = producer(&client, "billing").await;
    let mut member = member(&client, &producer).await;
    append_plain(&client, &orders(), "a").await;
    next(&mut member).await;
    let error = other.begin().commit_positions(&mut member).await.unwrap_err();
    assert!(matches!(error, TransactionError::Aborted(_)) && !error.is_retryable(), "{error}");
    assert!(matches!(member.commit().await, Err(Error::InvalidArgument(_))));
    member.poll(MOMENT).await.unwrap();
    member.close().await.unwrap();
    assert_eq!(next(&mut self::member(&client, &producer).await).await, ["a"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebalance_waits_for_the_positions_and_the_new_owner_for_the_commit() {
    let (_cluster, client) = start(1).await;
    let mut producer = producer(&client, "billing").await;
    let mut first = member(&client, &producer).await;
    for partition in 0..2 {
        client.append(&orders()).partition(partition).records([record("a")]).await.unwrap();
        next(&mut first).await;
    }
    let mut second = client.group_consumer(&billing(), [orders()]).build().await.unwrap();
    let mut transaction = producer.begin();
    assert_eq!((first.poll(10 * MOMENT).await.unwrap(), first.assignment().len()), (vec![], 2));
    transaction.commit_positions(&mut first).await.unwrap();
    until("the first member gives up a partition", async || {
        first.poll(MOMENT).await.unwrap().is_empty() && first.assignment().len() == 1
    })
    .await;
    let take_over = until("the second member takes the partition over", async || {
        second.poll(MOMENT).await.unwrap().is_empty() && second.assignment().len() == 1
    });
    let commit = async {
        sleep(10 * MOMENT).await;
        transaction.commit().await.unwrap();
    };
    tokio::join!(take_over, commit);
    assert_eq!(second.position(second.assignment()[0]), Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_replaced_cannot_commit_its_results() {
    let (_cluster, client) = start(1).await;
    let mut producer = producer(&client, "billing").await;
    let join = || client.group_consumer(&billing(), [orders()]).instance(billing());
    let mut zombie = join().transactional(&producer).build().await.unwrap();
    append_plain(&client, &orders(), "a").await;
    next(&mut zombie).await;
    let mut transaction = producer.begin();
    put(&client, &mut transaction, &invoices(), "a").await;
    let mut successor = join().build().await.unwrap();
    assert_eq!(next(&mut successor).await, ["a"]);
    assert!(matches!(transaction.commit_positions(&mut zombie).await, Err(TransactionError::Aborted(_))));
    assert!(transaction.commit().await.is_err());
    assert_eq!(committed(&client, &invoices()).await, NOTHING);
}

#[tokio::test(flavor = "multi_thread")]
async fn committed_offsets_pass_the_final_marker_and_aborted_records() {
    let (_cluster, client) = start(1).await;
    let mut producer = producer(&client, "billing").await;
    let mut transaction = producer.begin();
    put(&client, &mut transaction, &orders(), "kept").await;
    transaction.commit().await.unwrap();
    let mut member = client.group_consumer(&billing(), [orders()]).build().await.unwrap();
    assert_eq!(next(&mut member).await, ["kept"]);
    until("the group commits offset 2", async || {
        member.poll(MOMENT).await.unwrap().is_empty() && committed_offset(&client).await == 2
    })
    .await;
    put(&client, &mut producer.begin(), &orders(), "dropped").await;
    until("the group commits offset 4", async || {
        member.poll(MOMENT).await.unwrap().is_empty() && committed_offset(&client).await == 4
    })
    .await;
    assert!(member.lag().await.unwrap().values().all(|lag| lag.records == 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pending_offset_holds_back_only_its_own_partition() {
    let (_cluster, client) = start(1).await;
    let mut producer = producer(&client, "billing").await;
    let mut first = member(&client, &producer).await;
    append_plain(&client, &orders(), "a").await;
    next(&mut first).await;
    let mut transaction = producer.begin();
    transaction.commit_positions(&mut first).await.unwrap();
    first.close().await.unwrap();

    client.append(&orders()).partition(1).records([record("b")]).await.unwrap();
    let mut second = client.group_consumer(&billing(), [orders()]).build().await.unwrap();
    assert_eq!((next(&mut second).await, second.assignment().len()), (vec!["b".to_owned()], 1));
    transaction.abort().await.unwrap();
    assert_eq!(next(&mut second).await, ["a"]);
}
