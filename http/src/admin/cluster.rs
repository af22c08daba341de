//! Cluster endpoints: nodes, health, background tasks and rebalancing.

use axum::http::Uri;
use quorate_views::{CancelledView, ClusterView, Health, RebalanceView, TasksView};

use super::Line;
use crate::{caller::Caller, problem::Problem, query::Query};

/// Describe the cluster
#[utoipa::path(
    get,
    path = "/v1/cluster",
    tag = "cluster",
    responses((status = 200, description = "The cluster as this node sees it", body = ClusterView)),
)]
pub(super) async fn info(caller: Caller, uri: Uri) -> Result<Line<ClusterView>, Problem> {
    Query::read(&uri, &[])?;
    Ok(Line(ClusterView::new(&caller.client.cluster_info().await?)))
}

/// Check cluster health
///
/// `summary` describes the health in one sentence. The cluster is healthy if clients can write and read, and still
/// could after losing a node.
#[utoipa::path(
    get,
    path = "/v1/health",
    tag = "cluster",
    responses((status = 200, description = "The health report, whether or not the cluster is healthy", body = Health)),
)]
pub(super) async fn health(caller: Caller, uri: Uri) -> Result<Line<Health>, Problem> {
    Query::read(&uri, &[])?;
    let info = caller.client.cluster_info().await?;
    Ok(Line(Health::new(&info, caller.client.conditions().await?)))
}

/// List background tasks
///
/// Replica reassignments, node removals and rebalancing. The cluster carries them out in the background.
#[utoipa::path(
    get,
    path = "/v1/tasks",
    tag = "cluster",
    responses((status = 200, description = "The tasks in progress", body = TasksView)),
)]
pub(super) async fn tasks(caller: Caller, uri: Uri) -> Result<Line<TasksView>, Problem> {
    Query::read(&uri, &[])?;
    Ok(Line(TasksView::new(&caller.client.tasks().await?)))
}

/// Rebalance replicas evenly across the nodes
///
/// `/v1/tasks` shows the progress.
#[utoipa::path(
    post,
    path = "/v1/rebalance",
    tag = "cluster",
    responses((status = 200, description = "The rebalance has been scheduled", body = RebalanceView)),
)]
pub(super) async fn rebalance(caller: Caller, uri: Uri) -> Result<Line<RebalanceView>, Problem> {
    Query::read(&uri, &[])?;
    caller.client.rebalance().await?;
    let tasks = caller.client.tasks().await?;
    let done = !tasks.evening && tasks.moves.is_empty();
    Ok(Line(RebalanceView { moved: 0, left: tasks.moves.len(), done }))
}

/// Cancel the rebalance
///
/// Reassignments whose new replica is not yet a voter are rolled back. Reassignments away from nodes that are being
/// removed continue.
#[utoipa::path(
    delete,
    path = "/v1/rebalance",
    tag = "cluster",
    responses((status = 200, description = "The rebalance has been canceled", body = CancelledView)),
)]
pub(super) async fn cancel(caller: Caller, uri: Uri) -> Result<Line<CancelledView>, Problem> {
    Query::read(&uri, &[])?;
    Ok(Line(CancelledView { cancelled: caller.client.cancel_moves().await? }))
}
