//! Kafka clients log in and are limited to their user's permissions.

use std::time::Duration;

use quorate::{Grant, Login, Name, Secret, TopicConfig, TopicName};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        ConsumerGroupHeartbeatRequest, DeleteTopicsRequest, DescribeConfigsRequest, DescribeConfigsRequestResource,
        FetchResponse, FindCoordinatorRequest, ListGroupsRequest, MetadataRequest, SaslAuthenticateRequest,
        SaslHandshakeRequest,
    },
};
use quorate_record::Record;
use tokio::time::{Instant, sleep};

use crate::{
    client::{Client, NO_BATCH, PATIENCE, fetch, records},
    server::Server,
};

/// Kinds of resources.
const BROKER: i8 = 4;

/// A connection of a user.
pub(crate) async fn log_in(server: &Server, user: &str, secret: &Secret) -> Client {
    let mut client = Client::connect(&server.address).await;
    let handshake = SaslHandshakeRequest { mechanism: "PLAIN".to_owned() };
    assert_eq!(client.call(1, &handshake).await.error_code, ErrorCode::NONE);
    let message = format!("\0{user}\0{}", secret.expose());
    let authenticate = SaslAuthenticateRequest { auth_bytes: message.into() };
    assert_eq!(client.call(2, &authenticate).await.error_code, ErrorCode::NONE);
    client
}

pub(crate) async fn topics(client: &mut Client) -> Vec<String> {
    let all = client.call(12, &MetadataRequest::default()).await.topics;
    all.into_iter().filter_map(|topic| topic.name).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_fetch_gets_no_record_that_was_written_after_a_revocation() {
    let (server, _) = crate::logins::closed().await;
    let owner = server.owner().await;
    for (user, topic, kept, code) in [
        ("bob", "hidden", "read group:billing", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        ("carl", "visible", "monitor", ErrorCode::TOPIC_AUTHORIZATION_FAILED),
    ] {
        let name = TopicName::parse(topic).unwrap();
        let config = TopicConfig { partitions: 1, replication_factor: 1, ..TopicConfig::default() };
        owner.create_topic(&name, config).await.unwrap();
        let producer = owner.producer(&name).build().await.unwrap();
        let append = async || producer.send(Record::new("cup", 1).into()).await.unwrap().await.unwrap();
        append().await;
        let grants = [format!("read {topic}").as_str(), kept].map(|text| Grant::parse(text).unwrap());
        let secret = owner.create_user(&Name::parse(user).unwrap(), &grants, None).await.unwrap();
        let mut client = log_in(&server, user, &secret).await;

        // Requests are handled in order, so the second one waits once the first has its response.
        let immediate = client.send(12, &fetch(topic, [(0, 0)], Duration::ZERO)).await;
        let waiting = client.send(12, &fetch(topic, [(0, 1)], PATIENCE)).await;
        let before: FetchResponse = client.receive(&immediate).await;
        assert_eq!(records(&before.responses[0].partitions[0]).len(), 1);
        owner.revoke_grant(&Name::parse(user).unwrap(), &grants[..1]).await.unwrap();
        append().await;

        let after: FetchResponse = client.receive(&waiting).await;
        let partition = &after.responses[0].partitions[0];
        assert_eq!((partition.error_code, records(partition)), (code, Vec::new()), "{topic}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_right_has_its_own_error_and_what_one_may_not_see_does_not_exist() {
    let server = Server::start().await;
    server.with_topic("shop/orders", 1).await;
    server.with_topic("bank/loans", 1).await;
    server.coordinates("billing").await;
    let open = server.sdk().await;
    let grants = |texts: &[&str]| texts.iter().map(|text| Grant::parse(text).unwrap()).collect::<Vec<_>>();
    let [anna, bob, carl] = ["anna", "bob", "carl"].map(|name| Name::parse(name).unwrap());
    let secret = open.create_user(&anna, &grants(&["admin"]), None).await.unwrap();
    let login = Login::password("anna", secret.expose());
    let admin = quorate::Client::builder().servers(vec![server.address.clone()]).login(login).connect().await.unwrap();
    let secret = admin.create_user(&bob, &grants(&["read shop/*", "read group:billing"]), None).await.unwrap();
    admin.require_login().await.unwrap();

    let mut client = log_in(&server, "bob", &secret).await;
    assert_eq!(topics(&mut client).await, ["shop/orders"]);
    for (topic, code) in [
        ("shop/orders", ErrorCode::TOPIC_AUTHORIZATION_FAILED),
        ("bank/loans", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        ("bank/nothing", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
    ] {
        assert_eq!(client.produce(topic, 0, NO_BATCH).await.error_code, code, "{topic}");
        let delete = DeleteTopicsRequest { topic_names: vec![topic.to_owned()], ..DeleteTopicsRequest::default() };
        assert_eq!(client.call(5, &delete).await.responses[0].error_code, code, "{topic}");
    }
    let fetched = async |client: &mut Client, topic| {
        client.fetch(&fetch(topic, [(0, 0)], Duration::ZERO)).await.remove(0).error_code
    };
    assert_eq!(fetched(&mut client, "shop/orders").await, ErrorCode::NONE);
    assert_eq!(fetched(&mut client, "bank/loans").await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    // A user who can see all topics but read none gets an authorization error, and does not search for another leader
    // indefinitely.
    let secret = admin.create_user(&carl, &grants(&["monitor"]), None).await.unwrap();
    let mut watching = log_in(&server, "carl", &secret).await;
    // The node creates the audit topic some time after the first user.
    let deadline = Instant::now() + PATIENCE;
    while let Err(error) = admin.topic(&TopicName::audit()).await {
        assert!(Instant::now() < deadline, "{error}");
        sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(topics(&mut watching).await, ["_quorate/audit", "bank/loans", "shop/orders"]);
    assert_eq!(fetched(&mut watching, "shop/orders").await, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    for (group, code) in [("billing", ErrorCode::NONE), ("audit", ErrorCode::GROUP_AUTHORIZATION_FAILED)] {
        let request = FindCoordinatorRequest { key: group.to_owned(), ..FindCoordinatorRequest::default() };
        assert_eq!(client.call(3, &request).await.error_code, code, "{group}");
    }
    let join = ConsumerGroupHeartbeatRequest {
        group_id: "billing".to_owned(),
        member_id: "member".to_owned(),
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec!["bank/loans".to_owned()]),
        topic_partitions: Some(Vec::new()),
        ..ConsumerGroupHeartbeatRequest::default()
    };
    assert_eq!(client.call(1, &join).await.error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let broker = DescribeConfigsRequestResource {
        resource_type: BROKER,
        resource_name: "1".to_owned(),
        ..DescribeConfigsRequestResource::default()
    };
    let describe = DescribeConfigsRequest { resources: vec![broker], ..DescribeConfigsRequest::default() };
    assert_eq!(client.call(4, &describe).await.results[0].error_code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    assert!(client.call(4, &ListGroupsRequest::default()).await.groups.is_empty());

    // Permission changes apply to the next request, and deleting the user closes the connection.
    admin.grant(&bob, &grants(&["write bank/loans"])).await.unwrap();
    assert_eq!(topics(&mut client).await, ["bank/loans", "shop/orders"]);
    assert_eq!(client.produce("bank/loans", 0, NO_BATCH).await.error_code, ErrorCode::INVALID_RECORD);
    admin.delete_user(&bob).await.unwrap();
    assert!(client.frame().await.is_none(), "the node closes the connection");
    server.stop().await;
}
