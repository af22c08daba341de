//! Dispatches each request to the handler of its API. Produce requests bypass this module because they must be queued
//! in arrival order first.

use std::sync::Arc;

use futures::FutureExt;
use quorate_kafka_protocol::{ApiKey, Request};
use quorate_node_cluster::{JoinedNode, budget::Claim};

use crate::{
    admin::{
        configs, create_partitions, create_topics, delete_topics, describe_cluster, describe_quorum, elect_leaders,
        log_dirs, metadata, other_configs, reassignments,
    },
    groups::{
        consumer_group_describe, consumer_group_heartbeat, delete_groups, describe_groups, find_coordinator, heartbeat,
        join_group, leave_group, list_groups, offset_commit, offset_delete, offset_fetch, sync_group,
    },
    records::{delete_records, fetch, init_producer_id, list_offsets, offset_for_leader_epoch},
    security::{alter_scram_users, client_quotas, create_acls, delete_acls, describe_acls, describe_scram_users},
    session::{Session, reauthentication},
    transactions::{
        add_participants, describe_producers, describe_transactions, end_txn, list_transactions, txn_offset_commit,
    },
    wire::{EncodedResponse, api_versions, close_reason::CloseReason, frames::Frame},
};

pub(super) async fn handle(session: Arc<Session>, frame: Frame) -> EncodedResponse {
    let api = frame.header.api;
    let version = frame.header.version;
    if api == ApiKey::ApiVersions {
        return api_versions::handle(&session.client, frame);
    }
    let session = &*session;
    let joined = session.allowed()?;
    let names = &session.names;
    match api {
        ApiKey::Metadata => metadata::respond(session, joined, frame).await,
        ApiKey::DescribeCluster => {
            respond(session, frame, |request| describe_cluster::handle(session, joined, request)).await
        }
        ApiKey::Fetch => fetch::respond(session, joined, frame).await,
        ApiKey::ListOffsets => list_offsets::respond(session, joined, frame).await,
        ApiKey::OffsetForLeaderEpoch => offset_for_leader_epoch::respond(session, joined, frame).await,
        ApiKey::CreateTopics => respond(session, frame, |request| create_topics::handle(joined, names, request)).await,
        ApiKey::DeleteTopics => {
            respond(session, frame, |request| {
                delete_topics::handle(&session.client.broker.archive, joined, names, request)
            })
            .await
        }
        ApiKey::DeleteRecords => delete_records::respond(session, joined, frame).await,
        ApiKey::CreatePartitions => {
            respond(session, frame, |request| create_partitions::handle(joined, names, request)).await
        }
        ApiKey::DescribeConfigs => configs::describe(session, joined, frame).await,
        ApiKey::AlterConfigs => respond(session, frame, |request| configs::replace(joined, names, request)).await,
        ApiKey::IncrementalAlterConfigs => {
            respond(session, frame, |request| configs::change(joined, names, request)).await
        }
        ApiKey::ListConfigResources => {
            respond_about_all(session, joined, frame, |request| other_configs::list(joined, names, version, request))
                .await
        }
        ApiKey::DescribeLogDirs => {
            respond_about_all(session, joined, frame, |request| log_dirs::describe(joined, names, request)).await
        }
        ApiKey::AlterReplicaLogDirs => respond(session, frame, |request| log_dirs::alter(joined, names, request)).await,
        ApiKey::AlterPartitionReassignments => {
            respond(session, frame, |request| reassignments::alter(joined, names, request)).await
        }
        ApiKey::ListPartitionReassignments => {
            respond_about_all(session, joined, frame, |request| reassignments::list(joined, names, request)).await
        }
        ApiKey::ElectLeaders => {
            respond_about_all(session, joined, frame, |request| elect_leaders::handle(joined, names, request)).await
        }
        ApiKey::DescribeQuorum => {
            respond(session, frame, |request| describe_quorum::handle(joined, names, request)).await
        }
        ApiKey::DescribeAcls => respond(session, frame, |request| describe_acls::handle(joined, names, request)).await,
        ApiKey::CreateAcls => respond(session, frame, |request| create_acls::handle(session, joined, request)).await,
        ApiKey::DeleteAcls => respond(session, frame, |request| delete_acls::handle(session, joined, request)).await,
        ApiKey::DescribeUserScramCredentials => {
            respond(session, frame, |request| describe_scram_users::handle(joined, names, request)).await
        }
        ApiKey::AlterUserScramCredentials => {
            respond(session, frame, |request| alter_scram_users::handle(session, joined, request)).await
        }
        ApiKey::InitProducerId => {
            respond_or_close(session, frame, |request| init_producer_id::handle(session, joined, version, request))
                .await
        }
        ApiKey::AddPartitionsToTxn => {
            respond_or_close(session, frame, |request| add_participants::partitions(session, joined, version, request))
                .await
        }
        ApiKey::AddOffsetsToTxn => {
            respond_or_close(session, frame, |request| add_participants::offsets(session, joined, version, request))
                .await
        }
        ApiKey::TxnOffsetCommit => {
            respond_or_close(session, frame, |request| txn_offset_commit::handle(session, joined, version, request))
                .await
        }
        ApiKey::EndTxn => {
            respond_or_close(session, frame, |request| end_txn::handle(session, joined, version, request)).await
        }
        ApiKey::DescribeProducers => describe_producers::respond(session, joined, frame).await,
        ApiKey::DescribeTransactions => describe_transactions::respond(session, joined, frame).await,
        ApiKey::ListTransactions => list_transactions::respond(session, joined, frame).await,
        ApiKey::FindCoordinator => {
            respond(session, frame, |request| find_coordinator::handle(session, joined, version, request)).await
        }
        ApiKey::JoinGroup => {
            respond_after_wait(session, frame, |request, claim| {
                join_group::handle(session, joined, version, request, claim)
            })
            .await
        }
        ApiKey::SyncGroup => {
            respond_after_wait(session, frame, |request, claim| sync_group::handle(joined, session, request, claim))
                .await
        }
        ApiKey::Heartbeat => respond(session, frame, |request| heartbeat::handle(joined, session, request)).await,
        ApiKey::LeaveGroup => {
            respond(session, frame, |request| leave_group::handle(joined, session, version, request)).await
        }
        ApiKey::OffsetCommit => {
            respond(session, frame, |request| offset_commit::handle(joined, session, request)).await
        }
        ApiKey::OffsetFetch => offset_fetch::respond(session, joined, frame).await,
        ApiKey::OffsetDelete => {
            respond(session, frame, |request| offset_delete::handle(joined, session, request)).await
        }
        ApiKey::DescribeGroups => describe_groups::respond(session, joined, frame).await,
        ApiKey::ConsumerGroupHeartbeat => {
            let client = session.client_name();
            respond(session, frame, |request| consumer_group_heartbeat::handle(joined, session, client, request)).await
        }
        ApiKey::ConsumerGroupDescribe => consumer_group_describe::respond(session, joined, frame).await,
        ApiKey::SaslHandshake => {
            respond(session, frame, |request| reauthentication::begin(session, version, request)).await
        }
        ApiKey::SaslAuthenticate => {
            respond(session, frame, |request| reauthentication::advance(session, joined, request)).await
        }
        ApiKey::DescribeClientQuotas => {
            respond(session, frame, |request| client_quotas::describe(session, joined, request)).await
        }
        ApiKey::AlterClientQuotas => {
            respond(session, frame, |request| client_quotas::alter(session, joined, request)).await
        }
        ApiKey::ListGroups => list_groups::respond(session, joined, frame).await,
        ApiKey::DeleteGroups => {
            respond(session, frame, |request| delete_groups::handle(joined, session, request)).await
        }
        other => Err(CloseReason::UnsupportedApi(other)),
    }
}

async fn respond<R: Request, F: Future<Output = R::Response>>(
    session: &Session,
    frame: Frame,
    handler: impl FnOnce(R) -> F,
) -> EncodedResponse {
    respond_or_close(session, frame, |request| handler(request).map(Ok)).await
}

/// Like [`respond`], for handlers that may close the connection instead of responding.
async fn respond_or_close<R: Request, F: Future<Output = Result<R::Response, CloseReason>>>(
    session: &Session,
    frame: Frame,
    handler: impl FnOnce(R) -> F,
) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<R>()?;
    let response = handler(request).await?;
    drop(claim);
    session.encode(&header, response, 0).await
}

/// Like [`respond`], for small requests whose responses can list all partitions. Claims that memory first.
async fn respond_about_all<R: Request, F: Future<Output = R::Response>>(
    session: &Session,
    joined: &JoinedNode,
    frame: Frame,
    handler: impl FnOnce(R) -> F,
) -> EncodedResponse {
    /// The estimated size of a topic or a partition in a response, in bytes.
    const ENTRY_BYTES: usize = 32;
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<R>()?;
    let entries: usize = joined.metadata.state().topics().map(|topic| 1 + topic.partitions.len()).sum();
    let claim = session.memory().extend(claim, entries * ENTRY_BYTES).await?;
    let response = handler(request).await;
    session.memory().encode_claimed(&header, session.throttled(response), claim).await
}

/// Like [`respond`], for requests that wait for other clients. The handler owns the memory claim so that it can release
/// it before the wait.
async fn respond_after_wait<R: Request, F: Future<Output = R::Response>>(
    session: &Session,
    frame: Frame,
    handler: impl FnOnce(R, Claim) -> F,
) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<R>()?;
    let response = handler(request, claim).await;
    session.encode(&header, response, 0).await
}
