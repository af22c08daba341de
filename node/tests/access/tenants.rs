//! Two tenants of one cluster.

use std::time::Duration;

use quorate::{Client, Error, ErrorCode, Grant, Record, TopicConfig, TopicName, TopicPattern, TopicRight};

use crate::secured_cluster::{Closed, name};

fn topic(stream: &str) -> TopicName {
    TopicName::parse(&format!("{stream}/ledger")).unwrap()
}

/// Runs a tenant's workload: creates a topic, writes to it, and reads with a consumer group.
async fn work(client: &Client, stream: &str) {
    let config = TopicConfig { partitions: 2, ..TopicConfig::default() };
    client.create_topic(&topic(stream), config).await.unwrap();
    let producer = client.producer(&topic(stream)).build().await.unwrap();
    producer.send(Record::new(stream.to_owned(), 0).into()).await.unwrap().await.unwrap();
    let group = name(&format!("{stream}-readers"));
    let mut member = client.group_consumer(&group, [topic(stream)]).build().await.unwrap();
    let mut polled = Vec::new();
    while polled.is_empty() {
        polled = member.poll(Duration::from_secs(1)).await.unwrap();
    }
    assert_eq!(polled[0].record.value.as_deref(), Some(stream.as_bytes()));
    member.commit().await.unwrap();
    member.close().await.unwrap();
}

fn refusal<T>(answer: Result<T, Error>) -> (ErrorCode, String) {
    match answer {
        Err(Error::Refused { code, message, .. }) => (code, message),
        Err(other) => panic!("{other}"),
        Ok(_) => panic!("it was answered"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_tenants_see_nothing_of_each_other() {
    let closed = Closed::start(3).await;
    let shop = closed.client("shop", &["manage shop/*", "manage group:shop-*"]).await;
    let bank = closed.client("bank", &["manage bank/*", "manage group:bank-*"]).await;
    work(&shop, "shop").await;
    work(&bank, "bank").await;
    for (client, own, other) in [(&shop, "shop", "bank"), (&bank, "bank", "shop")] {
        let topics = client.topics().await.unwrap();
        let names: Vec<_> = topics.iter().filter(|topic| !topic.name.is_system()).map(|topic| &topic.name).collect();
        assert_eq!(names, [&topic(own)]);
        let groups: Vec<_> = client.groups().await.unwrap().into_iter().map(|group| group.name).collect();
        assert_eq!(groups, [name(&format!("{own}-readers"))]);
        let rights = client.own_rights().await.unwrap();
        let may_manage = |stream| rights.hold(&Grant::Topics(TopicRight::Manage, TopicPattern::from(&topic(stream))));
        assert_eq!([own, other].map(may_manage), [true, false]);
        // Other tenants' resources look the same as resources that do not exist.
        let existing = topic(other);
        let missing = topic("nobody");
        let [(code, message), (missing_code, missing_message)] =
            [refusal(client.topic(&existing).await), refusal(client.topic(&missing).await)];
        assert_eq!((code, missing_code), (ErrorCode::UnknownTopic, ErrorCode::UnknownTopic));
        assert_eq!(message.replace(other, "nobody"), missing_message);
        for group in ["readers", "nothing"] {
            let group = client.group(&name(&format!("{other}-{group}"))).await;
            assert_eq!(refusal(group).0, ErrorCode::NotAuthorized);
        }
        let taken = client.create_topic(&existing, TopicConfig::default()).await;
        assert_eq!(refusal(taken).0, ErrorCode::NotAuthorized);
        assert_eq!(refusal(client.users().await).0, ErrorCode::NotAuthorized);
    }
    assert_eq!(closed.admin.groups().await.unwrap().len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_permission_is_reported_as_such() {
    let closed = Closed::start(1).await;
    let ledger = topic("shop");
    let group = name("billing");
    let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
    let id = closed.admin.create_topic(&ledger, config).await.unwrap().id;
    let producer = closed.admin.producer(&ledger).build().await.unwrap();
    producer.send(Record::new("unread", 0).into()).await.unwrap().await.unwrap();
    closed.admin.reset_group(&group, &[(quorate::PartitionId { topic: id, index: 0 }, Some(0))]).await.unwrap();

    let bob = closed.client("bob", &[]).await;
    assert!(bob.groups().await.unwrap().is_empty() && bob.topics().await.unwrap().is_empty());
    for (code, message) in [refusal(bob.group(&group).await), refusal(bob.delete_group(&group).await)] {
        assert!(code == ErrorCode::NotAuthorized && message.contains("group:billing"), "{message}");
    }
    let (_, message) = refusal(bob.topic(&ledger).await);
    assert!(message.contains("or bob has no permission on it"), "{message}");

    // Lag is known without the permission to read records.
    let monitor = closed.client("monitor", &["monitor"]).await;
    let lags = monitor.group_lag(&monitor.group(&group).await.unwrap(), Duration::from_secs(30)).await;
    assert_eq!(lags.values().map(|lag| lag.records).collect::<Vec<_>>(), [1]);
}
