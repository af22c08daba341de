//! Creates and alters topics, with their options.

use std::sync::Arc;

use quorate_cluster_config::{
    ClusterRight, NodeId, TopicOptionChanges, limits,
    topic_options::{PROTECTED, RETENTION_MS},
};
use quorate_metadata::{MetadataCommand, MetadataReply, MetadataState, TopicAlteration};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{
    AlterTopicRequest, ApiError, CreateTopicRequest, ErrorCode, TopicInfo, TopicSelector, TopicsRequest, WithOptions,
};
use tokio::time::{Instant, timeout};

use super::{execute, system_topics};
use crate::{
    access::{Access, Requirement},
    archive, errors,
};

fn invalid(error: impl ToString) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, error.to_string())
}

/// Waits briefly while the cluster is about to reach the level that a request needs. A new cluster does so only shortly
/// after it starts, and users may send requests immediately.
pub async fn wait_for_level(joined: &JoinedNode, is_early: impl Fn(&MetadataState) -> bool) {
    let is_early = || is_early(&joined.metadata.state());
    if is_early() {
        let mut applied = joined.metadata.applied_end();
        drop(
            timeout(limits::METADATA_WAIT_MAX, async { while is_early() && applied.changed().await.is_ok() {} }).await,
        );
    }
}

/// Waits for the level at which the cluster can store `options`, as [`wait_for_level`] does.
pub async fn wait_for_options(joined: &JoinedNode, options: &TopicOptionChanges) {
    wait_for_level(joined, |state| !options.is_empty() && state.awaits_topic_options()).await;
}

/// Waits for a level that is about to be reached, if the replicas of a new topic can be placed in several ways. Lower
/// levels place them less well, and a rebalance does not correct that.
pub async fn wait_for_placement(joined: &JoinedNode, replication_factor: u32) {
    let has_choice = |state: &MetadataState| state.nodes().count() > replication_factor as usize;
    wait_for_level(joined, |state| replication_factor > 1 && state.level_within_reach().is_some() && has_choice(state))
        .await;
}

/// Creates a topic and returns its description.
pub async fn create_topic(
    joined: &Arc<JoinedNode>,
    access: &Access,
    WithOptions { topic, options }: WithOptions<CreateTopicRequest>,
    deadline: Instant,
) -> Result<TopicInfo, ApiError> {
    let resource = format!("topic:{}", topic.name);
    let failed = |error| access.audit_failure("topic.create", resource, error);
    if topic.name.is_system() {
        return Err(failed(errors::system_topic(&topic.name)));
    }
    wait_for_options(joined, &options).await;
    wait_for_placement(joined, topic.config.replication_factor).await;
    let live = joined.nodes_for_new_partitions().await;
    let command = joined
        .metadata
        .state()
        .topic_creation(topic.name, topic.config, &options, live)
        .map_err(invalid)
        .map_err(failed)?;
    let (reply, min_metadata_index) = execute(joined, access, command, deadline).await?;
    let MetadataReply::TopicCreated { topic } = reply else {
        return Err(ApiError::new(ErrorCode::Unavailable, format!("unexpected reply {reply:?}")));
    };
    let request = TopicsRequest { selector: TopicSelector::Id(topic), min_metadata_index };
    let mut response = joined.topics(&request, |_, _| true).await?;
    response.topics.pop().ok_or_else(|| ApiError::new(ErrorCode::TopicDeleted, "the topic was deleted concurrently"))
}

/// Changes the partition count, replication factor, retention or options of a topic. Returns the metadata index of the
/// change.
pub async fn alter_topic(
    joined: &Arc<JoinedNode>,
    access: &Access,
    request: WithOptions<AlterTopicRequest>,
    deadline: Instant,
) -> Result<u64, ApiError> {
    let resource = format!("topic:{}", request.topic.name);
    let command = topic_alteration(joined, access, request, joined.nodes_for_new_partitions().await).await;
    let command = command.map_err(|error| access.audit_failure("topic.alter", resource, error))?;
    Ok(execute(joined, access, command, deadline).await?.1)
}

/// Checks a request to alter a topic, and returns its command. New partitions prefer leaders among `live`.
pub async fn topic_alteration(
    joined: &JoinedNode,
    access: &Access,
    WithOptions { topic, mut options }: WithOptions<AlterTopicRequest>,
    live: Vec<NodeId>,
) -> Result<MetadataCommand, ApiError> {
    wait_for_options(joined, &options).await;
    let state = joined.metadata.state();
    let AlterTopicRequest { id, name, partitions, replication_factor, retention_time, retention_bytes } = topic;
    let mut alteration = TopicAlteration { partitions, replication_factor, retention_time, retention_bytes };
    let lifts_protection = |(option, value): (&str, Option<&str>)| {
        option == PROTECTED && value.is_none_or(|value| value.trim().eq_ignore_ascii_case("false"))
    };
    if options.iter().any(lifts_protection) && !access.is_admin(&state) {
        if state.topic_options(id).is_protected() {
            access.check(&state, Requirement::Cluster(ClusterRight::Admin))?;
        }
        // This node may not know yet that the topic is protected.
        options = options.without(PROTECTED);
    }
    // Tools that replace all configs must not give a history the default retention time.
    let keeps_all = (state.topic_options(id).has_key_index() || state.topic_options(id).is_tiered())
        && state.topic(id).is_some_and(|row| row.config.retention_time.is_none());
    if keeps_all && options.resets_others() && !options.names(RETENTION_MS) {
        alteration.retention_time.get_or_insert(None);
    }
    if name.is_system() {
        // Options can only stand for the retention here, and are subject to the same rules.
        let changes = std::mem::take(&mut options).checked().map_err(invalid)?;
        let config = state.topic(id).map(|row| row.config.clone()).unwrap_or_default();
        alteration = alteration.including(&changes, &config).map_err(|_| errors::system_topic(&name))?;
        system_topics::check(&name, &alteration, access.is_admin(&state))?;
    }
    let mut after = state.topic_options(id).clone();
    let mut config = state.topic(id).map(|row| row.config.clone()).unwrap_or_default();
    let is_valid = options.checked().is_ok_and(|changes| after.apply(&changes, &mut config).is_ok());
    if is_valid && after.is_tiered() && !state.topic_options(id).is_tiered() && archive::has_runs(joined, id).await {
        return Err(invalid(format!(
            "topic {name} has compacted records, which cannot be tiered; trim them or let them expire first, or copy \
             the topic"
        )));
    }
    state.topic_alteration(id, name, alteration, &options, live).map_err(invalid)
}
