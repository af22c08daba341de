//! Topic metadata, creation and deletion.

use quorate_kafka_protocol::{
    ApiKey, ErrorCode, Request,
    messages::{
        self, AlterClientQuotasRequest, AlterConfigsRequest, AlterConfigsRequestConfig, AlterConfigsRequestResource,
        AlterUserScramCredentialsRequest, ApiVersionsRequest, ConsumerGroupDescribeRequest,
        ConsumerGroupHeartbeatRequest, CreateAclsRequest, CreatePartitionsRequest, CreatePartitionsRequestTopic,
        CreateTopicsRequest, CreateTopicsRequestConfig, CreateTopicsRequestTopic, DeleteAclsRequest,
        DeleteGroupsRequest, DeleteRecordsRequest, DeleteRecordsRequestPartition, DeleteRecordsRequestTopic,
        DeleteTopicsRequest, DeleteTopicsRequestTopic, DescribeAclsRequest, DescribeClientQuotasRequest,
        DescribeClusterRequest, DescribeConfigsRequest, DescribeConfigsRequestResource, DescribeGroupsRequest,
        DescribeUserScramCredentialsRequest, FetchRequest, FindCoordinatorRequest, HeartbeatRequest,
        IncrementalAlterConfigsRequest, IncrementalAlterConfigsRequestConfig, IncrementalAlterConfigsRequestResource,
        InitProducerIdRequest, JoinGroupRequest, LeaveGroupRequest, ListGroupsRequest, ListOffsetsRequest,
        MetadataRequest, MetadataRequestTopic, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest,
        OffsetForLeaderEpochRequest, ProduceRequest, SaslAuthenticateRequest, SaslHandshakeRequest, SyncGroupRequest,
    },
};
use quorate_record::ProducerStamp;

use crate::{
    client::{Client, batch},
    server::Server,
};

async fn call_all<R: Request>(client: &mut Client, request: R) {
    for version in R::API.versions() {
        client.call(version, &request).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn everything_advertised_is_answered_in_every_version() {
    let server = Server::start().await;
    let mut client = Client::connect(&server.address).await;
    let advertised = client.call(0, &ApiVersionsRequest::default()).await.api_keys;
    for api in &advertised {
        let client = &mut client;
        match ApiKey::from_key(api.api_key).unwrap() {
            ApiKey::Produce => call_all(client, ProduceRequest { acks: 1, ..ProduceRequest::default() }).await,
            ApiKey::Fetch => call_all(client, FetchRequest::default()).await,
            ApiKey::ListOffsets => call_all(client, ListOffsetsRequest::default()).await,
            ApiKey::OffsetForLeaderEpoch => call_all(client, OffsetForLeaderEpochRequest::default()).await,
            ApiKey::Metadata => call_all(client, MetadataRequest::default()).await,
            ApiKey::ApiVersions => call_all(client, ApiVersionsRequest::default()).await,
            ApiKey::CreateTopics => call_all(client, CreateTopicsRequest::default()).await,
            ApiKey::DeleteTopics => call_all(client, DeleteTopicsRequest::default()).await,
            ApiKey::DeleteRecords => call_all(client, DeleteRecordsRequest::default()).await,
            ApiKey::InitProducerId => call_all(client, InitProducerIdRequest::default()).await,
            ApiKey::DescribeConfigs => call_all(client, DescribeConfigsRequest::default()).await,
            ApiKey::AlterConfigs => call_all(client, AlterConfigsRequest::default()).await,
            ApiKey::CreatePartitions => call_all(client, CreatePartitionsRequest::default()).await,
            ApiKey::IncrementalAlterConfigs => call_all(client, IncrementalAlterConfigsRequest::default()).await,
            ApiKey::DescribeCluster => call_all(client, DescribeClusterRequest::default()).await,
            ApiKey::AlterReplicaLogDirs => call_all(client, messages::AlterReplicaLogDirsRequest::default()).await,
            ApiKey::DescribeLogDirs => call_all(client, messages::DescribeLogDirsRequest::default()).await,
            ApiKey::ElectLeaders => call_all(client, messages::ElectLeadersRequest::default()).await,
            ApiKey::AlterPartitionReassignments => {
                call_all(client, messages::AlterPartitionReassignmentsRequest::default()).await
            }
            ApiKey::ListPartitionReassignments => {
                call_all(client, messages::ListPartitionReassignmentsRequest::default()).await
            }
            ApiKey::DescribeQuorum => call_all(client, messages::DescribeQuorumRequest::default()).await,
            ApiKey::ListConfigResources => call_all(client, messages::ListConfigResourcesRequest::default()).await,
            ApiKey::OffsetCommit => call_all(client, OffsetCommitRequest::default()).await,
            ApiKey::OffsetFetch => {
                call_all(client, OffsetFetchRequest { topics: Some(Vec::new()), ..Default::default() }).await;
            }
            ApiKey::FindCoordinator => call_all(client, FindCoordinatorRequest::default()).await,
            ApiKey::JoinGroup => call_all(client, JoinGroupRequest::default()).await,
            ApiKey::Heartbeat => call_all(client, HeartbeatRequest::default()).await,
            ApiKey::LeaveGroup => call_all(client, LeaveGroupRequest::default()).await,
            ApiKey::SyncGroup => call_all(client, SyncGroupRequest::default()).await,
            ApiKey::DescribeGroups => call_all(client, DescribeGroupsRequest::default()).await,
            ApiKey::ListGroups => call_all(client, ListGroupsRequest::default()).await,
            ApiKey::DeleteGroups => call_all(client, DeleteGroupsRequest::default()).await,
            ApiKey::OffsetDelete => call_all(client, OffsetDeleteRequest::default()).await,
            ApiKey::DescribeClientQuotas => call_all(client, DescribeClientQuotasRequest::default()).await,
            ApiKey::AlterClientQuotas => call_all(client, AlterClientQuotasRequest::default()).await,
            ApiKey::DescribeAcls => call_all(client, DescribeAclsRequest::default()).await,
            ApiKey::CreateAcls => call_all(client, CreateAclsRequest::default()).await,
            ApiKey::DeleteAcls => call_all(client, DeleteAclsRequest::default()).await,
            ApiKey::DescribeUserScramCredentials => {
                call_all(client, DescribeUserScramCredentialsRequest::default()).await
            }
            ApiKey::AlterUserScramCredentials => call_all(client, AlterUserScramCredentialsRequest::default()).await,
            ApiKey::ConsumerGroupHeartbeat => call_all(client, ConsumerGroupHeartbeatRequest::default()).await,
            ApiKey::ConsumerGroupDescribe => call_all(client, ConsumerGroupDescribeRequest::default()).await,
            ApiKey::AddPartitionsToTxn => call_all(client, messages::AddPartitionsToTxnRequest::default()).await,
            ApiKey::AddOffsetsToTxn => call_all(client, messages::AddOffsetsToTxnRequest::default()).await,
            ApiKey::EndTxn => call_all(client, messages::EndTxnRequest::default()).await,
            ApiKey::TxnOffsetCommit => call_all(client, messages::TxnOffsetCommitRequest::default()).await,
            ApiKey::DescribeProducers => call_all(client, messages::DescribeProducersRequest::default()).await,
            ApiKey::DescribeTransactions => call_all(client, messages::DescribeTransactionsRequest::default()).await,
            ApiKey::ListTransactions => call_all(client, messages::ListTransactionsRequest::default()).await,
            ApiKey::SaslHandshake => call_all(client, SaslHandshakeRequest::default()).await,
            ApiKey::SaslAuthenticate => call_all(client, SaslAuthenticateRequest::default()).await,
        }
    }
    assert_eq!(advertised.len(), ApiKey::ALL.len());
    server.stop().await;
}

pub(crate) fn topic(name: &str, num_partitions: i32, configs: &[(&str, &str)]) -> CreateTopicsRequestTopic {
    let config = |(name, value): &(&str, &str)| CreateTopicsRequestConfig {
        name: (*name).to_owned(),
        value: Some((*value).to_owned()),
    };
    let configs = configs.iter().map(config).collect();
    let name = name.to_owned();
    CreateTopicsRequestTopic { name, num_partitions, replication_factor: -1, configs, ..Default::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_are_created_described_and_deleted() {
    let server = Server::start().await;
    let mut client = Client::connect(&server.address).await;
    let topics = vec![
        topic("new", 3, &[("retention.ms", "-1"), ("cleanup.policy", "delete")]),
        topic("twice", -1, &[]),
        topic("twice", 2, &[]),
        topic("none", 0, &[]),
        topic("_quorate/x", 1, &[]),
        topic("archived", 1, &[("cleanup.policy", "archive")]),
        CreateTopicsRequestTopic { replication_factor: 3, ..topic("wide", 1, &[]) },
    ];
    for validate_only in [true, false] {
        let request = CreateTopicsRequest { topics: topics.clone(), validate_only, ..CreateTopicsRequest::default() };
        let created = client.call(7, &request).await.topics;
        let codes: Vec<_> = created.iter().map(|topic| topic.error_code).collect();
        let twice = ErrorCode::INVALID_REQUEST;
        let refused = [
            ErrorCode::INVALID_PARTITIONS,
            ErrorCode::INVALID_TOPIC_EXCEPTION,
            ErrorCode::INVALID_CONFIG,
            ErrorCode::INVALID_REPLICATION_FACTOR,
        ];
        assert_eq!(codes, [[ErrorCode::NONE, twice, twice].as_slice(), &refused].concat(), "{created:#?}");
        assert_eq!((created[0].num_partitions, created[0].replication_factor), (3, 1));
    }
    let known = client.call(12, &MetadataRequest::default()).await;
    assert_eq!((known.brokers.len(), known.controller_id, known.topics.len()), (1, known.brokers[0].node_id, 1));
    assert_eq!(known.brokers[0].port, i32::from(server.address.port()));
    assert_eq!((known.topics[0].name.as_deref(), known.topics[0].partitions.len()), (Some("new"), 3));
    assert!(known.topics[0].partitions.iter().all(|partition| partition.leader_id == known.controller_id));
    let cluster = client.call(2, &DescribeClusterRequest::default()).await;
    assert_eq!((Some(cluster.cluster_id), cluster.brokers.len()), (known.cluster_id, 1));

    let by_id = DeleteTopicsRequestTopic { topic_id: known.topics[0].topic_id, ..DeleteTopicsRequestTopic::default() };
    let by_name = DeleteTopicsRequestTopic { name: Some("new".to_owned()), ..DeleteTopicsRequestTopic::default() };
    let of_another = DeleteTopicsRequestTopic { topic_id: by_id.topic_id + 1, ..by_name.clone() };
    for (topics, code) in [
        (vec![by_name.clone(), by_id.clone()], ErrorCode::INVALID_REQUEST),
        (vec![of_another], ErrorCode::INVALID_REQUEST),
        (vec![by_id], ErrorCode::NONE),
        (vec![by_name], ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
    ] {
        let deleted = client.call(6, &DeleteTopicsRequest { topics, ..DeleteTopicsRequest::default() }).await.responses;
        assert_eq!((deleted[0].error_code, deleted[0].name.as_deref()), (code, Some("new")));
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_existing_topic_is_reported_before_invalid_settings() {
    let server = Server::start().await;
    let mut client = server.with_topic("old", 1).await;
    for invalid in [topic("old", 1, &[("no.such.config", "1")]), topic("old", 0, &[])] {
        for validate_only in [true, false] {
            let request = CreateTopicsRequest { topics: vec![invalid.clone()], validate_only, ..Default::default() };
            assert_eq!(client.call(7, &request).await.topics[0].error_code, ErrorCode::TOPIC_ALREADY_EXISTS);
        }
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_without_a_number_of_partitions_has_as_many_as_brokers_tell() {
    let server = Server::start().await;
    let mut client = Client::connect(&server.address).await;
    let request = CreateTopicsRequest { topics: vec![topic("usual", -1, &[])], ..CreateTopicsRequest::default() };
    let created = client.call(7, &request).await.topics.remove(0);
    let own = client.call(12, &MetadataRequest::default()).await.controller_id;
    let told = described(&mut client, 4, &own.to_string()).await.unwrap();
    assert!(told.contains(&("num.partitions".to_owned(), created.num_partitions.to_string())), "{created:?} {told:?}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_are_created_on_first_use_only_if_that_is_configured() {
    for create_topics in [false, true] {
        let server = Server::configured(|config| config.kafka.create_topics = create_topics).await;
        let mut client = Client::connect(&server.address).await;
        let topics = ["asked for", "asked-for"]
            .map(|name| MetadataRequestTopic { name: Some(name.to_owned()), ..MetadataRequestTopic::default() });
        let shy = MetadataRequest {
            topics: Some(topics.to_vec()),
            allow_auto_topic_creation: false,
            ..MetadataRequest::default()
        };
        let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        assert_eq!(client.call(12, &shy).await.topics[1].error_code, unknown);
        let asked = client.call(12, &MetadataRequest { allow_auto_topic_creation: true, ..shy }).await.topics;
        assert_eq!(asked[0].error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);
        let expected = if create_topics { (ErrorCode::NONE, 4) } else { (unknown, 0) };
        assert_eq!((asked[1].error_code, asked[1].partitions.len()), expected);
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_have_no_size_limit_unless_a_client_sets_one() {
    let server = Server::configured(|config| config.kafka.create_topics = true).await;
    let mut client = server.with_topic("reset", 1).await;
    let topics =
        vec![topic("kept", 1, &[("retention.ms", "-1")]), topic("limited", 1, &[("retention.bytes", "5000000")])];
    let request = CreateTopicsRequest { topics, timeout_ms: 10_000, ..CreateTopicsRequest::default() };
    let created = client.call(7, &request).await.topics.remove(0).configs.unwrap();
    let set: Vec<_> = created.iter().filter(|config| config.config_source != 5).map(|config| &config.name).collect();
    assert_eq!(set, ["retention.ms"]);

    let asked = MetadataRequestTopic { name: Some("automatic".to_owned()), ..MetadataRequestTopic::default() };
    let request = MetadataRequest { topics: Some(vec![asked]), allow_auto_topic_creation: true, ..Default::default() };
    assert_eq!(client.call(12, &request).await.topics[0].error_code, ErrorCode::NONE);

    let resource = AlterConfigsRequestResource { resource_type: 2, resource_name: "kept".to_owned(), configs: vec![] };
    let request = AlterConfigsRequest { resources: vec![resource], validate_only: false };
    assert_eq!(client.call(2, &request).await.responses[0].error_code, ErrorCode::NONE);

    let delete =
        IncrementalAlterConfigsRequestConfig { name: "retention.bytes".to_owned(), config_operation: 1, value: None };
    let resource = IncrementalAlterConfigsRequestResource {
        resource_type: 2,
        resource_name: "reset".to_owned(),
        configs: vec![delete],
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
    assert_eq!(client.call(1, &request).await.responses[0].error_code, ErrorCode::NONE);

    let sdk = server.sdk().await;
    for (name, limit) in [("kept", None), ("automatic", None), ("reset", None), ("limited", Some(5_000_000))] {
        let found = sdk.topic(&quorate::TopicName::parse(name).unwrap()).await.unwrap();
        assert_eq!(found.config.retention_bytes, limit, "{name}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_are_deleted_up_to_an_offset_or_the_end() {
    let server = Server::start().await;
    let mut client = server.with_topic("trimmed", 3).await;
    for partition in [0, 1] {
        client.produce("trimmed", partition, batch(["a", "b", "c"], ProducerStamp::NONE)).await;
    }
    let up_to = |(partition_index, offset)| DeleteRecordsRequestPartition { partition_index, offset };
    let partitions = [(0, 2), (1, -1), (2, 9), (3, 0)].map(up_to).to_vec();
    let topics = vec![DeleteRecordsRequestTopic { name: "trimmed".to_owned(), partitions }];
    let deleted = client.call(2, &DeleteRecordsRequest { topics, timeout_ms: 10_000 }).await;
    let found: Vec<_> = deleted.topics[0].partitions.iter().map(|one| (one.error_code.0, one.low_watermark)).collect();
    assert_eq!(found, [(0, 2), (0, 3), (1, -1), (3, -1)]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn kafkas_internal_topics_are_not_created_on_first_use() {
    let server = Server::configured(|config| config.kafka.create_topics = true).await;
    let mut client = Client::connect(&server.address).await;
    let topics = ["__consumer_offsets", "__transaction_state", "__share_group_state", "__other"]
        .map(|name| MetadataRequestTopic { name: Some(name.to_owned()), ..MetadataRequestTopic::default() });
    let request =
        MetadataRequest { topics: Some(topics.to_vec()), allow_auto_topic_creation: true, ..Default::default() };
    let codes: Vec<_> = client.call(12, &request).await.topics.iter().map(|topic| topic.error_code).collect();
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    assert_eq!(codes, [unknown, unknown, unknown, ErrorCode::NONE]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_are_added_and_never_taken_away() {
    let server = Server::start().await;
    let mut client = server.with_topic("growing", 2).await;
    let grow = |count| CreatePartitionsRequestTopic { name: "growing".to_owned(), count, assignments: None };
    let unknown = CreatePartitionsRequestTopic { name: "unknown".to_owned(), ..grow(9) };
    let requests =
        [vec![grow(6), grow(7)], vec![grow(5)], vec![grow(2)], vec![grow(-1)], vec![grow(i32::MAX), unknown]];
    for validate_only in [true, false] {
        let mut codes = Vec::new();
        let twice = ErrorCode::INVALID_REQUEST;
        for topics in requests.clone() {
            let request = CreatePartitionsRequest { topics, validate_only, timeout_ms: 10_000 };
            codes.extend(client.call(3, &request).await.results.iter().map(|result| result.error_code));
        }
        let [too_few, missing] = [ErrorCode::INVALID_PARTITIONS, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION];
        assert_eq!(codes, [twice, twice, ErrorCode::NONE, too_few, too_few, too_few, missing]);
        let known = client.call(12, &MetadataRequest::default()).await;
        assert_eq!(known.topics[0].partitions.len(), if validate_only { 2 } else { 5 });
    }
    server.stop().await;
}

/// The settings of a topic or broker that differ from their defaults, or the error.
async fn described(client: &mut Client, kind: i8, name: &str) -> Result<Vec<(String, String)>, ErrorCode> {
    let resource = DescribeConfigsRequestResource {
        resource_type: kind,
        resource_name: name.to_owned(),
        configuration_keys: None,
    };
    let request =
        DescribeConfigsRequest { resources: vec![resource], include_synonyms: true, include_documentation: true };
    let mut response = client.call(4, &request).await;
    let result = response.results.remove(0);
    if result.error_code != ErrorCode::NONE {
        return Err(result.error_code);
    }
    assert!(result.configs.iter().all(|config| kind == 4 || config.documentation.is_some()));
    let set = result.configs.into_iter().filter(|config| config.config_source != 5);
    Ok(set.map(|config| (config.name, config.value.unwrap())).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn configurations_are_described_and_changed_or_refused_by_name() {
    let server = Server::start().await;
    let mut client = server.with_topic("configured", 1).await;
    // The SDK's default size limit is not the default for Kafka clients.
    let limit = ("retention.bytes".to_owned(), (10_u64 << 30).to_string());
    assert_eq!(described(&mut client, 2, "configured").await, Ok(vec![limit]));
    assert_eq!(described(&mut client, 2, "unknown").await, Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
    let own = client.call(12, &MetadataRequest::default()).await.controller_id;
    assert_eq!(described(&mut client, 4, &own.to_string()).await.map(|configs| configs.len()), Ok(11));
    assert_eq!(described(&mut client, 4, "77").await, Err(ErrorCode::INVALID_REQUEST));

    let change = |name: &str, config_operation, value: Option<&str>| IncrementalAlterConfigsRequestConfig {
        name: name.to_owned(),
        config_operation,
        value: value.map(str::to_owned),
    };
    for (config, code) in [
        (change("retention.bytes", 0, Some("5000000")), ErrorCode::NONE),
        (change("retention.ms", 0, Some("60000")), ErrorCode::NONE),
        (change("retention.ms", 1, None), ErrorCode::NONE),
        (change("retention.ms", 0, Some("-2")), ErrorCode::INVALID_CONFIG),
        (change("retention.ms", 0, None), ErrorCode::INVALID_REQUEST),
        (change("segment.bytes", 0, Some("5000")), ErrorCode::INVALID_CONFIG),
        (change("cleanup.policy", 2, Some("archive")), ErrorCode::INVALID_CONFIG),
        (change("min.insync.replicas", 0, Some("1")), ErrorCode::NONE),
        (change("min.insync.replicas", 0, Some("2")), ErrorCode::INVALID_CONFIG),
        (change("min.insync.replicas", 1, None), ErrorCode::NONE),
        (change("no.such.config", 1, None), ErrorCode::INVALID_CONFIG),
    ] {
        let resource = IncrementalAlterConfigsRequestResource {
            resource_type: 2,
            resource_name: "configured".to_owned(),
            configs: vec![config],
        };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        let changed = &client.call(1, &request).await.responses[0];
        assert_eq!(changed.error_code, code, "{changed:?}");
    }
    let set = |name: &str, value: &str| vec![(name.to_owned(), value.to_owned())];
    assert_eq!(described(&mut client, 2, "configured").await, Ok(set("retention.bytes", "5000000")));

    // All settings are replaced: omitted settings revert to their defaults.
    let config = AlterConfigsRequestConfig { name: "retention.ms".to_owned(), value: Some("-1".to_owned()) };
    let resource =
        AlterConfigsRequestResource { resource_type: 2, resource_name: "configured".to_owned(), configs: vec![config] };
    for validate_only in [true, false] {
        let request = AlterConfigsRequest { resources: vec![resource.clone()], validate_only };
        assert_eq!(client.call(2, &request).await.responses[0].error_code, ErrorCode::NONE);
        let expected = if validate_only { set("retention.bytes", "5000000") } else { set("retention.ms", "-1") };
        assert_eq!(described(&mut client, 2, "configured").await, Ok(expected));
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_default_broker_has_no_configs_and_an_empty_key_list_selects_all() {
    let server = Server::start().await;
    let mut client = server.with_topic("configured", 1).await;
    assert_eq!(described(&mut client, 4, "").await, Ok(vec![]));
    let mut counts = Vec::new();
    for configuration_keys in [None, Some(vec![])] {
        let resource = DescribeConfigsRequestResource {
            resource_type: 2,
            resource_name: "configured".to_owned(),
            configuration_keys,
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..DescribeConfigsRequest::default() };
        counts.push(client.call(4, &request).await.results[0].configs.len());
    }
    assert!(counts[0] > 0 && counts[0] == counts[1], "{counts:?}");
    server.stop().await;
}
