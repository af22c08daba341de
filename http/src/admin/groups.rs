//! Consumer group endpoints: list, describe and delete.

use std::{collections::BTreeMap, time::Duration};

use axum::http::{HeaderMap, Uri};
use quorate::{Name, TopicId, TopicName};
use quorate_views::{GroupDeletedView, GroupSummaryView, GroupView};
use serde::Serialize;
use utoipa::ToSchema;

use super::{Line, lag, page, path_params::OfGroup};
use crate::{
    caller::Caller,
    problem::Problem,
    query::{InPath, Query},
};

/// The maximum number of groups per response. Each group costs a request for its offsets.
const LIMIT_MAX: usize = 100;
/// The timeout for computing lag. Partitions that do not respond in time are shown without lag.
const LAG_WAIT: Duration = Duration::from_secs(5);

/// A consumer group and its lag.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct GroupWithLag {
    #[serde(flatten)]
    group: GroupSummaryView,
    /// The number of unread records, up to one second old (15 in large clusters); `null` if unknown.
    lag: Option<u64>,
}

/// List consumer groups
///
/// Sorted by name. If there are more groups, the `Link` header contains the URL of the next page.
#[utoipa::path(
    get,
    path = "/v1/groups",
    tag = "groups",
    params(
        ("after" = Option<String>, Query, description = "Start after this name", example = "billing"),
        ("limit" = Option<u32>, Query, description = "The maximum number of groups, between 1 and 100. Default: 100", minimum = 1, maximum = 100),
    ),
    responses((
        status = 200,
        description = "The groups",
        body = Vec<GroupWithLag>,
        headers(("Link" = Option<String>, description = "The next page, if there is one")),
    )),
)]
pub(super) async fn list(caller: Caller, uri: Uri) -> Result<(HeaderMap, Line<Vec<GroupWithLag>>), Problem> {
    let query = Query::read(&uri, &["after", "limit"])?;
    let after = query.text("after")?.map(Name::parse_group).transpose();
    let after = after.map_err(|error| Problem::malformed(format!("after: {error}")))?;
    let limit = page::limit(&query, LIMIT_MAX)?;
    let mut groups = caller.client.groups().await?;
    groups.retain(|group| after.as_ref().is_none_or(|after| group.name > *after));
    let has_more = groups.len() > limit;
    groups.truncate(limit);
    let last = groups.last().filter(|_| has_more).map(|group| group.name.as_str().to_owned());
    let lags = lag::lags(&caller.client, &groups).await?;
    let groups = groups.iter().zip(lags).map(|(group, lag)| GroupWithLag { group: GroupSummaryView::new(group), lag });
    Ok((page::next(&uri, last.as_deref()), Line(groups.collect())))
}

/// Describe a consumer group
///
/// Returns the members of the group, and the assigned member and lag of each partition.
#[utoipa::path(
    get,
    path = "/v1/groups/{group}",
    tag = "groups",
    params(OfGroup),
    responses(
        (status = 200, description = "The group", body = GroupView),
        (status = 404, description = "The group does not exist"),
    ),
)]
pub(super) async fn get(caller: Caller, InPath(group): InPath<OfGroup>, uri: Uri) -> Result<Line<GroupView>, Problem> {
    Query::read(&uri, &[])?;
    let client = &caller.client;
    let group = client.group(&group.name()?).await?;
    let topics = client.topics().await?;
    let names: BTreeMap<TopicId, TopicName> = topics.into_iter().map(|topic| (topic.id, topic.name)).collect();
    Ok(Line(GroupView::new(&group, &names, &client.group_lag(&group, LAG_WAIT).await)))
}

/// Delete a consumer group
///
/// Deletes the group's committed offsets. No records are deleted. The group must have no members.
#[utoipa::path(
    delete,
    path = "/v1/groups/{group}",
    tag = "groups",
    params(OfGroup),
    responses(
        (status = 200, description = "The group was deleted", body = GroupDeletedView),
        (status = 404, description = "The group does not exist"),
        (status = 409, description = "The group has members: stop them first"),
    ),
)]
pub(super) async fn delete(
    caller: Caller,
    InPath(group): InPath<OfGroup>,
    uri: Uri,
) -> Result<Line<GroupDeletedView>, Problem> {
    Query::read(&uri, &[])?;
    let group = group.name()?;
    caller.client.delete_group(&group).await?;
    Ok(Line(GroupDeletedView { group: group.as_str().to_owned() }))
}
