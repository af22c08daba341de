//! Automatic topic creation on Metadata requests, if the node's configuration enables it.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{TopicConfig, TopicId, TopicName, limits::PARTITIONS_ON_FIRST_USE};
use quorate_metadata::TopicAccess;
use quorate_node_broker::{access::Access, admin};
use quorate_node_cluster::{JoinedNode, replication_factor as own_replication_factor};
use quorate_protocol::{ApiError, CreateTopicRequest, ErrorCode, TopicInfo, WithOptions};
use tokio::time::{Instant, sleep, timeout_at};

use super::topic_configs;
use crate::{log, session::names::Names, wire::request_limits::default_deadline};

/// The maximum wait for the leaders of a new topic. Elections are fast, and a client that receives metadata without
/// leaders backs off for longer than they take.
const LEADER_WAIT_MAX: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Kafka's internal topics. Monitoring tools ask for them, and would mistake an ordinary empty topic for the real one.
const KAFKA_INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// Creates the requested topics that do not exist. Failures are only logged: the client receives an unknown-topic
/// error.
pub(super) async fn create(joined: &Arc<JoinedNode>, names: &Names, requested: impl Iterator<Item = &str> + Send) {
    if !joined.config.kafka.create_topics {
        return;
    }
    let deadline = default_deadline();
    let state = joined.metadata.state();
    let may_create =
        |name: &TopicName| !name.is_system() && names.access().on_name(&state, name) >= TopicAccess::Manage;
    let missing: Vec<TopicName> = requested
        .filter_map(|name| names.parse(name).ok())
        .filter(|name| !KAFKA_INTERNAL_TOPICS.contains(&name.topic.as_str()))
        .filter(|name| state.topic_named(name).is_none() && may_create(name))
        .collect();
    for name in missing {
        let config = TopicConfig {
            partitions: PARTITIONS_ON_FIRST_USE,
            replication_factor: own_replication_factor(state.staying()),
            ..topic_configs::defaults()
        };
        match create_with_leaders(
            joined,
            names.access(),
            CreateTopicRequest { name: name.clone(), config }.into(),
            deadline,
        )
        .await
        {
            Ok(_) => {
                tracing::info!(target: log::TARGET, topic = %name, "automatically created a topic for a Kafka client")
            }
            // Another client created it first.
            Err(error) if error.code == ErrorCode::TopicExists => {}
            Err(error) => log::TOPIC_NOT_CREATED.count(format_args!("topic {name}: {error}")),
        }
    }
}

/// Creates a topic and waits briefly for its partitions to elect leaders.
pub(super) async fn create_with_leaders(
    joined: &Arc<JoinedNode>,
    access: &Access,
    request: WithOptions<CreateTopicRequest>,
    deadline: Instant,
) -> Result<TopicInfo, ApiError> {
    let topic = admin::create_topic(joined, access, request, deadline).await?;
    let led = async {
        while !has_leaders(joined, topic.id) {
            sleep(POLL_INTERVAL).await;
        }
    };
    drop(timeout_at(deadline.min(Instant::now() + joined.delays.extended(LEADER_WAIT_MAX)), led).await);
    Ok(topic)
}

fn has_leaders(joined: &JoinedNode, topic: TopicId) -> bool {
    let (_, topics) = joined.look_at_topics(&joined.metadata.state(), [topic]);
    topics.iter().flat_map(|topic| &topic.partitions).all(|partition| partition.leader.is_some())
}
