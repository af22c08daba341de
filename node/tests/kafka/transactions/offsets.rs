//! The offsets of consumer groups in transactions.

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        AddOffsetsToTxnRequest, ConsumerGroupHeartbeatRequest, JoinGroupRequest, JoinGroupRequestProtocol,
        OffsetFetchRequest, OffsetFetchRequestTopic, OffsetFetchResponse, TxnOffsetCommitRequest,
        TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    },
};

use super::producer::{ID, OK, OLDEST, Producer, TOPIC, V1, V2, settled, start};
use crate::{
    client::Client,
    groups::{GROUP, commit},
    support::until,
};

const UNSTABLE: (ErrorCode, i64) = (ErrorCode::UNSTABLE_OFFSET_COMMIT, -1);
/// A producer that does not name the member of the group.
pub(super) const NO_MEMBER: (&str, i32) = ("", -1);

impl Producer {
    pub(super) async fn add_group(&mut self, group: &str) -> ErrorCode {
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.name.clone(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            group_id: group.to_owned(),
        };
        self.client.call(self.versions.add, &request).await.error_code
    }

    /// Sends only a TxnOffsetCommit request, for partition 0.
    pub(super) async fn send_offset(
        &mut self,
        group: &str,
        (member, generation_id): (&str, i32),
        offset: i64,
    ) -> ErrorCode {
        let partition = TxnOffsetCommitRequestPartition { committed_offset: offset, ..Default::default() };
        let request = TxnOffsetCommitRequest {
            transactional_id: self.name.clone(),
            group_id: group.to_owned(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            generation_id,
            member_id: member.to_owned(),
            group_instance_id: None,
            topics: vec![TxnOffsetCommitRequestTopic { name: TOPIC.to_owned(), partitions: vec![partition] }],
        };
        let version = self.versions.offsets;
        until("the coordinator responds to TxnOffsetCommit", async || {
            settled(self.client.call(version, &request).await.topics[0].partitions[0].error_code)
        })
        .await
    }

    async fn commit_offset(&mut self, member: (&str, i32), offset: i64) -> ErrorCode {
        if self.versions != V2 {
            assert_eq!(self.add_group(GROUP).await, OK);
        }
        self.send_offset(GROUP, member, offset).await
    }
}

fn asking(partitions: &[i32], require_stable: bool) -> OffsetFetchRequest {
    let topic = OffsetFetchRequestTopic { name: TOPIC.to_owned(), topic_id: 0, partition_indexes: partitions.to_vec() };
    let topics = (!partitions.is_empty()).then(|| vec![topic]);
    OffsetFetchRequest { group_id: GROUP.to_owned(), topics, require_stable, ..OffsetFetchRequest::default() }
}

fn found(response: &OffsetFetchResponse) -> Vec<(ErrorCode, i64)> {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| (partition.error_code, partition.committed_offset)).collect()
}

async fn offsets(client: &mut Client, partitions: &[i32], require_stable: bool) -> Vec<(ErrorCode, i64)> {
    found(&client.call(7, &asking(partitions, require_stable)).await)
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_are_unstable_until_their_transaction_ends() {
    for versions in [OLDEST, V1, V2] {
        let (server, mut client) = start().await;
        server.coordinates(GROUP).await;
        let mut producer = Producer::start(&server.address, ID, versions).await;
        for (offset, commits, before, after) in [(5, true, -1, 5), (7, false, 5, 5), (9, true, 5, 9)] {
            assert_eq!(producer.commit_offset(NO_MEMBER, offset).await, OK, "{versions:?}");
            assert_eq!(offsets(&mut client, &[0, 1], true).await, [UNSTABLE, (OK, -1)]);
            assert_eq!(offsets(&mut client, &[], true).await, [UNSTABLE]);
            assert_eq!(offsets(&mut client, &[0], false).await, [(OK, before)]);
            assert_eq!(producer.end(commits).await, OK);
            assert_eq!(offsets(&mut client, &[0], true).await, [(OK, after)], "{versions:?}");
        }
        server.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_that_cannot_ask_for_stable_offsets_wait_for_them() {
    let (server, mut client) = start().await;
    server.coordinates(GROUP).await;
    let mut producer = Producer::start(&server.address, ID, V1).await;
    assert_eq!(producer.commit_offset(NO_MEMBER, 5).await, OK);
    assert_eq!(found(&client.call(4, &asking(&[1], false)).await), [(OK, -1)], "another partition does not wait");
    assert_eq!(client.call(4, &asking(&[0], false)).await.error_code, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    let waiting = client.send(4, &asking(&[0], false)).await;
    assert_eq!(producer.end(true).await, OK);
    assert_eq!(found(&client.receive(&waiting).await), [(OK, 5)]);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_need_a_current_producer_and_cannot_be_reset_while_they_are_pending() {
    let (server, mut client) = start().await;
    server.coordinates(GROUP).await;
    let mut old = Producer::start(&server.address, ID, V1).await;
    assert_eq!(old.send_offset(GROUP, NO_MEMBER, 3).await, ErrorCode::INVALID_TXN_STATE, "the group was not added");
    assert_eq!(old.commit_offset(NO_MEMBER, 3).await, OK);
    let mut new = Producer::start(&server.address, ID, V1).await;
    assert_eq!(old.send_offset(GROUP, NO_MEMBER, 4).await, ErrorCode::INVALID_PRODUCER_EPOCH);
    assert_eq!(old.add_group(GROUP).await, ErrorCode::PRODUCER_FENCED);
    assert_eq!(offsets(&mut client, &[0], true).await, [(OK, -1)]);
    assert_eq!(new.commit_offset(NO_MEMBER, 5).await, OK);
    assert_eq!(commit(&mut client, -1, String::new(), None, 8, "").await, ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(new.end(true).await, OK);
    assert_eq!(offsets(&mut client, &[0], true).await, [(OK, 5)]);
    assert_eq!(commit(&mut client, -1, String::new(), None, 8, "").await, OK);
    server.stop().await;
}

/// Joins the group as its only member, and returns the member id with the generation or epoch. A classic member does
/// not fetch its assignment, so its rebalance is not complete.
async fn join(client: &mut Client, is_modern: bool) -> (String, i32) {
    if is_modern {
        let request = ConsumerGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: "member".to_owned(),
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some(vec![TOPIC.to_owned()]),
            topic_partitions: Some(Vec::new()),
            ..ConsumerGroupHeartbeatRequest::default()
        };
        let joined = client.call(1, &request).await;
        assert_eq!(joined.error_code, OK);
        return (request.member_id, joined.member_epoch);
    }
    let request = JoinGroupRequest {
        group_id: GROUP.to_owned(),
        session_timeout_ms: 60_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".to_owned(), ..Default::default() }],
        ..JoinGroupRequest::default()
    };
    let joined = client.call(3, &request).await;
    assert_eq!(joined.error_code, OK);
    (joined.member_id, joined.generation_id)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_group_fences_members_of_other_generations() {
    for (versions, is_modern) in [(V1, false), (V2, true)] {
        let (server, mut client) = start().await;
        server.coordinates(GROUP).await;
        let (member, generation) = join(&mut client, is_modern).await;
        let mut producer = Producer::start(&server.address, ID, versions).await;
        for (caller, code) in [
            (("gone", generation), ErrorCode::UNKNOWN_MEMBER_ID),
            ((&*member, generation - 1), ErrorCode::ILLEGAL_GENERATION),
            ((&*member, generation + 1), ErrorCode::ILLEGAL_GENERATION),
        ] {
            assert_eq!(producer.commit_offset(caller, 3).await, code, "{caller:?}, modern: {is_modern}");
        }
        assert_eq!(offsets(&mut client, &[0], true).await, [(OK, -1)]);
        // Producers from before KIP-447 name no member, although the group has some.
        assert_eq!(producer.commit_offset(NO_MEMBER, 4).await, OK, "modern: {is_modern}");
        assert_eq!(producer.commit_offset((&member, generation), 5).await, OK, "modern: {is_modern}");
        assert_eq!(producer.end(true).await, OK);
        assert_eq!(offsets(&mut client, &[0], true).await, [(OK, 5)]);
        server.stop().await;
    }
}
