//! The permissions required by each request of the native protocol.

#[cfg(test)]
mod tests;

use quorate_cluster_config::ClusterRight;
use quorate_metadata::{GroupAccess, TopicAccess};
use quorate_node_broker::access::Requirement;
use quorate_protocol::{
    ApiError, Committer, GroupRequest, Heartbeat, QuorateApiRequest, QuorateApiResponse, SecurityRequest,
    TransactionOperation, WithOptions,
};

/// Calls `require` for each requirement of a request, in order.
///
/// # Errors
/// Returns the first error from `require`.
pub(crate) fn check<E>(
    call: &QuorateApiRequest,
    mut require: impl FnMut(Requirement<'_>) -> Result<(), E>,
) -> Result<(), E> {
    use QuorateApiRequest as Call;
    let mut topic = |id, access| require(Requirement::Topic { id, named: None, access });
    match call {
        Call::Produce { request } => topic(request.topic, TopicAccess::Write),
        // `Server::append_if` also requires the permission to read.
        Call::ProduceIf { request } | Call::ProduceIfFirstAttempt { request } => {
            topic(request.request.topic, TopicAccess::Write)
        }
        Call::ReadKey { request } => topic(request.partition.topic, TopicAccess::Read),
        Call::KeyIndex { partition } => topic(partition.topic, TopicAccess::See),
        Call::ProduceInTransaction { request } => {
            topic(request.request.topic, TopicAccess::Write)?;
            require(Requirement::Transaction(&request.id))
        }
        Call::CommitInTransaction { request } => {
            request.request.offsets.iter().try_for_each(|(partition, _)| topic(partition.topic, TopicAccess::Read))?;
            require(Requirement::Group(&request.request.group, GroupAccess::Read))?;
            require(Requirement::Transaction(&request.id))
        }
        Call::CoordinateTransaction { request } => match &request.operation {
            TransactionOperation::Init { id, .. }
            | TransactionOperation::End { id, .. }
            | TransactionOperation::Abort { id } => require(Requirement::Transaction(id)),
            // The `monitor` permission is sufficient for these, too.
            TransactionOperation::Describe { .. } | TransactionOperation::List { .. } => require(Requirement::Known),
        },
        Call::PendingOffsets { request } => require(Requirement::Group(&request.group, GroupAccess::See)),
        Call::PartitionTransactions { partition }
        | Call::ReplicaTransactions { partition }
        | Call::Tiers { partition } => topic(partition.topic, TopicAccess::See),
        Call::Fetch { request } | Call::FetchSparse { request } | Call::FetchUncommitted { request } => {
            topic(request.topic, TopicAccess::Read)
        }
        Call::RecordEnds { partitions } => {
            partitions.iter().try_for_each(|id| topic(id.topic, TopicAccess::See))?;
            require(Requirement::Known)
        }
        Call::Offsets { request } => topic(request.topic, TopicAccess::See),
        Call::OffsetAtTimestamp { request } => topic(request.topic, TopicAccess::See),
        Call::ArrivalTime { request } => topic(request.topic, TopicAccess::See),
        Call::ArrivalTimes { request } => topic(request.partition.topic, TopicAccess::Read),
        Call::PartitionCount { request } => topic(request.topic, TopicAccess::See),
        Call::TopicOptions { request } | Call::Timeline { request } => topic(request.topic, TopicAccess::See),
        Call::Outlook { topic: id } => topic(*id, TopicAccess::See),
        Call::ReleaseProducer { request } => topic(request.topic, TopicAccess::Write),
        Call::CompactionInfo { request } => topic(request.topic, TopicAccess::See),
        Call::Compact { request } => topic(request.topic, TopicAccess::Manage),
        Call::Erasure { request } => topic(request.topic, TopicAccess::Manage),
        Call::BackUpTopic { topic: id } => topic(*id, TopicAccess::Manage),
        Call::Trim { request } => topic(request.topic, TopicAccess::Manage),
        Call::AppendMirrored { request } => topic(request.partition.topic, TopicAccess::Manage),
        Call::MirrorPosition { partition } => topic(partition.topic, TopicAccess::Read),
        Call::MirrorProgress { request } if request.reports.is_empty() => topic(request.topic, TopicAccess::See),
        Call::MirrorProgress { request } => topic(request.topic, TopicAccess::Manage),
        Call::CopyOffsets { request } => {
            request.offsets.iter().try_for_each(|copy| topic(copy.partition.topic, TopicAccess::Manage))?;
            require(Requirement::Group(&request.group, GroupAccess::Manage))
        }
        Call::PromoteMirrors { topics } => {
            for mirror in topics {
                let named = Some(&mirror.name);
                require(Requirement::Topic { id: mirror.topic, named, access: TopicAccess::Manage })?;
            }
            require(Requirement::Known)
        }
        Call::DeleteTopic { request } => {
            require(Requirement::Topic { id: request.id, named: Some(&request.name), access: TopicAccess::Manage })
        }
        Call::AlterTopic { request } | Call::AlterTopicWithOptions { request: WithOptions { topic: request, .. } } => {
            require(Requirement::Topic { id: request.id, named: Some(&request.name), access: TopicAccess::Manage })
        }
        Call::CreateTopic { request }
        | Call::CreateTopicWithOptions { request: WithOptions { topic: request, .. } } => {
            require(Requirement::TopicNamed(&request.name, TopicAccess::Manage))
        }
        // Each fetch of `FetchAny` is checked when it is parked, and again when it completes.
        Call::FetchAny { .. }
        | Call::ClusterInfo {}
        | Call::Identity {}
        | Call::Topics { .. }
        | Call::TopicsPage { .. }
        | Call::Tasks { .. }
        | Call::Mirrors {}
        | Call::ConsumerGroupsTopic {}
        | Call::TransactionsTopic { .. }
        | Call::Authority {}
        | Call::Certificate {}
        | Call::AllocateProducerId {} => require(Requirement::Known),
        Call::Coordinate { request } => check_group(&request.request, require),
        Call::Conditions {} | Call::RestoreProgress { .. } => require(Requirement::Cluster(ClusterRight::Monitor)),
        Call::Archive { request: quorate_protocol::ArchiveRequest::Status }
        | Call::Healing { request: quorate_protocol::HealingRequest::Status } => {
            require(Requirement::Cluster(ClusterRight::Monitor))
        }
        Call::Drain { .. }
        | Call::Archive { .. }
        | Call::Healing { .. }
        | Call::RestoreTopic { .. }
        | Call::Restore { .. }
        | Call::RestorePeriods { .. }
        | Call::AddNode { .. }
        | Call::RemoveNode { .. }
        | Call::Rebalance {}
        | Call::CancelMoves {}
        | Call::ChangeAuthority { .. }
        | Call::RecoverPartition { .. } => require(Requirement::Cluster(ClusterRight::Admin)),
        Call::Security { request } => match request {
            // Any authenticated user may change their own password.
            SecurityRequest::Status
            | SecurityRequest::Peers
            | SecurityRequest::OwnRights
            | SecurityRequest::SetOwnPassword { .. } => require(Requirement::Known),
            SecurityRequest::Users
            | SecurityRequest::CreateUser { .. }
            | SecurityRequest::DeleteUser { .. }
            | SecurityRequest::SetCredential { .. }
            | SecurityRequest::RevokeCredential { .. }
            | SecurityRequest::Grant { .. }
            | SecurityRequest::Revoke { .. }
            | SecurityRequest::Check { .. }
            | SecurityRequest::RequireLogin
            | SecurityRequest::Open
            | SecurityRequest::Quotas
            | SecurityRequest::SetQuota { .. }
            | SecurityRequest::AnonymousClients
            | SecurityRequest::SecurePeers
            | SecurityRequest::OpenPeers
            | SecurityRequest::InviteNode { .. }
            | SecurityRequest::SetCertificate { .. }
            | SecurityRequest::ClientKeys => require(Requirement::Cluster(ClusterRight::Admin)),
        },
    }
}

fn check_group<E>(request: &GroupRequest, mut require: impl FnMut(Requirement<'_>) -> Result<(), E>) -> Result<(), E> {
    match request {
        GroupRequest::Heartbeat(Heartbeat { group, join, .. }) => {
            require(Requirement::Group(group, GroupAccess::Read))?;
            // The assignment reveals which of the topics exist.
            let topics = join.iter().flat_map(|settings| &settings.topics);
            topics.into_iter().try_for_each(|topic| require(Requirement::TopicNamed(topic, TopicAccess::Read)))
        }
        GroupRequest::Leave { group, .. } => require(Requirement::Group(group, GroupAccess::Read)),
        GroupRequest::Commit { group, committer, offsets } => {
            require(Requirement::Group(
                group,
                match committer {
                    Committer::Member { .. } => GroupAccess::Read,
                    Committer::Outside => GroupAccess::Manage,
                },
            ))?;
            let mut topics = offsets.iter().map(|(partition, _)| partition.topic);
            topics.try_for_each(|id| require(Requirement::Topic { id, named: None, access: TopicAccess::Read }))
        }
        GroupRequest::Committed { group, .. } | GroupRequest::Describe { group } => {
            require(Requirement::Group(group, GroupAccess::See))
        }
        GroupRequest::Delete { group } => require(Requirement::Group(group, GroupAccess::Manage)),
        GroupRequest::List => require(Requirement::Known),
    }
}

/// Invokes a macro with the given arguments followed by the names of all requests.
macro_rules! with_all_calls {
    ($macro:ident, $($argument:ident)*) => {
        $macro!($($argument)*,
            ClusterInfo Topics CreateTopic DeleteTopic AllocateProducerId Produce Fetch Offsets Trim Drain AddNode RemoveNode Rebalance
            OffsetAtTimestamp ArrivalTime
            CancelMoves Tasks AlterTopic Outlook RecoverPartition ConsumerGroupsTopic Coordinate TopicsPage Conditions PartitionCount
            ReleaseProducer FetchAny Security Authority Certificate ChangeAuthority
            CreateTopicWithOptions AlterTopicWithOptions TopicOptions FetchSparse Compact CompactionInfo Erasure
            TransactionsTopic CoordinateTransaction ProduceInTransaction CommitInTransaction FetchUncommitted PartitionTransactions
            PendingOffsets ReadKey ProduceIf KeyIndex Archive RestoreTopic Healing Restore RestorePeriods RestoreProgress Timeline
            BackUpTopic RecordEnds ReplicaTransactions ProduceIfFirstAttempt Tiers Identity ArrivalTimes Mirrors
            MirrorPosition AppendMirrored MirrorProgress CopyOffsets PromoteMirrors)
    };
}

macro_rules! error_response {
    ($call:ident $error:ident, $($name:ident)*) => {
        match $call { $(QuorateApiRequest::$name { .. } => QuorateApiResponse::$name(Err($error)),)* }
    };
}

macro_rules! error_of {
    ($response:ident, $($name:ident)*) => {
        match $response { $(QuorateApiResponse::$name(response) => response.as_ref().err(),)* }
    };
}

/// Builds the error response that matches a request.
pub(crate) fn error_response(call: &QuorateApiRequest, error: ApiError) -> QuorateApiResponse {
    with_all_calls!(error_response, call error)
}

/// Returns the error in a response, if any.
pub(crate) fn error_of(response: &QuorateApiResponse) -> Option<&ApiError> {
    with_all_calls!(error_of, response)
}
