//! The requests of administration tools and web UIs: sizes, features, configurations and authorized operations.

use std::time::Duration;

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        AlterReplicaLogDirsRequest, AlterReplicaLogDirsRequestDirectory, AlterReplicaLogDirsRequestTopic,
        ApiVersionsRequest, DescribeClusterRequest, DescribeConfigsRequest, DescribeConfigsRequestResource,
        DescribeGroupsRequest, DescribeLogDirsRequest, DescribeLogDirsRequestTopic, IncrementalAlterConfigsRequest,
        IncrementalAlterConfigsRequestConfig, IncrementalAlterConfigsRequestResource, ListConfigResourcesRequest,
        MetadataRequest, OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    },
};
use quorate_record::ProducerStamp;
use tokio::time::{sleep, timeout};

use crate::{
    audit::create_user,
    client::{Client, PATIENCE, batch, fetch, records},
    permissions::log_in,
    placement::{TOPIC, election, quorum, reassignment},
    server::Server,
};

#[tokio::test(flavor = "multi_thread")]
async fn log_dirs_report_the_size_of_each_replica() {
    let server = Server::start().await;
    let mut client = server.with_topic(TOPIC, 2).await;
    let appended = client.produce(TOPIC, 1, batch([vec![b'x'; 100_000]], ProducerStamp::NONE)).await;
    assert_eq!(appended.error_code, ErrorCode::NONE);
    let sized = async {
        loop {
            let directory = client.call(4, &DescribeLogDirsRequest { topics: None }).await.results.remove(0);
            if directory.topics[0].partitions[1].partition_size >= 100_000 {
                return directory;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    let directory = timeout(PATIENCE, sized).await.unwrap();
    assert!(directory.log_dir.starts_with('/') && directory.topics[0].partitions[0].partition_size < 100_000);
    let topic = |name: &str| DescribeLogDirsRequestTopic { topic: name.to_owned(), partitions: vec![1, 1, 7] };
    let some = client.call(1, &DescribeLogDirsRequest { topics: Some(vec![topic(TOPIC), topic("unknown")]) }).await;
    let listed: Vec<_> = some.results[0].topics.iter().map(|topic| (&*topic.name, topic.partitions.len())).collect();
    assert_eq!(listed, [(TOPIC, 1)]);
    for (path, code) in [(directory.log_dir, ErrorCode::NONE), ("/other".to_owned(), ErrorCode::LOG_DIR_NOT_FOUND)] {
        let topics = vec![AlterReplicaLogDirsRequestTopic { name: TOPIC.to_owned(), partitions: vec![0] }];
        let request = AlterReplicaLogDirsRequest { dirs: vec![AlterReplicaLogDirsRequestDirectory { path, topics }] };
        assert_eq!(client.call(2, &request).await.results[0].partitions[0].error_code, code);
    }
    server.stop().await;
}

async fn config(client: &mut Client, resource_type: i8, name: &str, key: &str) -> Result<Option<String>, ErrorCode> {
    let configuration_keys = Some(vec![key.to_owned()]);
    let resource = DescribeConfigsRequestResource { resource_type, resource_name: name.to_owned(), configuration_keys };
    let request = DescribeConfigsRequest { resources: vec![resource], ..DescribeConfigsRequest::default() };
    let mut result = client.call(4, &request).await.results.remove(0);
    if result.error_code == ErrorCode::NONE {
        Ok(result.configs.pop().and_then(|config| config.value))
    } else {
        Err(result.error_code)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn features_and_the_configurations_of_brokers_and_groups_are_described() {
    let server = Server::start().await;
    let mut client = server.with_topic(TOPIC, 1).await;
    let features = client.call(3, &ApiVersionsRequest::default()).await.supported_features;
    let features: Vec<_> = features.iter().map(|feature| (&*feature.name, feature.min_version)).collect();
    assert_eq!(features, [("group.version", 1), ("quorate.metadata.level", 1), ("transaction.version", 2)]);
    assert_eq!(
        config(&mut client, 4, "1", "advertised.listeners").await,
        Ok(Some(format!("CLIENT://{}", server.address)))
    );
    assert_eq!(config(&mut client, 4, "", "log.dirs").await, Ok(None));
    assert_eq!(config(&mut client, 32, "billing", "consumer.session.timeout.ms").await, Ok(Some("45000".to_owned())));
    assert_eq!(config(&mut client, 3, "billing", "any").await, Err(ErrorCode::INVALID_REQUEST));
    for (version, resource_types, expected) in
        [(0, vec![], vec![]), (1, vec![16, 32], vec![]), (1, vec![], vec![(4, "1"), (8, "1"), (2, TOPIC)])]
    {
        let listed = client.call(version, &ListConfigResourcesRequest { resource_types }).await.config_resources;
        assert_eq!(listed.iter().map(|one| (one.resource_type, &*one.resource_name)).collect::<Vec<_>>(), expected);
    }
    // The reassignment tool deletes throttles whether or not it has set them.
    for (config_operation, code) in [(1, ErrorCode::NONE), (0, ErrorCode::INVALID_REQUEST)] {
        let name = "leader.replication.throttled.rate".to_owned();
        let value = Some("1".to_owned());
        let configs = vec![IncrementalAlterConfigsRequestConfig { name, config_operation, value }];
        let resource =
            IncrementalAlterConfigsRequestResource { resource_type: 4, resource_name: "1".to_owned(), configs };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        assert_eq!(client.call(1, &request).await.responses[0].error_code, code);
    }
    server.stop().await;
}

/// Returns the codes of the operations in a bit field.
fn operations(bits: i32) -> Vec<i32> {
    (0..32).filter(|bit| bits & 1 << bit != 0).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn administration_needs_cluster_permissions_and_is_audited() {
    let server = Server::start().await;
    let mut anonymous = server.with_topic(TOPIC, 1).await;
    server.coordinates("billing").await;
    let topic = OffsetCommitRequestTopic {
        name: TOPIC.to_owned(),
        topic_id: 0,
        partitions: vec![OffsetCommitRequestPartition::default()],
    };
    let commit = OffsetCommitRequest { group_id: "billing".to_owned(), topics: vec![topic], ..Default::default() };
    assert_eq!(anonymous.call(8, &commit).await.topics[0].partitions[0].error_code, ErrorCode::NONE);
    let ok = ErrorCode::NONE;
    let denied = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    let mut admin = anonymous;
    for (user, grants, looks, changes, allowed) in [
        (
            "writer",
            &["write orders", "read group:billing"][..],
            denied,
            denied,
            [&[12][..], &[3, 4, 8, 10], &[3, 8, 10]],
        ),
        ("watcher", &["monitor"], ok, denied, [&[8, 10, 12], &[8, 10], &[8, 10]]),
        ("anna", &["admin"], ok, ok, [&[5, 7, 8, 10, 11, 12], &[3, 4, 5, 6, 7, 8, 10, 11], &[3, 6, 8, 10, 11]]),
    ] {
        admin = log_in(&server, user, &create_user(&server, user, grants).await).await;
        let client = &mut admin;
        let looked = [
            client.call(4, &DescribeLogDirsRequest::default()).await.error_code,
            client.call(2, &quorum()).await.error_code,
            client.call(1, &ListConfigResourcesRequest::default()).await.error_code,
        ];
        let changed =
            [client.call(1, &reassignment(&[&[1]])).await.error_code, client.call(2, &election(0)).await.error_code];
        assert_eq!((looked, changed), ([looks; 3], [changes; 2]), "{user}");
        let cluster = DescribeClusterRequest { include_cluster_authorized_operations: true, ..Default::default() };
        let topics = MetadataRequest { include_topic_authorized_operations: true, ..Default::default() };
        let groups = DescribeGroupsRequest { groups: vec!["billing".to_owned()], include_authorized_operations: true };
        let bits = [
            client.call(2, &cluster).await.cluster_authorized_operations,
            client.call(12, &topics).await.topics.pop().unwrap().topic_authorized_operations,
            client.call(5, &groups).await.groups[0].authorized_operations,
        ];
        assert_eq!(bits.map(operations), allowed, "{user}");
    }
    admin.wait_for_leaders("_quorate/audit").await;
    let request = fetch("_quorate/audit", [(0, 0)], Duration::ZERO);
    let (rejected, _) = crate::topic_configs::create(&mut admin, "odd", &[("cleanup.policy", "never")]).await;
    assert_eq!(rejected, ErrorCode::INVALID_CONFIG);
    for parts in [&["topic.reassign", r#""user":"anna""#][..], &["topic.create", "topic:odd", r#""outcome":"refused""#]]
    {
        let is_recorded = |(_, line): &(u64, String)| parts.iter().all(|part| line.contains(part));
        let recorded = async {
            while !records(&admin.fetch(&request).await[0]).iter().any(is_recorded) {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(PATIENCE, recorded).await.unwrap();
    }
    server.stop().await;
}
