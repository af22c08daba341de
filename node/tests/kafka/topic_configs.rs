//! Kafka's topic configs, and how they relate to the settings of the SDK.

use std::time::Duration;

use quorate::{TopicAlteration, TopicName};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        AlterConfigsRequest, AlterConfigsRequestResource, CreateTopicsRequest, DescribeConfigsRequest,
        DescribeConfigsRequestResource, DescribeConfigsResponseConfig, IncrementalAlterConfigsRequest,
        IncrementalAlterConfigsRequestConfig, IncrementalAlterConfigsRequestResource,
    },
};
use quorate_node::{Build, Levels};

use crate::{administration::topic, client::Client, server::Server};

pub(crate) async fn create(client: &mut Client, name: &str, configs: &[(&str, &str)]) -> (ErrorCode, String) {
    let topics = vec![topic(name, 1, configs)];
    let request = CreateTopicsRequest { topics, timeout_ms: 10_000, validate_only: false };
    let created = client.call(7, &request).await.topics.remove(0);
    (created.error_code, created.error_message.unwrap_or_default())
}

async fn describe(client: &mut Client, name: &str) -> DescribeConfigsResponseConfig {
    let configuration_keys = Some(vec![name.to_owned()]);
    let resource =
        DescribeConfigsRequestResource { resource_type: 2, resource_name: "orders".to_owned(), configuration_keys };
    let request =
        DescribeConfigsRequest { resources: vec![resource], include_synonyms: true, include_documentation: true };
    client.call(4, &request).await.results.remove(0).configs.remove(0)
}

pub(crate) async fn change(client: &mut Client, changes: &[(&str, i8, &str)], validate_only: bool) -> ErrorCode {
    let configs = changes.iter().map(|&(name, config_operation, value)| IncrementalAlterConfigsRequestConfig {
        name: name.to_owned(),
        config_operation,
        value: Some(value.to_owned()),
    });
    let resource_name = "orders".to_owned();
    let configs = configs.collect();
    let resources = vec![IncrementalAlterConfigsRequestResource { resource_type: 2, resource_name, configs }];
    client.call(1, &IncrementalAlterConfigsRequest { resources, validate_only }).await.responses[0].error_code
}

#[tokio::test(flavor = "multi_thread")]
async fn everyday_topic_configs_are_read_back_as_set_even_if_they_equal_the_default() {
    let server = Server::start().await;
    let mut client = Client::connect(&server.address).await;
    let configs = [
        ("retention.ms", "9223372036854775807"),
        ("retention.bytes", "-1"),
        ("cleanup.policy", "delete"),
        ("segment.bytes", "2147483647"),
        ("min.insync.replicas", "1"),
        ("max.message.bytes", "5242880"),
        ("compression.type", "lz4"),
        ("unclean.leader.election.enable", "false"),
        ("local.retention.ms", "-2"),
    ];
    assert_eq!(create(&mut client, "orders", &configs).await.0, ErrorCode::NONE);
    for (name, value) in configs {
        let config = describe(&mut client, name).await;
        assert_eq!(
            (config.value.as_deref(), config.config_source, config.read_only),
            (Some(value), 1, false),
            "{name}"
        );
    }
    assert_eq!(describe(&mut client, "flush.ms").await.config_source, 5);

    let sdk = server.sdk().await;
    let orders = TopicName::parse("orders").unwrap();
    assert_eq!(sdk.topic(&orders).await.unwrap().config.retention_time, None);
    sdk.alter_topic(&orders, &TopicAlteration::default().retention_time(Some(Duration::from_secs(60)))).await.unwrap();
    let retention = describe(&mut client, "retention.ms").await;
    let synonyms: Vec<_> = retention.synonyms.iter().map(|one| (one.name.as_str(), one.value.as_deref())).collect();
    assert_eq!(synonyms, [("retention.ms", Some("60000")), ("log.retention.ms", Some("604800000"))]);
    assert_eq!(retention.config_type, 5);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_configs_change_together_or_not_at_all() {
    let server = Server::start().await;
    let mut client = server.with_topic("orders", 1).await;
    let size = ("segment.bytes", 0, "2000000");
    for (other, validate_only, code) in [
        (("flush.ms", 0, "1"), true, ErrorCode::NONE),
        (("min.insync.replicas", 0, "2"), true, ErrorCode::INVALID_CONFIG),
        (("min.insync.replicas", 0, "2"), false, ErrorCode::INVALID_CONFIG),
        (("remote.storage.enable", 0, "true"), false, ErrorCode::INVALID_CONFIG),
        (("cleanup.policy", 2, "archive"), false, ErrorCode::INVALID_CONFIG),
        (("flush.ms", 2, "1"), false, ErrorCode::INVALID_CONFIG),
        (size, false, ErrorCode::INVALID_REQUEST),
    ] {
        assert_eq!(change(&mut client, &[size, other], validate_only).await, code, "{other:?}");
        assert_eq!(describe(&mut client, size.0).await.config_source, 5);
    }
    let list = "leader.replication.throttled.replicas";
    for (operation, items, expected) in
        [(2, "0:1,1:1", "0:1,1:1"), (2, "1:1,2:1", "0:1,1:1,2:1"), (3, "1:1", "0:1,2:1")]
    {
        assert_eq!(change(&mut client, &[size, (list, operation, items)], false).await, ErrorCode::NONE);
        assert_eq!(describe(&mut client, list).await.value.as_deref(), Some(expected));
    }
    let found = server.sdk().await.topic(&TopicName::parse("orders").unwrap()).await.unwrap();
    assert_eq!(found.config.segment_bytes, 2_000_000);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn during_an_upgrade_new_topic_configs_are_rejected_and_the_others_work() {
    let server = Server::built(Build { levels: Levels { min: 1, max: 6 }, ..Build::default() }, |_| {}).await;
    let mut client = Client::connect(&server.address).await;
    let (code, message) = create(&mut client, "orders", &[("segment.ms", "1000")]).await;
    assert!(code == ErrorCode::INVALID_CONFIG && message.contains("upgrade node 1"), "{message}");
    let configs = [("retention.ms", "-1"), ("cleanup.policy", "delete"), ("segment.bytes", "2000000")];
    assert_eq!(create(&mut client, "orders", &configs).await.0, ErrorCode::NONE);
    assert_eq!(change(&mut client, &[("retention.ms", 0, "60000")], false).await, ErrorCode::NONE);
    assert_eq!(describe(&mut client, "retention.ms").await.value.as_deref(), Some("60000"));
    assert_eq!(change(&mut client, &[("segment.bytes", 0, "3000000")], false).await, ErrorCode::INVALID_CONFIG);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_cleanup_policy_is_a_list_and_a_compacted_topic_loses_the_default_size_limit() {
    let server = Server::start().await;
    let mut client = server.with_topic("orders", 1).await;
    for (operation, items, expected) in
        [(2, "compact", "delete,compact"), (3, "delete", "compact"), (3, "compact", ""), (1, "", "delete")]
    {
        assert_eq!(change(&mut client, &[("cleanup.policy", operation, items)], false).await, ErrorCode::NONE);
        assert_eq!(describe(&mut client, "cleanup.policy").await.value.as_deref(), Some(expected));
        assert_eq!(describe(&mut client, "retention.bytes").await.value.as_deref(), Some("-1"));
    }
    let compact = [("cleanup.policy", 0, "compact"), ("max.compaction.lag.ms", 0, "10")];
    assert_eq!(change(&mut client, &compact, false).await, ErrorCode::NONE);
    for validate_only in [true, false] {
        let code = change(&mut client, &[("min.compaction.lag.ms", 0, "11")], validate_only).await;
        assert_eq!(code, ErrorCode::INVALID_CONFIG);
    }
    let lags = [("min.compaction.lag.ms", "11"), ("max.compaction.lag.ms", "10")];
    let (code, message) = create(&mut client, "reversed", &lags).await;
    assert!(
        code == ErrorCode::INVALID_CONFIG && message.contains("must not exceed max.compaction.lag.ms"),
        "{message}"
    );

    server.coordinates("any").await;
    let compact = TopicAlteration::default().option("cleanup.policy", "compact");
    let error = server.sdk().await.alter_topic(&TopicName::consumer_groups(), &compact).await.unwrap_err();
    assert!(error.to_string().contains("is a system topic"), "{error}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replacing_the_configs_of_an_event_store_adds_no_retention() {
    let server = Server::start().await;
    let mut client = Client::connect(&server.address).await;
    assert_eq!(create(&mut client, "orders", &[("index.keys", "true")]).await.0, ErrorCode::NONE);
    let resources =
        vec![AlterConfigsRequestResource { resource_type: 2, resource_name: "orders".to_owned(), configs: Vec::new() }];
    let altered = client.call(2, &AlterConfigsRequest { resources, validate_only: false }).await;
    assert_eq!(altered.responses[0].error_code, ErrorCode::NONE);
    for name in ["retention.ms", "retention.bytes"] {
        assert_eq!(describe(&mut client, name).await.value.as_deref(), Some("-1"));
    }
}
