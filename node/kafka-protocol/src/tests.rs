#![expect(clippy::unwrap_used, reason = "tests")]

/// Calls a macro with all requests and responses.
macro_rules! each_api {
    ($callback:ident) => {
        $callback! {
            produce ProduceRequest ProduceResponse;
            fetch FetchRequest FetchResponse;
            list_offsets ListOffsetsRequest ListOffsetsResponse;
            metadata MetadataRequest MetadataResponse;
            offset_commit OffsetCommitRequest OffsetCommitResponse;
            offset_fetch OffsetFetchRequest OffsetFetchResponse;
            find_coordinator FindCoordinatorRequest FindCoordinatorResponse;
            join_group JoinGroupRequest JoinGroupResponse;
            heartbeat HeartbeatRequest HeartbeatResponse;
            leave_group LeaveGroupRequest LeaveGroupResponse;
            sync_group SyncGroupRequest SyncGroupResponse;
            describe_groups DescribeGroupsRequest DescribeGroupsResponse;
            list_groups ListGroupsRequest ListGroupsResponse;
            sasl_handshake SaslHandshakeRequest SaslHandshakeResponse;
            api_versions ApiVersionsRequest ApiVersionsResponse;
            create_topics CreateTopicsRequest CreateTopicsResponse;
            delete_topics DeleteTopicsRequest DeleteTopicsResponse;
            delete_records DeleteRecordsRequest DeleteRecordsResponse;
            init_producer_id InitProducerIdRequest InitProducerIdResponse;
            offset_for_leader_epoch OffsetForLeaderEpochRequest OffsetForLeaderEpochResponse;
            add_partitions_to_txn AddPartitionsToTxnRequest AddPartitionsToTxnResponse;
            add_offsets_to_txn AddOffsetsToTxnRequest AddOffsetsToTxnResponse;
            end_txn EndTxnRequest EndTxnResponse;
            txn_offset_commit TxnOffsetCommitRequest TxnOffsetCommitResponse;
            describe_acls DescribeAclsRequest DescribeAclsResponse;
            create_acls CreateAclsRequest CreateAclsResponse;
            delete_acls DeleteAclsRequest DeleteAclsResponse;
            describe_configs DescribeConfigsRequest DescribeConfigsResponse;
            alter_configs AlterConfigsRequest AlterConfigsResponse;
            alter_replica_log_dirs AlterReplicaLogDirsRequest AlterReplicaLogDirsResponse;
            describe_log_dirs DescribeLogDirsRequest DescribeLogDirsResponse;
            sasl_authenticate SaslAuthenticateRequest SaslAuthenticateResponse;
            create_partitions CreatePartitionsRequest CreatePartitionsResponse;
            delete_groups DeleteGroupsRequest DeleteGroupsResponse;
            elect_leaders ElectLeadersRequest ElectLeadersResponse;
            incremental_alter_configs IncrementalAlterConfigsRequest IncrementalAlterConfigsResponse;
            alter_partition_reassignments AlterPartitionReassignmentsRequest AlterPartitionReassignmentsResponse;
            list_partition_reassignments ListPartitionReassignmentsRequest ListPartitionReassignmentsResponse;
            offset_delete OffsetDeleteRequest OffsetDeleteResponse;
            describe_client_quotas DescribeClientQuotasRequest DescribeClientQuotasResponse;
            alter_client_quotas AlterClientQuotasRequest AlterClientQuotasResponse;
            describe_user_scram_credentials DescribeUserScramCredentialsRequest DescribeUserScramCredentialsResponse;
            alter_user_scram_credentials AlterUserScramCredentialsRequest AlterUserScramCredentialsResponse;
            describe_quorum DescribeQuorumRequest DescribeQuorumResponse;
            describe_cluster DescribeClusterRequest DescribeClusterResponse;
            describe_producers DescribeProducersRequest DescribeProducersResponse;
            describe_transactions DescribeTransactionsRequest DescribeTransactionsResponse;
            list_transactions ListTransactionsRequest ListTransactionsResponse;
            consumer_group_heartbeat ConsumerGroupHeartbeatRequest ConsumerGroupHeartbeatResponse;
            consumer_group_describe ConsumerGroupDescribeRequest ConsumerGroupDescribeResponse;
            list_config_resources ListConfigResourcesRequest ListConfigResourcesResponse;
        }
    };
}

mod captured;
mod choices;
mod compare;
mod damage;
mod frames;
mod tree;

use std::fmt::Debug;

use bytes::Bytes;
pub(crate) use choices::Choices;
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestRunner};

use crate::codec::{Format, Reader, Writer};
use crate::{CodecError, Message};

/// Runs a test with any message, in all of its versions. The message gets larger with the number of choices.
fn with_any<M: Message + Debug>(cases: u32, choices_max: usize, test: impl Fn(i16, M) -> Result<(), TestCaseError>) {
    for version in M::API.versions() {
        let config = ProptestConfig {
            rng_seed: RngSeed::Fixed(version.unsigned_abs().into()),
            failure_persistence: None,
            ..ProptestConfig::with_cases(cases)
        };
        let choices = prop::collection::vec(any::<u32>(), 0..choices_max);
        let message = choices.prop_map(|choices| M::any(&mut Choices::new(choices)));
        if let Err(error) = TestRunner::new(config).run(&message, |message| test(version, message)) {
            panic!("{} v{version}: {error}", M::NAME);
        }
    }
}

/// Encodes a message without header and size.
fn encode<M: Message>(version: i16, message: &M) -> Bytes {
    let mut to = Writer::new(format::<M>(version));
    message.write(&mut to).unwrap();
    to.finish().unwrap().concat().split_off(4).into()
}

/// Decodes a message without a header.
fn decode<M: Message>(version: i16, bytes: Bytes, memory_max: usize) -> Result<M, CodecError> {
    crate::frame::decode(&mut Reader::new(bytes, format::<M>(version), memory_max))
}

fn format<M: Message>(version: i16) -> Format {
    Format { version, is_flexible: M::API.is_flexible(version) }
}
