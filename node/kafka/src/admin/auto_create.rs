//! Creates topics that a client asks for, if the node's settings allow that.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{TopicConfig, TopicId, TopicName, limits::PARTITIONS_ON_FIRST_USE};
use quorate_metadata::TopicAccess;
use quorate_node_broker::{access::Access, admin};
use quorate_node_cluster::{Member, replication_factor as own_replication_factor};
use quorate_protocol::{ApiError, CreateTopicRequest, ErrorCode, TopicInfo};
use tokio::time::{Instant, sleep, timeout_at};

use crate::{log, session::names::Names, wire::request_limits::default_deadline};

/// How long a client that has created a topic waits for its leaders. They come within moments, and clients that hear of none wait
/// longer than that.
const LEADERS_WITHIN: Duration = Duration::from_secs(3);
const LOOK_INTERVAL: Duration = Duration::from_millis(10);

/// Creates the topics among these names that do not exist. Failures are for the log: the client hears that there is no such topic.
pub(super) async fn create(member: &Arc<Member>, names: &Names, asked: impl Iterator<Item = &str> + Send) {
    if !member.config.kafka.create_topics {
        return;
    }
    let deadline = default_deadline();
    let state = member.metadata.state();
    let may_create =
        |name: &TopicName| !name.is_system() && names.access().on_name(&state, name) >= TopicAccess::Manage;
    let missing: Vec<TopicName> = asked
        .filter_map(|name| names.parse(name).ok())
        .filter(|name| state.topic_named(name).is_none() && may_create(name))
        .collect();
    for name in missing {
        let config = TopicConfig {
            partitions: PARTITIONS_ON_FIRST_USE,
            replication_factor: own_replication_factor(state.staying()),
            ..TopicConfig::default()
        };
        match create_with_leaders(member, names.access(), CreateTopicRequest { name: name.clone(), config }, deadline)
            .await
        {
            Ok(_) => {
                tracing::info!(target: log::TARGET, topic = %name, "created a topic because a Kafka client asked for it")
            }
            // Another client was faster.
            Err(error) if error.code == ErrorCode::TopicExists => {}
            Err(error) => log::TOPIC_NOT_CREATED.count(format_args!("topic {name}: {error}")),
        }
    }
}

/// Creates a topic, and waits a moment for its leaders.
pub(super) async fn create_with_leaders(
    member: &Arc<Member>,
    access: &Access,
    request: CreateTopicRequest,
    deadline: Instant,
) -> Result<TopicInfo, ApiError> {
    let topic = admin::create_topic(member, access, request, deadline).await?;
    let led = async {
        while !has_leaders(member, topic.id) {
            sleep(LOOK_INTERVAL).await;
        }
    };
    drop(timeout_at(deadline.min(Instant::now() + LEADERS_WITHIN), led).await);
    Ok(topic)
}

fn has_leaders(member: &Member, topic: TopicId) -> bool {
    let (_, topics) = member.look_at_topics(&member.metadata.state(), |id| id == topic);
    topics.iter().flat_map(|topic| &topic.partitions).all(|partition| partition.leader.is_some())
}
