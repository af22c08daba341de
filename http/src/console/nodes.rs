//! The Nodes page: the state and load of each node, and the drain and remove actions.

use std::collections::{BTreeMap, HashMap};

use axum::{
    Router,
    extract::{Path, State},
    response::Response,
    routing::{get, post},
};
use maud::{Markup, html};
use quorate::{ClusterInfo, Condition, Departure, NodeId, NodeInfo, NodeState, ReplicaRole, TopicInfo};

use super::{
    confirm::Danger,
    display::{self, count, size},
    fields::Fields,
    layout::{self, Section, action_button},
    snapshot::{Snapshot, see},
    text::text,
    topics::ReplicaHealth,
};
use crate::{Machine, Shared, caller::Caller, problem::Problem};

pub(super) fn routes() -> Router<Shared> {
    Router::new()
        .route("/console/nodes", get(show))
        .route("/console/nodes/{node}/drain", post(drain))
        .route("/console/nodes/{node}/undrain", post(undrain))
        .route("/console/nodes/{node}/keep", post(keep))
        .route("/console/nodes/{node}/remove", get(remove).post(remove))
}

async fn show(State(shared): State<Shared>, caller: Caller) -> Response {
    let page = content(&shared, &caller).await.map(|content| layout::page(&caller, Section::Nodes, "Nodes", content));
    layout::page_or_problem(&caller, Section::Nodes, page)
}

async fn content(shared: &Shared, caller: &Caller) -> Result<Markup, Problem> {
    let Snapshot { rights, info, topics, conditions, machines } = see(shared, caller).await?;
    Ok(html! {
        div #nodes data-live {
            @if info.nodes.iter().any(|node| node.state == NodeState::Down && node.leaving != Some(Departure::Dead)) {
                p.note { "Start the nodes that are down: they catch up automatically. Remove a node that is down only \
                     if it is permanently lost." }
            }
            (table(&info, &topics, &machines, rights.is_admin()))
            @if !conditions.is_empty() { (reported(&conditions)) }
        }
        @if rights.is_admin() {
            details.more {
                summary { "Add a node" }
                p { "Start it with an empty data directory and the address of any node in this cluster:" }
                pre { "quorate-node --data-dir /var/lib/quorate --join " (info.nodes.first().map_or_else(String::new, |node| node.peer_address.to_string())) }
                p.muted { "If the cluster requires authentication, the node also needs an invitation. Create one with " code { "quorate node invite" } "." }
            }
        }
    })
}

fn reported(conditions: &[Condition]) -> Markup {
    html! {
        section {
            h2 { "Reported conditions" }
            ul {
                @for condition in conditions {
                    li {
                        span.state.warn[condition.unhealthy].off[!condition.unhealthy] { (display::node(condition.node)) } ": "
                        (text(&condition.message))
                    }
                }
            }
        }
    }
}

/// Renders the node table. With `acts`, each row includes its actions.
pub(super) fn table(
    info: &ClusterInfo,
    topics: &[TopicInfo],
    machines: &BTreeMap<NodeId, Machine>,
    acts: bool,
) -> Markup {
    let sizes = sizes(topics);
    let has_racks = info.nodes.iter().any(|node| node.rack.is_some());
    html! {
        div.scroll tabindex="0" {
            table {
                caption { "Nodes" }
                thead {
                    tr {
                        th scope="col" { "Node" }
                        th scope="col" { "State" }
                        th.n scope="col" { "Leaders" }
                        th.n scope="col" { "Replicas" }
                        th.n scope="col" { "Log size" }
                        @if !machines.is_empty() { th.n scope="col" { "Disk free" } th scope="col" { "Version" } }
                        @if has_racks { th scope="col" { "Rack" } }
                        th scope="col" { "Metadata" }
                        th scope="col" { "Address" }
                        @if acts { th.n scope="col" { "Actions" } }
                    }
                }
                tbody {
                    @for node in &info.nodes {
                        tr #(format!("node-{}", node.id)) {
                            th scope="row" { (display::node(node.id)) }
                            td { (state(node)) }
                            td.n { (node.leader_count) }
                            td.n { (node.replica_count) }
                            td.n { @if let Some(bytes) = sizes.get(&node.id) { (size(*bytes)) } @else { "–" } }
                            @if !machines.is_empty() { (machine(machines.get(&node.id))) }
                            @if has_racks { td { @if let Some(rack) = &node.rack { (text(rack.as_str())) } } }
                            td {
                                @if info.metadata_leader == Some(node.id) { "leader" }
                                @else if node.metadata_voter { "voter" }
                                @else { "non-voter" }
                            }
                            td { (text(&node.client_address.to_string())) }
                            @if acts { td.actions { (actions(node)) } }
                        }
                    }
                }
            }
        }
    }
}

/// Renders the disk and version cells. Nodes that are down or run older versions report neither.
fn machine(machine: Option<&Machine>) -> Markup {
    html! {
        td.n { @if let Some(bytes) = machine.and_then(|machine| machine.disk_available_bytes) { (size(bytes)) } @else { "–" } }
        td { @if let Some(machine) = machine { (text(&machine.version)) } @else { "–" } }
    }
}

/// Returns the reported log size of each node in bytes.
fn sizes(topics: &[TopicInfo]) -> HashMap<NodeId, u64> {
    let mut sizes = HashMap::new();
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let replicas = partitions.flat_map(|partition| &partition.replicas);
    for replica in replicas.filter(|replica| replica.role != ReplicaRole::Unknown) {
        *sizes.entry(replica.node).or_default() += replica.log_bytes;
    }
    sizes
}

fn state(node: &NodeInfo) -> Markup {
    html! {
        @match (node.state, node.leaving) {
            (NodeState::Down, Some(Departure::Dead)) => span.state.off { "declared dead" },
            (NodeState::Down, _) => span.state.bad { "down" },
            (NodeState::Up, Some(_)) => span.state.off { "leaving" },
            (NodeState::Up, None) if node.drained => span.state.off { "drained" },
            (NodeState::Up, None) => span.state.good { "up" },
        }
        @if node.failed_replica_count > 0 {
            " "
            a href="/console/damage" { span.state.warn { (count(node.failed_replica_count.into(), "replica")) " damaged" } }
        }
    }
}

fn actions(node: &NodeInfo) -> Markup {
    let at = |action: &str| format!("/console/nodes/{}/{action}", node.id);
    html! {
        @if node.leaving.is_some() {
            (action_button(&at("keep"), "Cancel removal"))
        } @else {
            @if node.drained { (action_button(&at("undrain"), "Undrain")) }
            @else if node.state == NodeState::Up { (action_button(&at("drain"), "Drain")) }
            " "
            a href=(at("remove")) data-dialog { "Remove…" }
        }
    }
}

async fn drain(caller: Caller, Path(node): Path<u64>) -> Response {
    done(&caller, caller.client.drain_node(NodeId(node), true).await)
}

async fn undrain(caller: Caller, Path(node): Path<u64>) -> Response {
    done(&caller, caller.client.drain_node(NodeId(node), false).await)
}

async fn keep(caller: Caller, Path(node): Path<u64>) -> Response {
    done(&caller, caller.client.remove_node(NodeId(node), None).await)
}

fn done(caller: &Caller, done: Result<(), quorate::Error>) -> Response {
    let page = done.map(|()| layout::go_to("/console/nodes")).map_err(Problem::from);
    layout::page_or_problem(caller, Section::Nodes, page)
}

async fn remove(caller: Caller, Path(node): Path<u64>, fields: Fields) -> Response {
    let page = remove_node(&caller, NodeId(node), &fields).await;
    layout::page_or_problem(&caller, Section::Nodes, page)
}

async fn remove_node(caller: &Caller, id: NodeId, fields: &Fields) -> Result<Response, Problem> {
    let (info, topics) = tokio::try_join!(caller.client.cluster_info(), caller.client.topics())?;
    let Some(node) = info.nodes.iter().find(|node| node.id == id) else {
        return Err(Problem::new(
            axum::http::StatusCode::NOT_FOUND,
            "unknown-node",
            format!("node {id} does not exist"),
        ));
    };
    let is_down = node.state == NodeState::Down;
    let lost = if is_down { without_majority(&info, &topics, id) } else { 0 };
    let danger = Danger {
        action: format!("Remove node {id}"),
        consequences: html! {
            @if is_down {
                p { "Continue only if the node or its disk is permanently lost. If it can still be started, start it \
                     instead: it catches up automatically." }
                p {
                    "The node is not responding, so it will be declared dead and its " (count(node.replica_count.into(), "replica"))
                    " will be rebuilt on other nodes. It cannot rejoin with its data."
                }
                @if lost > 0 {
                    p.problem {
                        (count(lost, "partition")) " will have no majority without this node. Writes to them fail \
                             until they are recovered, and records that exist only on the "
                        "missing nodes are lost."
                    }
                }
            } @else {
                p {
                    "Its " (count(node.replica_count.into(), "replica")) " will be reassigned to other nodes. The node then leaves the cluster and shuts down. "
                    "Producers and consumers are not interrupted, and you can cancel the removal until it completes."
                }
            }
        },
        name: format!("node {id}"),
        loses_records: lost > 0,
        seen: format!("{id} {is_down} {lost}"),
        keep: Vec::new(),
        back: "/console/nodes".to_owned(),
    };
    if let Some(page) = danger.ask(caller, Section::Nodes, fields) {
        return Ok(page);
    }
    let departure = if is_down { Departure::Dead } else { Departure::Serving };
    caller.client.remove_node(id, Some(departure)).await?;
    Ok(layout::go_to("/console/nodes"))
}

/// Counts the partitions with a replica on this node that have no majority without it.
fn without_majority(info: &ClusterInfo, topics: &[TopicInfo], id: NodeId) -> u64 {
    let is_up = |of: NodeId| of != id && info.nodes.iter().any(|node| node.id == of && node.state == NodeState::Up);
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let lost = partitions.filter(|partition| {
        let on_up_nodes = partition.replicas.iter().filter(|replica| is_up(replica.node));
        let up = on_up_nodes
            .filter(|replica| !matches!(ReplicaHealth::of(partition, replica), ReplicaHealth::Failed(_)))
            .count();
        partition.replicas.iter().any(|replica| replica.node == id) && up * 2 <= partition.replicas.len()
    });
    lost.count() as u64
}
