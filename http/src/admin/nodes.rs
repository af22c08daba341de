//! Nodes: listed, added, drained and removed.

use axum::{
    http::Uri,
    response::{IntoResponse, Response},
};
use quorate::{Client, Departure, Error, NodeId, NodeInfo, NodeState};
use quorate_cluster_config::Address;
use quorate_views::{AddedView, DrainedView, KeptView, NodeView, RemovedView};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Line, fields::Fields, places::OfNode};
use crate::{
    asker::Asker,
    problem::Problem,
    query::{InPath, Query},
};

/// List the nodes
#[utoipa::path(
    get,
    path = "/v1/nodes",
    tag = "nodes",
    params(("keys" = Option<bool>, Query, description = "Show the keys by which the nodes know each other")),
    responses((status = 200, description = "The nodes, by id", body = Vec<NodeView>)),
)]
pub(super) async fn list(asker: Asker, uri: Uri) -> Result<Line<Vec<NodeView>>, Problem> {
    let with_keys = Query::read(&uri, &["keys"])?.flag("keys")?;
    let info = asker.client.cluster_info().await?;
    let view = |node: &NodeInfo| NodeView::new(node, info.metadata_leader == Some(node.id));
    let mut nodes: Vec<NodeView> = info.nodes.iter().map(view).collect();
    if with_keys {
        let keys = asker.client.peers().await?.keys;
        for node in &mut nodes {
            node.key = Some(keys.get(&NodeId(node.id)).map(ToString::to_string));
        }
    }
    Ok(Line(nodes))
}

/// A node that is to be added.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewNode {
    /// Where the node waits for other nodes.
    #[schema(required, nullable = false, example = "10.0.0.4:7201")]
    peer_address: Option<String>,
}

/// Add a node
///
/// The node must run and wait to be added: start it with an empty data directory and `quorate-node --standby …`. The cluster gives it an
/// id, a copy of the metadata, and then its share of the replicas and leaders; `/v1/tasks` shows how far it is.
#[utoipa::path(
    post,
    path = "/v1/nodes",
    tag = "nodes",
    request_body = NewNode,
    responses(
        (status = 200, description = "The node is part of the cluster", body = AddedView),
        (status = 409, description = "The node does not answer"),
    ),
)]
pub(super) async fn add(asker: Asker, uri: Uri, given: Fields<NewNode>) -> Result<Line<AddedView>, Problem> {
    Query::read(&uri, &[])?;
    let missing = || {
        Problem::malformed("the field peer_address is missing: write it as in {\"peer_address\": \"10.0.0.4:7201\"}")
    };
    let address = given.parsed::<NewNode>()?.peer_address.ok_or_else(missing)?;
    let peer_address =
        Address::parse(&address).map_err(|error| Problem::malformed(format!("peer_address: {error}")))?;
    let client = &asker.client;
    let id = client.add_node(&peer_address).await?;
    let (info, tasks) = (client.cluster_info().await?, client.tasks().await?);
    let node = info.nodes.iter().find(|node| node.id == id);
    let is_up = node.is_some_and(|node| node.state == NodeState::Up);
    Ok(Line(AddedView {
        node: id.0,
        peer_address: peer_address.to_string(),
        replicas: node.map_or(0, |node| node.replica_count),
        done: is_up && !tasks.evening && tasks.moves.iter().all(|info| info.to != Some(id)),
    }))
}

/// A removal that is decided, or stopped.
#[derive(Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub(super) enum Removal {
    Decided(RemovedView),
    Stopped(KeptView),
}

/// Remove a node
///
/// The node hands its leadership over, and its replicas move to the other nodes. Then the cluster forgets it; `/v1/tasks` shows how far
/// it is. With `?dead` its replicas are built anew from the others. `?cancel` stops a removal.
#[utoipa::path(
    delete,
    path = "/v1/nodes/{node}",
    tag = "nodes",
    params(
        OfNode,
        ("dead" = Option<bool>, Query, description = "The node is gone for good"),
        ("cancel" = Option<bool>, Query, description = "Keep the node after all; replicas that have left it already do not return"),
    ),
    responses(
        (status = 200, description = "The removal is decided, or stopped", body = Removal),
        (status = 404, description = "There is no such node"),
        (status = 409, description = "The other nodes are too few, or the node has left"),
    ),
)]
pub(super) async fn remove(asker: Asker, InPath(node): InPath<OfNode>, uri: Uri) -> Result<Response, Problem> {
    let query = Query::read(&uri, &["dead", "cancel"])?;
    let (node, client) = (node.id(), &asker.client);
    let departure = match (query.flag("dead")?, query.flag("cancel")?) {
        (true, true) => return Err(Problem::malformed("dead and cancel do not go together: leave one of them out")),
        (false, true) => None,
        (true, false) => Some(Departure::Dead),
        (false, false) => Some(Departure::Serving),
    };
    client.remove_node(node, departure).await?;
    if departure.is_none() {
        return Ok(Line(Removal::Stopped(KeptView { node: node.0, kept: true })).into_response());
    }
    let (info, tasks) = (client.cluster_info().await?, client.tasks().await?);
    let removed = info.nodes.iter().all(|info| info.id != node);
    Ok(Line(Removal::Decided(RemovedView { node: node.0, removed, left: tasks.moves.len() })).into_response())
}

/// Drain a node for maintenance
///
/// The node hands its leadership over within seconds and leads nothing until it is undrained, also after a restart. `leads` tells what it
/// still leads: ask again, which changes nothing.
#[utoipa::path(
    post,
    path = "/v1/nodes/{node}/drain",
    tag = "nodes",
    params(OfNode),
    responses(
        (status = 200, description = "The node is to lead nothing", body = DrainedView),
        (status = 404, description = "There is no such node"),
    ),
)]
pub(super) async fn drain(asker: Asker, InPath(node): InPath<OfNode>, uri: Uri) -> Result<Line<DrainedView>, Problem> {
    Query::read(&uri, &[])?;
    Ok(Line(set_drained(&asker.client, &node, true).await?))
}

/// Let a drained node lead again
#[utoipa::path(
    post,
    path = "/v1/nodes/{node}/undrain",
    tag = "nodes",
    params(OfNode),
    responses(
        (status = 200, description = "The node may lead again", body = DrainedView),
        (status = 404, description = "There is no such node"),
    ),
)]
pub(super) async fn undrain(
    asker: Asker,
    InPath(node): InPath<OfNode>,
    uri: Uri,
) -> Result<Line<DrainedView>, Problem> {
    Query::read(&uri, &[])?;
    Ok(Line(set_drained(&asker.client, &node, false).await?))
}

async fn set_drained(client: &Client, node: &OfNode, drained: bool) -> Result<DrainedView, Error> {
    client.drain_node(node.id(), drained).await?;
    Ok(DrainedView::new(&client.cluster_info().await?, node.id(), drained))
}
