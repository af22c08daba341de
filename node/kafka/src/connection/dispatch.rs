//! Finds who answers a request. Appends are not here: they need their place in the order first.

use std::sync::Arc;

use quorate_kafka_protocol::{ApiKey, Request};
use quorate_node_cluster::budget::Claim;

use crate::{
    admin::{configs, create_partitions, create_topics, delete_topics, describe_cluster, metadata},
    groups::{
        consumer_group_describe, consumer_group_heartbeat, delete_groups, describe_groups, find_coordinator, heartbeat,
        join_group, leave_group, list_groups, offset_commit, offset_delete, offset_fetch, sync_group,
    },
    records::{delete_records, fetch, init_producer_id, list_offsets, offset_for_leader_epoch},
    security::{alter_scram_users, client_quotas, create_acls, delete_acls, describe_acls, describe_scram_users},
    session::{Session, reauthentication},
    wire::{EncodedResponse, api_versions, close_reason::CloseReason, frames::Frame},
};

pub(super) async fn answer(session: Arc<Session>, frame: Frame) -> EncodedResponse {
    let (api, version) = (frame.header.api, frame.header.version);
    if api == ApiKey::ApiVersions {
        return api_versions::answer(frame);
    }
    let (session, member, names) = (&*session, session.allowed()?, &session.names);
    match api {
        ApiKey::Metadata => metadata::reply(session, member, frame).await,
        ApiKey::DescribeCluster => {
            reply(session, frame, |request| describe_cluster::answer(session, member, request)).await
        }
        ApiKey::Fetch => fetch::reply(session, member, frame).await,
        ApiKey::ListOffsets => list_offsets::reply(session, member, frame).await,
        ApiKey::OffsetForLeaderEpoch => offset_for_leader_epoch::reply(session, member, frame).await,
        ApiKey::CreateTopics => reply(session, frame, |request| create_topics::answer(member, names, request)).await,
        ApiKey::DeleteTopics => reply(session, frame, |request| delete_topics::answer(member, names, request)).await,
        ApiKey::DeleteRecords => delete_records::reply(session, member, frame).await,
        ApiKey::CreatePartitions => {
            reply(session, frame, |request| create_partitions::answer(member, names, request)).await
        }
        ApiKey::DescribeConfigs => configs::describe(session, member, frame).await,
        ApiKey::AlterConfigs => reply(session, frame, |request| configs::replace(member, names, request)).await,
        ApiKey::IncrementalAlterConfigs => {
            reply(session, frame, |request| configs::change(member, names, request)).await
        }
        ApiKey::DescribeAcls => reply(session, frame, |request| describe_acls::answer(member, names, request)).await,
        ApiKey::CreateAcls => reply(session, frame, |request| create_acls::answer(session, member, request)).await,
        ApiKey::DeleteAcls => reply(session, frame, |request| delete_acls::answer(session, member, request)).await,
        ApiKey::DescribeUserScramCredentials => {
            reply(session, frame, |request| describe_scram_users::answer(member, names, request)).await
        }
        ApiKey::AlterUserScramCredentials => {
            reply(session, frame, |request| alter_scram_users::answer(session, member, request)).await
        }
        ApiKey::InitProducerId => reply(session, frame, |request| init_producer_id::answer(member, request)).await,
        ApiKey::FindCoordinator => {
            reply(session, frame, |request| find_coordinator::answer(session, member, version, request)).await
        }
        ApiKey::JoinGroup => {
            reply_later(session, frame, |request, claim| join_group::answer(session, member, version, request, claim))
                .await
        }
        ApiKey::SyncGroup => {
            reply_later(session, frame, |request, claim| sync_group::answer(member, session, request, claim)).await
        }
        ApiKey::Heartbeat => reply(session, frame, |request| heartbeat::answer(member, session, request)).await,
        ApiKey::LeaveGroup => {
            reply(session, frame, |request| leave_group::answer(member, session, version, request)).await
        }
        ApiKey::OffsetCommit => reply(session, frame, |request| offset_commit::answer(member, session, request)).await,
        ApiKey::OffsetFetch => offset_fetch::reply(session, member, frame).await,
        ApiKey::OffsetDelete => reply(session, frame, |request| offset_delete::answer(member, session, request)).await,
        ApiKey::DescribeGroups => describe_groups::reply(session, member, frame).await,
        ApiKey::ConsumerGroupHeartbeat => {
            let client = session.client_name();
            reply(session, frame, |request| consumer_group_heartbeat::answer(member, session, client, request)).await
        }
        ApiKey::ConsumerGroupDescribe => consumer_group_describe::reply(session, member, frame).await,
        ApiKey::SaslHandshake => {
            reply(session, frame, |request| reauthentication::begin(session, version, request)).await
        }
        ApiKey::SaslAuthenticate => {
            reply(session, frame, |request| reauthentication::advance(session, member, request)).await
        }
        ApiKey::DescribeClientQuotas => {
            reply(session, frame, |request| client_quotas::describe(session, member, request)).await
        }
        ApiKey::AlterClientQuotas => {
            reply(session, frame, |request| client_quotas::alter(session, member, request)).await
        }
        ApiKey::ListGroups => list_groups::reply(session, member, frame).await,
        ApiKey::DeleteGroups => reply(session, frame, |request| delete_groups::answer(member, session, request)).await,
        other => Err(CloseReason::NotServed(other)),
    }
}

async fn reply<R: Request, F: Future<Output = R::Response>>(
    session: &Session,
    frame: Frame,
    answer: impl FnOnce(R) -> F,
) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<R>()?;
    let response = answer(request).await;
    drop(claim);
    session.encode(&header, response, 0).await
}

/// The same for requests that wait for other clients. The claim on the node's memory must not last as long.
async fn reply_later<R: Request, F: Future<Output = R::Response>>(
    session: &Session,
    frame: Frame,
    answer: impl FnOnce(R, Claim) -> F,
) -> EncodedResponse {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<R>()?;
    let response = answer(request, claim).await;
    session.encode(&header, response, 0).await
}
