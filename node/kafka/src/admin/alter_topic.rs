//! Topic alteration, shared by CreatePartitions and the configuration APIs.

use std::sync::Arc;

use quorate_metadata::{MetadataCommand, TopicAlteration, TopicRow};
use quorate_node_broker::{access::Access, admin};
use quorate_node_cluster::Member;
use quorate_protocol::AlterTopicRequest;
use tokio::time::Instant;

use super::validate_only::dry_run;
use crate::wire::error::KafkaError;

/// Alters a topic. With `validate_only`, only checks that the change would be accepted.
pub(super) async fn alter(
    member: &Arc<Member>,
    access: &Access,
    topic: &TopicRow,
    alteration: TopicAlteration,
    validate_only: bool,
    deadline: Instant,
) -> Result<(), KafkaError> {
    let (id, name) = (topic.id, topic.name.clone());
    let TopicAlteration { partitions, replication_factor, retention_time, retention_bytes } = alteration.clone();
    let request = AlterTopicRequest { id, name, partitions, replication_factor, retention_time, retention_bytes };
    if validate_only {
        admin::check_alteration(member, access, &request)?;
        let (name, live) = (request.name, member.responsive_nodes());
        let command = MetadataCommand::AlterTopic { topic: id, name, alteration, live };
        return dry_run(&member.metadata.state(), &command, deadline).await;
    }
    admin::alter_topic(member, access, request, deadline).await?;
    Ok(())
}
