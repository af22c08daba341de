//! The permissions that each Kafka API requires.

use quorate_cluster_config::ClusterRight;
use quorate_kafka_protocol::ApiKey;
use quorate_metadata::{GroupAccess, TopicAccess};

/// Returns the access required to each topic in a request. Topics that are hidden from a client are omitted from all
/// responses.
pub(crate) fn on_topics(api: ApiKey) -> TopicAccess {
    let (on_topics, _) = needs(api);
    on_topics
}

/// Returns the access required to each consumer group in a request.
pub(crate) fn on_groups(api: ApiKey) -> GroupAccess {
    let (_, on_groups) = needs(api);
    on_groups
}

/// Returns true if a request only looks at a transactional id, which `monitor` also allows.
pub(crate) fn describes_transaction(api: ApiKey) -> bool {
    matches!(api, ApiKey::FindCoordinator | ApiKey::DescribeTransactions)
}

/// Returns the cluster permission required by a request that concerns neither topics nor groups.
pub(crate) fn on_cluster(api: ApiKey) -> ClusterRight {
    match api {
        ApiKey::DescribeAcls
        | ApiKey::CreateAcls
        | ApiKey::DeleteAcls
        | ApiKey::DescribeUserScramCredentials
        | ApiKey::AlterUserScramCredentials
        | ApiKey::DescribeClientQuotas
        | ApiKey::AlterClientQuotas
        | ApiKey::AlterPartitionReassignments
        | ApiKey::AlterReplicaLogDirs
        | ApiKey::ElectLeaders
        // For the configs of brokers.
        | ApiKey::AlterConfigs
        | ApiKey::IncrementalAlterConfigs => ClusterRight::Admin,
        ApiKey::DescribeConfigs
        | ApiKey::DescribeLogDirs
        | ApiKey::DescribeQuorum
        | ApiKey::ListConfigResources
        // The others do not check a cluster permission.
        | ApiKey::ListPartitionReassignments
        | ApiKey::Produce
        | ApiKey::Fetch
        | ApiKey::Metadata
        | ApiKey::ListOffsets
        | ApiKey::OffsetForLeaderEpoch
        | ApiKey::DescribeCluster
        | ApiKey::InitProducerId
        | ApiKey::ApiVersions
        | ApiKey::SaslHandshake
        | ApiKey::SaslAuthenticate
        | ApiKey::CreateTopics
        | ApiKey::DeleteTopics
        | ApiKey::DeleteRecords
        | ApiKey::CreatePartitions
        | ApiKey::JoinGroup
        | ApiKey::SyncGroup
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::OffsetCommit
        | ApiKey::ConsumerGroupHeartbeat
        | ApiKey::FindCoordinator
        | ApiKey::OffsetFetch
        | ApiKey::DescribeGroups
        | ApiKey::ListGroups
        | ApiKey::ConsumerGroupDescribe
        | ApiKey::DeleteGroups
        | ApiKey::AddPartitionsToTxn
        | ApiKey::AddOffsetsToTxn
        | ApiKey::EndTxn
        | ApiKey::TxnOffsetCommit
        | ApiKey::DescribeProducers
        | ApiKey::DescribeTransactions
        | ApiKey::ListTransactions
        | ApiKey::OffsetDelete => ClusterRight::Monitor,
    }
}

fn needs(api: ApiKey) -> (TopicAccess, GroupAccess) {
    match api {
        ApiKey::Produce | ApiKey::AddPartitionsToTxn => (TopicAccess::Write, GroupAccess::Manage),
        ApiKey::Fetch => (TopicAccess::Read, GroupAccess::Manage),
        // Requests for cluster or topic metadata, without records.
        ApiKey::Metadata
        | ApiKey::ListOffsets
        | ApiKey::OffsetForLeaderEpoch
        | ApiKey::DescribeConfigs
        | ApiKey::DescribeCluster
        | ApiKey::InitProducerId
        | ApiKey::ApiVersions
        | ApiKey::SaslHandshake
        | ApiKey::SaslAuthenticate
        | ApiKey::ListPartitionReassignments
        | ApiKey::EndTxn
        | ApiKey::DescribeProducers
        | ApiKey::DescribeTransactions
        | ApiKey::ListTransactions
        // These require a cluster permission.
        | ApiKey::AlterPartitionReassignments
        | ApiKey::AlterReplicaLogDirs
        | ApiKey::DescribeLogDirs
        | ApiKey::DescribeQuorum
        | ApiKey::ElectLeaders
        | ApiKey::ListConfigResources
        | ApiKey::DescribeClientQuotas
        | ApiKey::AlterClientQuotas
        | ApiKey::DescribeAcls
        | ApiKey::CreateAcls
        | ApiKey::DeleteAcls
        | ApiKey::DescribeUserScramCredentials
        | ApiKey::AlterUserScramCredentials => (TopicAccess::See, GroupAccess::Manage),
        ApiKey::CreateTopics
        | ApiKey::DeleteTopics
        | ApiKey::DeleteRecords
        | ApiKey::CreatePartitions
        | ApiKey::AlterConfigs
        | ApiKey::IncrementalAlterConfigs => (TopicAccess::Manage, GroupAccess::Manage),
        // Requests from group members.
        ApiKey::JoinGroup
        | ApiKey::SyncGroup
        | ApiKey::Heartbeat
        | ApiKey::LeaveGroup
        | ApiKey::OffsetCommit
        | ApiKey::AddOffsetsToTxn
        | ApiKey::TxnOffsetCommit
        | ApiKey::ConsumerGroupHeartbeat => (TopicAccess::Read, GroupAccess::Read),
        ApiKey::FindCoordinator
        | ApiKey::OffsetFetch
        | ApiKey::DescribeGroups
        | ApiKey::ListGroups
        | ApiKey::ConsumerGroupDescribe => (TopicAccess::See, GroupAccess::See),
        ApiKey::DeleteGroups | ApiKey::OffsetDelete => (TopicAccess::Read, GroupAccess::Manage),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kafka_apis_require_the_same_permissions_as_native_requests() {
        for (api, topics) in [
            (ApiKey::Produce, TopicAccess::Write),
            (ApiKey::Fetch, TopicAccess::Read),
            (ApiKey::Metadata, TopicAccess::See),
            (ApiKey::DeleteRecords, TopicAccess::Manage),
            (ApiKey::AlterConfigs, TopicAccess::Manage),
        ] {
            assert_eq!(on_topics(api), topics, "{api:?}");
        }
        assert_eq!(on_groups(ApiKey::JoinGroup), GroupAccess::Read);
        assert_eq!(on_groups(ApiKey::DeleteGroups), GroupAccess::Manage);
        assert_eq!(on_cluster(ApiKey::DescribeConfigs), ClusterRight::Monitor);
        for api in ApiKey::ALL {
            let name = format!("{api:?}");
            let is_about_users =
                name.ends_with("Acls") || name.contains("ScramCredentials") || name.ends_with("Quotas");
            let is_change = name.contains("Alter") || *api == ApiKey::ElectLeaders;
            assert_eq!(on_cluster(*api) == ClusterRight::Admin, is_about_users || is_change, "{name}");
        }
    }
}
