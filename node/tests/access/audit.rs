//! The contents of the audit log, and access to it.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate::{Client, Consumer, ErrorCode, PartitionId, Record, Secret, TopicAlteration, TopicConfig, TopicName};
use quorate_testing::Cluster;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::secured_cluster::{Closed, PATIENCE, first_user, log_in, name};

fn text<'a>(record: &'a Value, field: &str) -> &'a str {
    record[field].as_str().unwrap_or_default()
}

/// The records so far.
pub(crate) struct Audit {
    consumer: Consumer,
    records: Vec<Value>,
}

impl Audit {
    /// Reads as this client. The topic is created shortly after the first user.
    pub(crate) async fn open(client: &Client) -> Self {
        let until = Instant::now() + PATIENCE;
        loop {
            match client.consumer(&TopicName::audit()).build().await {
                Ok(consumer) => return Self { consumer, records: Vec::new() },
                Err(error) => assert!(Instant::now() < until, "{error}"),
            }
            sleep(Duration::from_millis(20)).await;
        }
    }

    /// Reads until all of these events have appeared, each given as user, action, resource and outcome.
    pub(crate) async fn wait_for(&mut self, wanted: &[[&str; 4]]) {
        let until = Instant::now() + PATIENCE;
        while let Some(missing) = wanted.iter().find(|wanted| self.find(**wanted).next().is_none()) {
            assert!(Instant::now() < until, "{missing:?} is not among {:#?}", self.records);
            // After the loss of a node, the partition may have no leader for a moment.
            let polled = self.consumer.poll(Duration::from_millis(100)).await.unwrap_or_default();
            self.records.extend(
                polled
                    .iter()
                    .map(|polled| serde_json::from_slice::<Value>(polled.record.value.as_deref().unwrap()).unwrap()),
            );
        }
    }

    fn find<'a>(&'a self, wanted: [&'a str; 4]) -> impl Iterator<Item = &'a Value> {
        let fields = ["user", "action", "resource", "outcome"];
        self.records.iter().filter(move |record| fields.map(|field| text(record, field)) == wanted)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_change_is_without_its_record_although_the_metadata_leader_dies() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let client = cluster.client().await.unwrap();
    first_user(&client).await;
    let users: Vec<String> = (0..10).map(|number| format!("user-{number}")).collect();
    for user in &users {
        client.create_user(&name(user), &[], None).await.unwrap();
    }
    // Some records are still in the metadata or in transit.
    let info = client.cluster_info().await.unwrap();
    let leader = info.nodes.iter().find(|node| Some(node.id) == info.metadata_leader).unwrap();
    let address = leader.client_address.to_string();
    let number = cluster.servers().split(',').position(|server| server == address).unwrap() + 1;
    cluster.kill(number.try_into().unwrap()).unwrap();
    client.create_user(&name("late"), &[], None).await.unwrap();

    let resources: Vec<String> = users.iter().map(|user| format!("user:{user}")).collect();
    let mut wanted: Vec<_> = resources.iter().map(|user| ["anonymous", "user.create", user.as_str(), "done"]).collect();
    wanted
        .extend([["anonymous", "user.create", "user:anna", "done"], ["anonymous", "user.create", "user:late", "done"]]);
    let mut audit = Audit::open(&client).await;
    audit.wait_for(&wanted).await;
    let mut ids: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for record in audit.records.iter().filter(|record| record["action"] == "user.create") {
        ids.entry(text(record, "resource")).or_default().insert(text(record, "id"));
    }
    assert!(ids.len() == wanted.len() && ids.values().all(|ids| ids.len() == 1), "sent again, with its id: {ids:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_tells_who_did_what_to_those_who_may_read_it() {
    let started = Instant::now();
    let closed = Closed::start(3).await;
    Audit::open(&closed.admin).await;
    let bob = closed.client("bob", &["manage shop/*", "manage group:shop-*"]).await;
    let orders = TopicName::parse("shop/orders").unwrap();
    let topic = bob.create_topic(&orders, TopicConfig::default()).await.unwrap().id;
    let producer = bob.producer(&orders).build().await.unwrap();
    producer.send(Record::new("one cup", 0).into()).await.unwrap().await.unwrap();
    bob.trim(&orders, 0, 1).await.unwrap();
    bob.reset_group(&name("shop-1"), &[(PartitionId { topic, index: 0 }, Some(1))]).await.unwrap();
    bob.users().await.unwrap_err();
    bob.create_topic(&orders, TopicConfig::default()).await.unwrap_err();
    bob.trim(&orders, 0, 99).await.unwrap_err();
    closed.admin.append(&TopicName::audit()).records([Record::new("forged", 0)]).await.unwrap_err();
    let denied = bob.transactional("quorate-cli-1").build().await.unwrap_err().to_string();
    assert!(denied.contains("`quorate grant bob write 'transaction:quorate-cli-*'`"), "{denied}");
    bob.topic(&TopicName::parse("bank/loans").unwrap()).await.unwrap_err();
    // Password guessing cannot fill the disk.
    let wrong = Secret::parse("wrong").unwrap();
    for _ in 0..100 {
        assert!(log_in(&closed.addresses, "bob/ci", &wrong).await.is_err());
    }

    assert!(log_in(&closed.addresses, "anna", &wrong).await.is_err());
    assert!(log_in(&closed.addresses, "misplaced-password", &wrong).await.is_err());

    // Without a permission, the topic is hidden. A permission on all other topics does not cover it.
    let outsider = closed.client("outsider", &["manage */*"]).await;
    for client in [&bob, &outsider] {
        assert!(client.topics().await.unwrap().iter().all(|topic| topic.name != TopicName::audit()));
        let refused = client.topic(&TopicName::audit()).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::UnknownTopic), "{refused}");
    }
    let auditor = closed.client("auditor", &["read _quorate/audit"]).await;
    let mut audit = Audit::open(&auditor).await;
    audit
        .wait_for(&[
            ["anna", "security.require", "cluster", "done"],
            ["anna", "user.create", "user:bob", "done"],
            ["bob", "login", "cluster", "done"],
            ["bob", "topic.create", "topic:shop/orders", "done"],
            ["bob", "write", "topic:shop/orders", "done"],
            ["bob", "topic.trim", "topic:shop/orders", "done"],
            ["bob", "group.reset", "group:shop-1", "done"],
            ["bob", "admin", "cluster", "refused"],
            ["bob", "topic.create", "topic:shop/orders", "refused"],
            ["bob", "topic.trim", "topic:shop/orders", "refused"],
            ["outsider", "read", "topic:_quorate/audit", "refused"],
            ["anna", "write", "topic:_quorate/audit", "refused"],
            ["", "login", "user:bob", "refused"],
            ["", "login", "user:anna", "refused"],
            ["", "login", "cluster", "refused"],
            ["auditor", "read", "topic:_quorate/audit", "done"],
        ])
        .await;
    assert_eq!(audit.find(["anna", "write", "topic:_quorate/audit", "done"]).count(), 0);
    let reset = audit.find(["bob", "group.reset", "group:shop-1", "done"]).next().unwrap();
    let fields = ["detail", "credential", "address"].map(|field| text(reset, field));
    assert_eq!(fields, ["shop/orders[0]=1", "password", "127.0.0.1"]);
    let guesses = audit.find(["", "login", "user:bob", "refused"]).count();
    // Each node writes two records per minute: one at the first attempt, and one with the count at the end of the
    // minute.
    let minutes = started.elapsed().as_secs() as usize / 60 + 1;
    assert!(guesses <= 2 * minutes * closed.addresses.len(), "{guesses} records in {minutes} minutes");
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_writes_to_the_audit_or_deletes_it_and_an_open_cluster_without_users_has_none() {
    let cluster = Cluster::start(1).await.unwrap();
    let client = cluster.client().await.unwrap();
    let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
    client.create_topic(&TopicName::parse("orders").unwrap(), config).await.unwrap();
    let audit = TopicName::audit();
    assert!(client.topic(&audit).await.is_err());
    first_user(&client).await;
    let mut records = Audit::open(&client).await;
    let producer = client.producer(&audit).build().await.unwrap();
    producer.send(Record::new("forged", 0).into()).await.unwrap().await.unwrap_err();
    client.trim(&audit, 0, 0).await.unwrap_err();
    client.delete_topic(&audit).await.unwrap_err();
    client.alter_topic(&audit, &TopicAlteration::default().partitions(2)).await.unwrap_err();
    let keep =
        |days: u64| TopicAlteration::default().retention_time(Some(Duration::from_secs(1 + days * 24 * 60 * 60)));
    client.alter_topic(&audit, &keep(0)).await.unwrap_err();
    let option = |name, value| TopicAlteration::default().option(name, value);
    client.alter_topic(&audit, &option("retention.ms", 1_000)).await.unwrap_err();
    client.alter_topic(&audit, &option("max.message.bytes", 0)).await.unwrap_err();
    client.alter_topic(&audit, &option("retention.bytes", -1)).await.unwrap();
    client.alter_topic(&audit, &keep(365)).await.unwrap();
    records.wait_for(&[["anonymous", "topic.alter", "topic:_quorate/audit", "done"]]).await;
    assert!(
        records.records.iter().all(|record| record["resource"] != "topic:orders"),
        "that was before the first user"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trim_and_a_compaction_are_audited_although_their_client_cancels_them() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let client = cluster.client().await.unwrap();
    first_user(&client).await;
    let mut audit = Audit::open(&client).await;
    let orders = TopicName::parse("orders").unwrap();
    client.create_topic(&orders, TopicConfig::default()).await.unwrap();
    client.append(&orders).records([Record::new("one cup", 0)]).await.unwrap();
    client.compact(&orders).await.unwrap_err();
    audit.wait_for(&[["anonymous", "topic.compact", "topic:orders", "refused"]]).await;
    client.alter_topic(&orders, &TopicAlteration::default().option("cleanup.policy", "compact,delete")).await.unwrap();
    client.compact(&orders).await.unwrap();
    // The leader accepts both, but cannot commit them. The client gives up long before its own timeout.
    (1..=3).for_each(|node| cluster.isolate(node).unwrap());
    let both = async { tokio::join!(client.trim(&orders, 0, 1), client.compact(&orders)) };
    tokio::time::timeout(Duration::from_secs(1), both).await.unwrap_err();
    // This request follows the cancellations on their connection, so they reach the leader before it can commit.
    client.compaction(&orders).await.unwrap();
    cluster.heal();
    let events = [("topic.compact", "done"), ("topic.compact", "unknown"), ("topic.trim", "unknown")];
    audit.wait_for(&events.map(|(action, outcome)| ["anonymous", action, "topic:orders", outcome])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_administrator_lifts_a_protection_and_both_steps_are_audited() {
    let closed = Closed::start(1).await;
    let bob = closed.client("bob", &["manage shop/*"]).await;
    let orders = TopicName::parse("shop/orders").unwrap();
    bob.create_topic(&orders, TopicConfig { replication_factor: 1, ..TopicConfig::default() }).await.unwrap();
    let set = |value| TopicAlteration::default().option("protected", value);
    bob.alter_topic(&orders, &set("true")).await.unwrap();
    let reset = TopicAlteration::default().options(&quorate::TopicOptionChanges::new().reset("protected"));
    for lift in [set("false"), set(" FALSE"), reset] {
        assert_eq!(bob.alter_topic(&orders, &lift).await.unwrap_err().code(), Some(ErrorCode::NotAuthorized));
    }
    let reset_all = TopicAlteration::default().options(&quorate::TopicOptionChanges::new().reset_others());
    drop(bob.alter_topic(&orders, &reset_all).await);
    assert!(bob.delete_topic(&orders).await.unwrap_err().to_string().contains("is protected"));
    closed.admin.alter_topic(&orders, &set("false")).await.unwrap();
    bob.delete_topic(&orders).await.unwrap();
    let mut audit = Audit::open(&closed.admin).await;
    for (user, detail) in [("bob", "protected=true"), ("anna", "protected=false")] {
        let wanted = [user, "topic.alter", "topic:shop/orders", "done"];
        audit.wait_for(&[wanted]).await;
        assert!(audit.find(wanted).any(|record| text(record, "detail").contains(detail)), "{:?}", audit.records);
    }
}
