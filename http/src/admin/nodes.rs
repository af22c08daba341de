//! Node endpoints: list, add, drain and remove.

use axum::{
    http::Uri,
    response::{IntoResponse, Response},
};
use quorate::{Client, Departure, Error, NodeId, NodeInfo, NodeState};
use quorate_cluster_config::Address;
use quorate_views::{AddedView, DrainedView, KeptView, NodeView, RemovedView};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Line, fields::Fields, path_params::OfNode};
use crate::{
    caller::Caller,
    problem::Problem,
    query::{InPath, Query},
};

/// List nodes
#[utoipa::path(
    get,
    path = "/v1/nodes",
    tag = "nodes",
    params(("keys" = Option<bool>, Query, description = "Include the keys with which nodes authenticate each other")),
    responses((status = 200, description = "The nodes, sorted by ID", body = Vec<NodeView>)),
)]
pub(super) async fn list(caller: Caller, uri: Uri) -> Result<Line<Vec<NodeView>>, Problem> {
    let with_keys = Query::read(&uri, &["keys"])?.flag("keys")?;
    let info = caller.client.cluster_info().await?;
    let view = |node: &NodeInfo| NodeView::new(node, info.metadata_leader == Some(node.id));
    let mut nodes: Vec<NodeView> = info.nodes.iter().map(view).collect();
    if with_keys {
        let keys = caller.client.peers().await?.keys;
        for node in &mut nodes {
            node.key = Some(keys.get(&NodeId(node.id)).map(ToString::to_string));
        }
    }
    Ok(Line(nodes))
}

/// The node to add.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewNode {
    /// The address on which the node listens for other nodes.
    #[schema(required, nullable = false, example = "10.0.0.4:7201")]
    peer_address: Option<String>,
}

/// Add a node
///
/// The node must be running in standby mode: start it with an empty data directory and `quorate-node --standby …`. The
/// cluster assigns it an ID, a copy of the metadata, and then its share of replicas and leaders. `/v1/tasks` shows the
/// progress.
#[utoipa::path(
    post,
    path = "/v1/nodes",
    tag = "nodes",
    request_body = NewNode,
    responses(
        (status = 200, description = "The node has joined the cluster", body = AddedView),
        (status = 409, description = "The node is unreachable"),
    ),
)]
pub(super) async fn add(caller: Caller, uri: Uri, given: Fields<NewNode>) -> Result<Line<AddedView>, Problem> {
    Query::read(&uri, &[])?;
    let missing = || {
        Problem::malformed(
            "the field peer_address is missing: send a body such as {\"peer_address\": \"10.0.0.4:7201\"}",
        )
    };
    let address = given.parsed::<NewNode>()?.peer_address.ok_or_else(missing)?;
    let peer_address =
        Address::parse(&address).map_err(|error| Problem::malformed(format!("peer_address: {error}")))?;
    let client = &caller.client;
    let id = client.add_node(&peer_address).await?;
    let info = client.cluster_info().await?;
    let tasks = client.tasks().await?;
    let node = info.nodes.iter().find(|node| node.id == id);
    let is_up = node.is_some_and(|node| node.state == NodeState::Up);
    Ok(Line(AddedView {
        node: id.0,
        peer_address: peer_address.to_string(),
        replicas: node.map_or(0, |node| node.replica_count),
        done: is_up && !tasks.evening && tasks.moves.iter().all(|info| info.to != Some(id)),
    }))
}

/// A node removal that was scheduled or canceled.
#[derive(Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub(super) enum Removal {
    Decided(RemovedView),
    Stopped(KeptView),
}

/// Remove a node
///
/// The node transfers its leadership, its replicas are reassigned to the other nodes, and then it is removed from the
/// cluster. `/v1/tasks` shows the progress. With `?dead`, its replicas are rebuilt from the remaining ones. `?cancel`
/// cancels a removal.
#[utoipa::path(
    delete,
    path = "/v1/nodes/{node}",
    tag = "nodes",
    params(
        OfNode,
        ("dead" = Option<bool>, Query, description = "The node is permanently lost"),
        ("cancel" = Option<bool>, Query, description = "Cancel the removal. Replicas that have already been reassigned \
             are not moved back"),
    ),
    responses(
        (status = 200, description = "The removal has been scheduled or canceled", body = Removal),
        (status = 404, description = "The node does not exist"),
        (status = 409, description = "Too few nodes would remain, or the node has already been removed"),
    ),
)]
pub(super) async fn remove(caller: Caller, InPath(node): InPath<OfNode>, uri: Uri) -> Result<Response, Problem> {
    let query = Query::read(&uri, &["dead", "cancel"])?;
    let node = node.id();
    let client = &caller.client;
    let departure = match (query.flag("dead")?, query.flag("cancel")?) {
        (true, true) => return Err(Problem::malformed("dead and cancel are mutually exclusive: use only one of them")),
        (false, true) => None,
        (true, false) => Some(Departure::Dead),
        (false, false) => Some(Departure::Serving),
    };
    client.remove_node(node, departure).await?;
    if departure.is_none() {
        return Ok(Line(Removal::Stopped(KeptView { node: node.0, kept: true })).into_response());
    }
    let info = client.cluster_info().await?;
    let tasks = client.tasks().await?;
    let removed = info.nodes.iter().all(|info| info.id != node);
    Ok(Line(Removal::Decided(RemovedView { node: node.0, removed, left: tasks.moves.len() })).into_response())
}

/// Drain a node for maintenance
///
/// The node transfers its leadership within seconds and leads no partition until it is undrained, even after a restart.
/// `leads` reports what it still leads. The request is idempotent, so it can be repeated to poll.
#[utoipa::path(
    post,
    path = "/v1/nodes/{node}/drain",
    tag = "nodes",
    params(OfNode),
    responses(
        (status = 200, description = "The node is marked as drained", body = DrainedView),
        (status = 404, description = "The node does not exist"),
    ),
)]
pub(super) async fn drain(
    caller: Caller,
    InPath(node): InPath<OfNode>,
    uri: Uri,
) -> Result<Line<DrainedView>, Problem> {
    Query::read(&uri, &[])?;
    Ok(Line(set_drained(&caller.client, &node, true).await?))
}

/// Undrain a node
#[utoipa::path(
    post,
    path = "/v1/nodes/{node}/undrain",
    tag = "nodes",
    params(OfNode),
    responses(
        (status = 200, description = "The node is eligible for leadership again", body = DrainedView),
        (status = 404, description = "The node does not exist"),
    ),
)]
pub(super) async fn undrain(
    caller: Caller,
    InPath(node): InPath<OfNode>,
    uri: Uri,
) -> Result<Line<DrainedView>, Problem> {
    Query::read(&uri, &[])?;
    Ok(Line(set_drained(&caller.client, &node, false).await?))
}

async fn set_drained(client: &Client, node: &OfNode, drained: bool) -> Result<DrainedView, Error> {
    client.drain_node(node.id(), drained).await?;
    Ok(DrainedView::new(&client.cluster_info().await?, node.id(), drained))
}
