//! Finds who answers a request. Appends are not here: they need their place in the order first.

use std::{sync::Arc, time::Duration};

use quorate_kafka_protocol::{ApiKey, Request};
use tokio::time::Instant;

use super::{
    alter_scram_users, apis, client_quotas,
    closing::Closing,
    cluster, configs,
    connection::{Answer, Session},
    consumer_group_describe, consumer_group_heartbeat, create_acls, create_partitions, create_topics, delete_acls,
    delete_groups, delete_records, delete_topics, describe_acls, describe_groups, describe_scram_users, epoch_ends,
    fetch, find_coordinator,
    frames::Frame,
    heartbeat, join_group, leave_group, list_groups, list_offsets, metadata, offset_commit, offset_delete,
    offset_fetch, producer_ids, renewal, sync_group,
};
use crate::clients::Claim;

/// The bounds of how long a client may make the node work on a request.
const WORK_MIN: Duration = Duration::from_secs(1);
const WORK_MAX: Duration = Duration::from_secs(60);
/// For requests that do not say how long their client waits.
const WORK_DEFAULT: Duration = Duration::from_secs(10);

pub(super) async fn answer(session: Arc<Session>, frame: Frame) -> Answer {
    let (api, version) = (frame.header.api, frame.header.version);
    if api == ApiKey::ApiVersions {
        return apis::answer(frame);
    }
    let (session, member, names) = (&*session, session.allowed()?, &session.names);
    match api {
        ApiKey::Metadata => metadata::reply(session, member, frame).await,
        ApiKey::DescribeCluster => reply(session, frame, |request| cluster::answer(session, member, request)).await,
        ApiKey::Fetch => fetch::reply(session, member, frame).await,
        ApiKey::ListOffsets => list_offsets::reply(session, member, frame).await,
        ApiKey::OffsetForLeaderEpoch => epoch_ends::reply(session, member, frame).await,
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
        ApiKey::InitProducerId => reply(session, frame, |request| producer_ids::answer(member, request)).await,
        ApiKey::FindCoordinator => {
            reply(session, frame, |request| find_coordinator::answer(session, member, version, request)).await
        }
        ApiKey::JoinGroup => {
            reply_later(session, frame, |request, claim| join_group::answer(session, member, version, request, claim))
                .await
        }
        ApiKey::SyncGroup => {
            reply_later(session, frame, |request, claim| sync_group::answer(member, names, request, claim)).await
        }
        ApiKey::Heartbeat => reply(session, frame, |request| heartbeat::answer(member, names, request)).await,
        ApiKey::LeaveGroup => {
            reply(session, frame, |request| leave_group::answer(member, names, version, request)).await
        }
        ApiKey::OffsetCommit => reply(session, frame, |request| offset_commit::answer(member, names, request)).await,
        ApiKey::OffsetFetch => offset_fetch::reply(session, member, frame).await,
        ApiKey::OffsetDelete => reply(session, frame, |request| offset_delete::answer(member, names, request)).await,
        ApiKey::DescribeGroups => describe_groups::reply(session, member, frame).await,
        ApiKey::ConsumerGroupHeartbeat => {
            let client = session.client_name();
            reply(session, frame, |request| consumer_group_heartbeat::answer(member, names, client, request)).await
        }
        ApiKey::ConsumerGroupDescribe => consumer_group_describe::reply(session, member, frame).await,
        ApiKey::SaslHandshake => reply(session, frame, |request| renewal::begin(session, version, request)).await,
        ApiKey::SaslAuthenticate => reply(session, frame, |request| renewal::go_on(session, member, request)).await,
        ApiKey::DescribeClientQuotas => {
            reply(session, frame, |request| client_quotas::describe(session, member, request)).await
        }
        ApiKey::AlterClientQuotas => {
            reply(session, frame, |request| client_quotas::alter(session, member, request)).await
        }
        ApiKey::ListGroups => list_groups::reply(session, member, frame).await,
        ApiKey::DeleteGroups => reply(session, frame, |request| delete_groups::answer(member, names, request)).await,
        other => Err(Closing::NotServed(other)),
    }
}

async fn reply<R: Request, F: Future<Output = R::Response>>(
    session: &Session,
    frame: Frame,
    answer: impl FnOnce(R) -> F,
) -> Answer {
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
) -> Answer {
    let header = frame.header.clone();
    let (request, claim) = frame.decode::<R>()?;
    let response = answer(request, claim).await;
    session.encode(&header, response, 0).await
}

/// When the work for a client that waits for so long must be done.
pub(super) fn deadline(timeout_ms: i32) -> Instant {
    let wanted = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    Instant::now() + wanted.clamp(WORK_MIN, WORK_MAX)
}

pub(super) fn default_deadline() -> Instant {
    Instant::now() + WORK_DEFAULT
}
