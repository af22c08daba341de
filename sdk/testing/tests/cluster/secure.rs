//! Tests of a cluster that requires authentication.

use futures::StreamExt;
use quorate::{Address, Client, ClientBuilder, ErrorCode, Name, Position, Record, TopicConfig, TopicName};
use quorate_testing::Cluster;

use crate::wait::until;

/// Waits until a node takes the login that `servers` has.
async fn until_known(servers: &str, node: Address) {
    let builder = servers.parse::<ClientBuilder>().unwrap().servers(vec![node]);
    until("the node accepts the login", async || builder.clone().connect().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secure_cluster_stays_closed_when_all_nodes_lose_power() {
    let mut cluster = Cluster::secure(3).await.unwrap();
    let administrator = cluster.client().await.unwrap();
    let security = administrator.security().await.unwrap();
    assert!(security.is_encrypted && !security.is_open && security.logged_in_as.is_some(), "{security:?}");
    let orders = TopicName::parse("orders").unwrap();
    administrator.create_topic(&orders, TopicConfig::default()).await.unwrap();
    let bob = cluster.add_user(&Name::parse("bob").unwrap(), &["write orders".parse().unwrap()]).await.unwrap();

    for value in ["before", "after"] {
        // The leader of the partition may learn of the user later than the node that has created it.
        for node in administrator.cluster_info().await.unwrap().nodes {
            until_known(&bob, node.client_address).await;
        }
        let client = Client::connect(&bob).await.unwrap();
        let producer = client.producer(&orders).build().await.unwrap();
        producer.send(Record::new(value, 1).into()).await.unwrap().await.unwrap();
        let refused = client.delete_topic(&orders).await.unwrap_err();
        assert_eq!(refused.code(), Some(ErrorCode::NotAuthorized), "{refused}");
        for node in administrator.cluster_info().await.unwrap().nodes {
            let refused = Client::connect(&node.client_address.to_string()).await.unwrap_err();
            assert_eq!(refused.code(), Some(ErrorCode::NotAuthenticated), "{refused}");
        }
        if value == "before" {
            cluster.power_cut(7).unwrap();
            cluster.restart_all().await.unwrap();
        }
    }
    let consumer = administrator.consumer(&orders).from(Position::First).until(Position::Last).build().await.unwrap();
    let read: Vec<_> = consumer.map(|record| record.unwrap().record.value.unwrap()).collect().await;
    assert_eq!(read, ["before", "after"]);
}
