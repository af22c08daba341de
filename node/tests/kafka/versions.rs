//! Old and new request versions: records written with any version can be read with any other.

use std::time::Duration;

use quorate_kafka_protocol::{
    ApiKey, ErrorCode,
    messages::{
        CreateTopicsRequest, CreateTopicsRequestTopic, DeleteTopicsRequest, DeleteTopicsRequestTopic,
        FindCoordinatorRequest, ListOffsetsRequest, ListOffsetsRequestPartition, ListOffsetsRequestTopic,
        MetadataRequest, MetadataRequestTopic, OffsetCommitRequest, OffsetCommitRequestPartition,
        OffsetCommitRequestTopic, OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic,
    },
};
use quorate_record::ProducerStamp;

use crate::{
    client::{Client, batch, fetch, produce, records},
    groups::GROUP,
    server::Server,
};

const TOPIC: &str = "versions";

/// The topic in Metadata of this version: its id, if the version has one, and the number of its partitions.
async fn metadata(client: &mut Client, version: i16, name: &str) -> (ErrorCode, u128, usize) {
    let topic = MetadataRequestTopic { name: Some(name.to_owned()), ..MetadataRequestTopic::default() };
    let request = MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() };
    let response = client.call(version, &request).await;
    assert_eq!((response.brokers.len(), response.topics.len()), (1, 1));
    let topic = &response.topics[0];
    assert!(topic.partitions.iter().all(|partition| partition.leader_id == response.brokers[0].node_id));
    (topic.error_code, topic.topic_id, topic.partitions.len())
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_are_written_in_any_version_are_read_in_any_other() {
    let server = Server::start().await;
    let mut client = server.with_topic(TOPIC, 1).await;
    let (_, topic_id, _) = metadata(&mut client, 13, TOPIC).await;
    assert_ne!(topic_id, 0);
    for version in ApiKey::Metadata.versions() {
        let found = metadata(&mut client, version, TOPIC).await;
        assert_eq!((found.0, found.2), (ErrorCode::NONE, 1), "Metadata v{version}");
    }
    let mut written = Vec::new();
    for version in ApiKey::Produce.versions() {
        let value = format!("Produce v{version}");
        // Newer versions have the ID instead of the name.
        let mut request = produce(TOPIC, [(0, batch([value.clone()], ProducerStamp::NONE))], -1);
        request.topic_data[0].topic_id = topic_id;
        let response = client.call(version, &request).await;
        let appended = &response.responses[0].partition_responses[0];
        assert_eq!((appended.error_code, appended.base_offset), (ErrorCode::NONE, written.len() as i64), "{value}");
        written.push((written.len() as u64, value));
    }
    for version in ApiKey::Fetch.versions() {
        let mut request = fetch(TOPIC, [(0, 0)], Duration::ZERO);
        request.topics[0].topic_id = topic_id;
        let response = client.call(version, &request).await;
        assert_eq!(records(&response.responses[0].partitions[0]), written, "Fetch v{version}");
    }
    for version in ApiKey::ListOffsets.versions() {
        let end = ListOffsetsRequestPartition { timestamp: -1, ..ListOffsetsRequestPartition::default() };
        let topic = ListOffsetsRequestTopic { name: TOPIC.to_owned(), partitions: vec![end] };
        let request = ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..ListOffsetsRequest::default() };
        let found = client.call(version, &request).await;
        assert_eq!(found.topics[0].partitions[0].offset, written.len() as i64, "ListOffsets v{version}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_that_are_committed_in_any_version_are_found_in_any_other() {
    let server = Server::start().await;
    let mut client = server.with_topic(TOPIC, 1).await;
    server.coordinates(GROUP).await;
    let (_, topic_id, _) = metadata(&mut client, 13, TOPIC).await;
    let name = TOPIC.to_owned();
    let group_id = GROUP.to_owned();
    for version in ApiKey::FindCoordinator.versions() {
        let coordinator_keys = vec![group_id.clone()];
        let request = FindCoordinatorRequest { key: group_id.clone(), coordinator_keys, ..Default::default() };
        let found = client.call(version, &request).await;
        let port = found.coordinators.first().map_or(found.port, |coordinator| coordinator.port);
        assert_eq!(port, i32::from(server.address.port()), "FindCoordinator v{version}");
    }
    for committed in ApiKey::OffsetCommit.versions() {
        let partition = OffsetCommitRequestPartition { committed_offset: committed.into(), ..Default::default() };
        let topic = OffsetCommitRequestTopic { name: name.clone(), topic_id, partitions: vec![partition] };
        let request = OffsetCommitRequest { group_id: group_id.clone(), topics: vec![topic], ..Default::default() };
        let response = client.call(committed, &request).await;
        assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NONE, "OffsetCommit v{committed}");
        for version in ApiKey::OffsetFetch.versions() {
            let topic = OffsetFetchRequestTopic { name: name.clone(), topic_id, partition_indexes: vec![0] };
            let topics = Some(vec![topic]);
            let group =
                OffsetFetchRequestGroup { group_id: group_id.clone(), topics: topics.clone(), ..Default::default() };
            let request =
                OffsetFetchRequest { group_id: group_id.clone(), topics, groups: vec![group], ..Default::default() };
            let mut found = client.call(version, &request).await;
            let topics = found.groups.pop().map_or(found.topics, |group| group.topics);
            assert_eq!(topics[0].partitions[0].committed_offset, i64::from(committed), "OffsetFetch v{version}");
        }
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_are_created_and_deleted_in_any_version() {
    let server = Server::start().await;
    let mut client = server.with_topic(TOPIC, 1).await;
    let deletes: Vec<i16> = ApiKey::DeleteTopics.versions().collect();
    for (created, deleted) in ApiKey::CreateTopics.versions().zip(deletes.iter().copied().cycle()) {
        let name = format!("created-{created}");
        let topic = CreateTopicsRequestTopic { name: name.clone(), num_partitions: 2, ..Default::default() };
        let topic = CreateTopicsRequestTopic { replication_factor: 1, ..topic };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
        let response = client.call(created, &request).await;
        assert_eq!(response.topics[0].error_code, ErrorCode::NONE, "CreateTopics v{created}");
        assert_eq!(metadata(&mut client, 12, &name).await.2, 2);
        let topic = DeleteTopicsRequestTopic { name: Some(name.clone()), ..Default::default() };
        let request = DeleteTopicsRequest { topics: vec![topic], topic_names: vec![name.clone()], timeout_ms: 10_000 };
        let response = client.call(deleted, &request).await;
        assert_eq!(response.responses[0].error_code, ErrorCode::NONE, "DeleteTopics v{deleted}");
        assert_eq!(metadata(&mut client, 12, &name).await.0, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    }
    server.stop().await;
}
