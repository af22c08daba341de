//! Creates the audit topic, and adjusts the replication factor of the internal topics to the number of nodes, since no
//! user manages them.
//!
//! Their partitions have as many replicas as there are nodes, up to [`limits::REPLICATION_FACTOR_DEFAULT`]. The
//! metadata leader raises the factor when nodes join. If only these topics prevent the removal of a node, the removal
//! lowers the factor first.

use std::sync::Arc;

use quorate_cluster_config::{NodeId, TopicConfig, TopicName, limits};
use quorate_metadata::{MetadataCommand, MetadataRefusal, MetadataReply, MetadataState, TopicAlteration, TopicRow};
use tokio::time::Instant;

use crate::{JoinedNode, metadata::execute::ExecuteError};

/// The maximum number of times that a removal lowers the replication factor: the metadata leader may raise it again in
/// between.
const LOWERED_MAX: u32 = 5;

/// Returns the minimum replication factor of the internal topics in a cluster of this size.
pub fn replication_factor(nodes: usize) -> u32 {
    u32::try_from(nodes).unwrap_or(u32::MAX).clamp(1, limits::REPLICATION_FACTOR_DEFAULT)
}

/// The segment size of the audit topic. Retention deletes whole segments.
const AUDIT_SEGMENT_BYTES: u64 = 16 << 20;

/// Returns the commands that create the audit topic once auditing is enabled, and that adjust replication factors to
/// the number of nodes in the metadata.
pub(crate) fn due(state: &MetadataState, live: &[NodeId]) -> Vec<MetadataCommand> {
    let staying = state.staying();
    let altered = state.topics().filter(|topic| topic.name.is_system()).filter_map(|topic| {
        let has = topic.config.replication_factor;
        let least = replication_factor(staying);
        // A user may have set more than the default, but there cannot be more replicas than nodes.
        let most = u32::try_from(staying).unwrap_or(u32::MAX).max(1);
        let wanted = has.clamp(least, most);
        (has != wanted).then(|| set_factor(topic, wanted, live))
    });
    let has_audit = !state.is_audited() || state.topic_named(&TopicName::audit()).is_some();
    let created = (!has_audit).then(|| MetadataCommand::CreateTopic {
        name: TopicName::audit(),
        config: TopicConfig {
            // A single partition keeps all records in order.
            partitions: 1,
            replication_factor: replication_factor(staying),
            segment_bytes: AUDIT_SEGMENT_BYTES,
            retention_time: Some(limits::AUDIT_RETENTION_TIME_DEFAULT),
            retention_bytes: Some(limits::AUDIT_RETENTION_BYTES_DEFAULT),
        },
        live: live.to_vec(),
    });
    altered.chain(created).collect()
}

fn set_factor(topic: &TopicRow, replication_factor: u32, live: &[NodeId]) -> MetadataCommand {
    let alteration = TopicAlteration { replication_factor: Some(replication_factor), ..TopicAlteration::default() };
    MetadataCommand::AlterTopic { topic: topic.id, name: topic.name.clone(), alteration, live: live.to_vec() }
}

/// Executes a command that marks a node as leaving the cluster, or as staying. If the internal topics prevent that,
/// their replication factor is lowered first.
///
/// This uses two commands that older builds also support. If the second one is never executed, the metadata leader
/// undoes the first.
///
/// # Errors
/// The same as [`JoinedNode::execute`]. A rejected command is returned as a reply, not as an error.
pub async fn set_leaving(
    joined: &Arc<JoinedNode>,
    command: &MetadataCommand,
    deadline: Instant,
) -> Result<(MetadataReply, u64), ExecuteError> {
    for _ in 0..LOWERED_MAX {
        let (reply, index) = joined.execute(command, deadline).await?;
        let MetadataReply::Refused(MetadataRefusal::TooFewNodesLeft { node, left, topics }) = reply else {
            return Ok((reply, index));
        };
        let (own, others): (Vec<TopicName>, Vec<TopicName>) = topics.into_iter().partition(TopicName::is_system);
        if left == 0 || !others.is_empty() || own.is_empty() {
            let rejection = MetadataRefusal::TooFewNodesLeft { node, left, topics: others };
            return Ok((MetadataReply::Refused(rejection), index));
        }
        joined.metadata.wait_applied(index, limits::METADATA_WAIT_MAX).await;
        let state = joined.metadata.state();
        let live = joined.live_nodes();
        for topic in own.iter().filter_map(|name| state.topic_named(name)) {
            joined.execute(&set_factor(topic, left, &live), deadline).await?;
        }
    }
    joined.execute(command, deadline).await
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use quorate_cluster_config::{Address, Name, ReplicaId};
    use quorate_metadata::{ChangeUsers, Identity, LEVELS, NodePlace, UserChange};

    use super::*;

    /// A cluster of this size with the consumer groups topic and one user topic.
    fn cluster(nodes: u64, replication_factor: u32) -> MetadataState {
        let mut state = MetadataState::default();
        let address = Address::parse("localhost:1").unwrap();
        let place = NodePlace { client_address: address.clone(), peer_address: address, rack: None };
        for id in 1..=nodes {
            let node = NodeId(id);
            let metadata_replica = ReplicaId(id);
            let place = place.clone();
            state.apply(&MetadataCommand::RegisterNode { node, metadata_replica, place, levels: LEVELS }, id);
        }
        for name in [TopicName::consumer_groups(), TopicName::parse("orders").unwrap()] {
            let config = TopicConfig { partitions: 1, replication_factor, ..TopicConfig::default() };
            state.apply(&MetadataCommand::CreateTopic { name, config, live: Vec::new() }, 90);
        }
        state
    }

    /// Applies all due commands, and returns the replication factors of the internal topic and of the user topic.
    fn settle(state: &mut MetadataState) -> (u32, u32) {
        for command in due(state, &[]) {
            let reply = state.apply(&command, 91).0;
            assert!(matches!(reply, MetadataReply::TopicAltered { .. } | MetadataReply::TopicCreated { .. }));
        }
        assert_eq!(due(state, &[]), []);
        let factor = |name: &TopicName| state.topic_named(name).unwrap().config.replication_factor;
        (factor(&TopicName::consumer_groups()), factor(&TopicName::parse("orders").unwrap()))
    }

    #[test]
    fn the_first_user_brings_the_topic_of_the_audit() {
        let mut state = cluster(2, 2);
        let level = LEVELS.max;
        state.apply(&MetadataCommand::RaiseLevel { level }, 91);
        assert_eq!(due(&state, &[]), [], "a cluster without authentication has none");
        let change = UserChange::Create { user: Name::parse("anna").unwrap(), grants: Vec::new(), password: None };
        state.apply(&MetadataCommand::ChangeUsers(ChangeUsers { by: Identity::Owner, change }), 92);
        settle(&mut state);
        let topic = state.topic_named(&TopicName::audit()).unwrap();
        assert_eq!((topic.partitions.len(), topic.config.replication_factor), (1, 2));
    }

    #[test]
    fn the_clusters_own_topics_follow_its_size_and_others_do_not() {
        assert_eq!(settle(&mut cluster(2, 1)), (2, 1));
        assert_eq!(settle(&mut cluster(5, 1)), (3, 1), "no more than the default");
        assert_eq!(settle(&mut cluster(5, 4)), (4, 4), "unless a user has set more");
        // As after a recovery of the metadata.
        let mut state = cluster(3, 3);
        let lost = vec![NodeId(2), NodeId(3)];
        let recovery = quorate_metadata::RecoverMetadata { survivor: NodeId(1), lost, decided_at_ms: 0 };
        state.apply(&MetadataCommand::RecoverMetadata(recovery), 92);
        assert_eq!(settle(&mut state), (1, 3));
    }
}
