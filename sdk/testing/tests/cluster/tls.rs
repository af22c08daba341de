//! Tests of TLS clients while the cluster rotates its CA.

use std::time::Duration;

use futures::StreamExt;
use quorate::{Address, AuthorityChange, Client, Fingerprint, NodeId, Position, Record, Tls, TopicConfig, TopicName};
use quorate_testing::Cluster;

use crate::wait::until;

async fn connect(cluster: &Cluster, authority: Fingerprint) -> Result<Client, quorate::Error> {
    let servers = Address::parse_list(&cluster.servers()).unwrap();
    Client::builder().servers(servers).timeout(Duration::from_secs(3)).tls(Tls::pinned(authority)).connect().await
}

/// Waits until all nodes present certificates from this CA: clients that trust it reach each of them.
async fn until_served(cluster: &Cluster, authority: Fingerprint) -> Client {
    until("all nodes present certificates from the CA", async || {
        let client = connect(cluster, authority).await?;
        for node in 1..=3 {
            client.certificate(NodeId(node)).await?;
        }
        Ok::<_, quorate::Error>(client)
    })
    .await
}

async fn until_refused(cluster: &Cluster, authority: Fingerprint) {
    until("a client of the CA rejects the nodes", async || match connect(cluster, authority).await {
        Err(error) if error.to_string().contains("the node's certificate is not trusted") => Ok(()),
        other => Err(other.map(drop)),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_with_tls_are_served_while_the_authority_of_the_cluster_is_replaced() {
    let cluster = Cluster::start(3).await.unwrap();
    let plain = cluster.client().await.unwrap();
    let first = plain.certificate_authority().await.unwrap();
    assert_eq!(first.former, None);

    let client = until_served(&cluster, first.fingerprint).await;
    let orders = TopicName::parse("orders").unwrap();
    client.create_topic(&orders, TopicConfig { replication_factor: 3, ..TopicConfig::default() }).await.unwrap();
    let producer = client.producer(&orders).build().await.unwrap();
    // More than TLS buffers, and than one of its records holds.
    let value = vec![7; 300_000];
    producer.send(Record::new(value.clone(), 1).into()).await.unwrap().await.unwrap();

    let replace = AuthorityChange::Replace { present: Some(first.fingerprint) };
    plain.change_certificate_authority(replace).await.unwrap();
    plain.change_certificate_authority(replace).await.unwrap();
    let second = plain.certificate_authority().await.unwrap();
    assert_eq!(second.former, Some(first.fingerprint), "the repeated request has changed nothing more");
    until_served(&cluster, second.fingerprint).await;
    until_served(&cluster, first.fingerprint).await;

    let finish = AuthorityChange::ForgetFormer { present: second.fingerprint };
    plain.change_certificate_authority(finish).await.unwrap();
    until_refused(&cluster, first.fingerprint).await;

    // Existing connections keep working.
    producer.send(Record::new(value.clone(), 2).into()).await.unwrap().await.unwrap();
    let client = until_served(&cluster, second.fingerprint).await;
    let consumer = client.consumer(&orders).from(Position::First).until(Position::Last).build().await.unwrap();
    let read: Vec<_> = consumer.map(|record| record.unwrap().record.value.unwrap().len()).collect().await;
    assert_eq!(read, [value.len(); 2]);
}
