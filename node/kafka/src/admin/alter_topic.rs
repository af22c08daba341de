//! Topic alteration, shared by CreatePartitions and the configuration APIs.

use std::sync::Arc;

use quorate_cluster_config::TopicOptionChanges;
use quorate_metadata::{TopicAlteration, TopicRow};
use quorate_node_broker::{access::Access, admin};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{AlterTopicRequest, WithOptions};
use tokio::time::Instant;

use super::validate_only::dry_run;
use crate::wire::error::KafkaError;

/// Alters a topic. With `validate_only`, only checks that the change would be accepted.
pub(super) async fn alter(
    joined: &Arc<JoinedNode>,
    access: &Access,
    topic: &TopicRow,
    alteration: TopicAlteration,
    options: TopicOptionChanges,
    validate_only: bool,
    deadline: Instant,
) -> Result<(), KafkaError> {
    let id = topic.id;
    let name = topic.name.clone();
    let TopicAlteration { partitions, replication_factor, retention_time, retention_bytes } = alteration;
    let topic = AlterTopicRequest { id, name, partitions, replication_factor, retention_time, retention_bytes };
    let request = WithOptions { topic, options };
    if validate_only {
        let command = admin::topic_alteration(joined, access, request, joined.responsive_nodes()).await?;
        return dry_run(&joined.metadata.state(), &command, deadline).await;
    }
    admin::alter_topic(joined, access, request, deadline).await?;
    Ok(())
}
