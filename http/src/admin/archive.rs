//! The state of the backup, and the sizes of tiered topics.

use axum::http::Uri;
use quorate::ArchiveRequest;
use quorate_views::{ArchiveView, PointsView, StorageView};

use super::{Line, path_params::OfTopic};
use crate::{
    caller::Caller,
    problem::Problem,
    query::{InPath, Query},
};

/// Show the state of the backup
#[utoipa::path(
    get,
    path = "/v1/archive",
    operation_id = "archive_status",
    tag = "cluster",
    responses(
        (status = 200, description = "The state", body = ArchiveView),
    ),
)]
pub(super) async fn status(caller: Caller, uri: Uri) -> Result<Line<ArchiveView>, Problem> {
    Query::read(&uri, &[])?;
    Ok(Line(caller.client.archive(ArchiveRequest::Status).await?.into()))
}

/// List the times to which the cluster can be restored
#[utoipa::path(
    get,
    path = "/v1/archive/points",
    operation_id = "archive_points",
    tag = "cluster",
    responses(
        (status = 200, description = "The periods with points", body = PointsView),
    ),
)]
pub(super) async fn points(caller: Caller, uri: Uri) -> Result<Line<PointsView>, Problem> {
    Query::read(&uri, &[])?;
    Ok(Line(caller.client.restore_periods(None).await?.into()))
}

/// Show the bytes of a topic on disk, and those that are only in the archive
#[utoipa::path(
    get,
    path = "/v1/topics/{topic}/storage",
    operation_id = "topic_storage",
    tag = "topics",
    params(OfTopic),
    responses(
        (status = 200, description = "One entry per partition", body = Vec<StorageView>),
        (status = 404, description = "The topic does not exist"),
    ),
)]
pub(super) async fn storage(
    caller: Caller,
    InPath(topic): InPath<OfTopic>,
    uri: Uri,
) -> Result<Line<Vec<StorageView>>, Problem> {
    Query::read(&uri, &[])?;
    let topic = caller.client.topic(&topic.name()?).await?;
    Ok(Line(quorate_views::storage(&caller.client, topic.id, &topic.partitions).await))
}
