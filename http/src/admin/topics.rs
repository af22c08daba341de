//! Topic endpoints: list, create, describe, alter and delete.

use axum::{
    http::{HeaderMap, StatusCode, Uri, header::IF_NONE_MATCH},
    response::{IntoResponse, Response},
};
use quorate::{Client, ErrorCode, TopicInfo, TopicOptions};
use quorate_views::{AlteredView, CreatedView, TopicDeletedView, TopicSummaryView, TopicView, check_leaders};

use super::{
    Line,
    fields::Fields,
    options, page,
    path_params::OfTopic,
    settings::{self, TopicChange, TopicSettings},
};
use crate::{
    caller::Caller,
    conditions,
    problem::Problem,
    query::{self, InPath, Query},
};

/// The maximum number of topics per response.
const LIMIT_MAX: usize = 1_000;

/// List topics
///
/// Sorted by name. If there are more topics, the `Link` header contains the URL of the next page.
#[utoipa::path(
    get,
    path = "/v1/topics",
    tag = "topics",
    params(
        ("after" = Option<String>, Query, description = "Start after this name", example = "orders"),
        ("limit" = Option<u32>, Query, description = "The maximum number of topics, between 1 and 1000. Default: 1000", minimum = 1, maximum = 1000),
        ("all" = Option<bool>, Query, description = "Include internal topics"),
    ),
    responses((
        status = 200,
        description = "The topics",
        body = Vec<TopicSummaryView>,
        headers(("Link" = Option<String>, description = "The next page, if there is one")),
    )),
)]
pub(super) async fn list(caller: Caller, uri: Uri) -> Result<(HeaderMap, Line<Vec<TopicSummaryView>>), Problem> {
    let query = Query::read(&uri, &["after", "limit", "all"])?;
    let after = query.text("after")?.map(query::topic).transpose()?;
    let limit = page::limit(&query, LIMIT_MAX)?;
    let all = query.flag("all")?;
    let (mut topics, mut next) = caller.client.topics_after(after).await?;
    topics.retain(|topic| all || !topic.name.is_system());
    if topics.len() > limit {
        topics.truncate(limit);
        next = topics.last().map(|topic| topic.name.clone());
    }
    check_leaders(&caller.client, &mut topics).await?;
    let next = next.map(|name| name.to_string());
    Ok((page::next(&uri, next.as_deref()), Line(topics.iter().map(TopicSummaryView::new).collect())))
}

/// Describe a topic
///
/// Returns the topic's settings, and the location and progress of each partition's replicas. The figures may be up to
/// one second old (15 in large clusters).
#[utoipa::path(
    get,
    path = "/v1/topics/{topic}",
    tag = "topics",
    params(OfTopic, ("all_options" = Option<bool>, Query, description = "List all options, including those that are not set")),
    responses(
        (status = 200, description = "The topic", body = TopicView),
        (status = 404, description = "The topic does not exist"),
    ),
)]
pub(super) async fn get(caller: Caller, InPath(topic): InPath<OfTopic>, uri: Uri) -> Result<Line<TopicView>, Problem> {
    let all_options = Query::read(&uri, &["all_options"])?.flag("all_options")?;
    let mut topic = caller.client.topic(&topic.name()?).await?;
    check_leaders(&caller.client, std::slice::from_mut(&mut topic)).await?;
    Ok(Line(TopicView::with_options(&topic, &caller.client.topic_options(&topic).await?, all_options)))
}

/// Create a topic
///
/// Without a body, the topic has one partition and the default settings. The request also succeeds if the topic already
/// exists with the given settings, unless it has the header `If-None-Match: *`.
#[utoipa::path(
    put,
    path = "/v1/topics/{topic}",
    tag = "topics",
    params(OfTopic),
    request_body = Option<TopicSettings>,
    responses(
        (status = 200, description = "The topic already exists with these settings", body = CreatedView),
        (status = 201, description = "The topic was created and accepts writes", body = CreatedView),
        (status = 409, description = "The topic exists with different settings, or the cluster has too few nodes"),
        (status = 412, description = "The topic exists, and the request has `If-None-Match: *`"),
    ),
)]
pub(super) async fn put(
    caller: Caller,
    InPath(topic): InPath<OfTopic>,
    uri: Uri,
    headers: HeaderMap,
    mut given: Fields<TopicSettings>,
) -> Result<Response, Problem> {
    Query::read(&uri, &[])?;
    let name = topic.name()?;
    let client = &caller.client;
    let changes = options::take(&mut given)?;
    let has = |field: &str| given.names().any(|name| name == field);
    let view = |topic: &TopicInfo, options: &TopicOptions| {
        let mut view = CreatedView::with_options(topic, options);
        view.warning.take_if(|_| has("retention_bytes"));
        options::warn(&mut view.warning, topic, options, &given, &changes);
        Line(view)
    };
    let found = async |topic: TopicInfo| {
        // A topic has no ETag, so only `*` matches.
        if headers.get_all(IF_NONE_MATCH).iter().any(|value| value == "*") {
            return Err(conditions::failed(format!(
                "topic {name} already exists: choose another name, or omit If-None-Match to accept an existing topic"
            )));
        }
        settings::agree(&given, &topic)?;
        let options = client.topic_options(&topic).await?;
        match options.first_difference(&changes, &topic.config) {
            Some(name) => Err(settings::differs(&topic, name)),
            None => Ok(view(&topic, &options).into_response()),
        }
    };
    match client.topic(&name).await {
        Ok(topic) => return found(topic).await,
        Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => {}
        Err(error) => return Err(error.into()),
    }
    let nodes = client.cluster_info().await?.nodes.iter().filter(|node| node.leaving.is_none()).count();
    let mut config = settings::new(&given, nodes)?;
    let mut options = TopicOptions::default();
    let changes = changes.clone().with_chosen_limits(&config, has("retention_time"), has("retention_bytes"));
    options.apply(&changes, &mut config).map_err(|error| Problem::malformed(error.to_string()))?;
    match client.create_topic_with_options(&name, config, changes).await {
        Ok(topic) => Ok((StatusCode::CREATED, view(&topic, &options)).into_response()),
        // The topic was created concurrently. If the user may not see it, the original error is more useful.
        Err(error) if error.code() == Some(ErrorCode::TopicExists) => match client.topic(&name).await {
            Ok(topic) => found(topic).await,
            Err(_) => Err(error.into()),
        },
        Err(error) => Err(error.into()),
    }
}

/// Change the settings of a topic
///
/// Replicas are added and removed one at a time, without interrupting producers or consumers. `done` indicates whether
/// this has finished, and `/v1/tasks` shows the progress.
#[utoipa::path(
    patch,
    path = "/v1/topics/{topic}",
    tag = "topics",
    params(OfTopic),
    request_body = TopicChange,
    responses(
        (status = 200, description = "The change was committed", body = AlteredView),
        (status = 404, description = "The topic does not exist"),
        (status = 409, description = "The cluster has too few nodes"),
    ),
)]
pub(super) async fn patch(
    caller: Caller,
    InPath(topic): InPath<OfTopic>,
    uri: Uri,
    mut given: Fields<TopicChange>,
) -> Result<Line<AlteredView>, Problem> {
    Query::read(&uri, &[])?;
    let name = topic.name()?;
    let changes = options::take(&mut given)?;
    caller.client.alter_topic(&name, &settings::change(&given, &changes)?).await?;
    let topic = caller.client.topic(&name).await?;
    let done = has_all_replicas(&caller.client, &topic).await;
    let options = caller.client.topic_options(&topic).await?;
    let mut view = AlteredView::with_options(&topic, &options, done);
    options::warn(&mut view.warning, &topic, &options, &given, &changes);
    Ok(Line(view))
}

async fn has_all_replicas(client: &Client, topic: &TopicInfo) -> bool {
    let factor = topic.config.replication_factor as usize;
    // Immediately after the change, no reassignment has started yet.
    let all = topic.partitions.iter().all(|partition| partition.replicas.len() == factor);
    all && client.tasks().await.is_ok_and(|tasks| tasks.moves.iter().all(|info| info.topic != topic.id))
}

/// Delete a topic and all of its records
#[utoipa::path(
    delete,
    path = "/v1/topics/{topic}",
    tag = "topics",
    params(OfTopic),
    responses(
        (status = 200, description = "The topic was deleted", body = TopicDeletedView),
        (status = 404, description = "The topic does not exist"),
    ),
)]
pub(super) async fn delete(
    caller: Caller,
    InPath(topic): InPath<OfTopic>,
    uri: Uri,
) -> Result<Line<TopicDeletedView>, Problem> {
    Query::read(&uri, &[])?;
    let name = topic.name()?;
    caller.client.delete_topic(&name).await?;
    Ok(Line(TopicDeletedView { deleted: name.to_string() }))
}
