//! Lists and promotes mirrors.

use std::{sync::Arc, time::Duration};

use quorate_metadata::{MetadataCommand, Promotion};
use quorate_node_cluster::JoinedNode;
use quorate_protocol::{
    ApiError, ErrorCode,
    mirror::{MirrorInfo, MirrorPromotion},
};
use tokio::time::Instant;

use super::{execute, wait_for_level};
use crate::{access::Access, errors};

/// The time for which a listing waits for the newest metadata.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the mirrors that the client can see. A copier takes a missing one for promoted, so the list is never
/// outdated.
pub async fn list(joined: &Arc<JoinedNode>, access: &Access) -> Result<Vec<MirrorInfo>, ApiError> {
    if !joined.refresh_metadata(REFRESH_TIMEOUT).await {
        let message =
            "cannot list the mirrors, because the metadata leader does not respond; see `quorate cluster health`";
        return Err(ApiError::new(ErrorCode::NotReady, message));
    }
    wait_for_level(joined, |state| state.mirrors().is_err() && state.level_within_reach().is_some()).await;
    let state = joined.metadata.state();
    state.mirrors().map_err(|not_yet| errors::below_level(&not_yet))?;
    let visible = state.topics_with(|options| options.is_mirror()).filter(|topic| access.sees(&state, topic));
    let describe = |topic: &quorate_metadata::TopicRow| MirrorInfo {
        id: topic.id,
        name: topic.name.clone(),
        config: topic.config.clone(),
        options: state.topic_options(topic.id).clone(),
    };
    Ok(visible.map(describe).collect())
}

/// Makes mirrors writable. Returns the metadata index of the change.
pub async fn promote(
    joined: &Arc<JoinedNode>,
    access: &Access,
    topics: Vec<MirrorPromotion>,
    deadline: Instant,
) -> Result<u64, ApiError> {
    joined.metadata.state().mirrors().map_err(|not_yet| errors::below_level(&not_yet))?;
    let history = rand::random();
    let promotion = |promotion: MirrorPromotion| {
        let MirrorPromotion { topic, name, forked_at } = promotion;
        Promotion { topic, name, forked_at, history }
    };
    let command = MetadataCommand::PromoteMirrors { topics: topics.into_iter().map(promotion).collect() };
    Ok(execute(joined, access, command, deadline).await?.1)
}
