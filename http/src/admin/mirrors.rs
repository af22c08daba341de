//! The status of mirrors.

use axum::http::Uri;
use quorate_views::MirrorView;

use super::Line;
use crate::{caller::Caller, problem::Problem, query::Query};

/// List the mirrors with their progress
#[utoipa::path(
    get,
    path = "/v1/mirrors",
    operation_id = "list_mirrors",
    tag = "topics",
    responses(
        (status = 200, description = "Those that the user may see and that are not promoted", body = Vec<MirrorView>),
    ),
)]
pub(super) async fn list(caller: Caller, uri: Uri) -> Result<Line<Vec<MirrorView>>, Problem> {
    Query::read(&uri, &[])?;
    Ok(Line(MirrorView::list(&caller.client, |_| true).await?))
}
