//! The Repairs page: damaged and failed replicas with their causes, and recovery of partitions that have lost their
//! majority.

use axum::{
    Router,
    extract::{Path, State},
    response::Response,
    routing::get,
};
use maud::{Markup, html};
use quorate::{NodeInfo, OutlookInfo, PartitionIndex, PartitionInfo, ReplicaInfo, SurvivorInfo, TopicInfo, TopicName};
use quorate_views::{OpenTransactionView, transactions_at_risk};

use super::{
    confirm::Danger,
    display::{self, count, number, when},
    fields::Fields,
    layout::{self, Section},
    snapshot::{Snapshot, see},
    text::text,
    topics::{self, ReplicaHealth},
};
use crate::{Shared, caller::Caller, problem::Problem};

/// The maximum number of replicas listed. Larger numbers share a cause, such as a lost disk.
const LISTED_MAX: usize = 200;

pub(super) fn routes() -> Router<Shared> {
    Router::new()
        .route("/console/damage", get(show))
        .route("/console/damage/{topic}/{partition}", get(recover).post(recover))
}

async fn show(State(shared): State<Shared>, caller: Caller) -> Response {
    let page =
        content(&shared, &caller).await.map(|content| layout::page(&caller, Section::Damage, "Repairs", content));
    layout::page_or_problem(&caller, Section::Damage, page)
}

async fn content(shared: &Shared, caller: &Caller) -> Result<Markup, Problem> {
    let Snapshot { rights, info, topics, .. } = see(shared, caller).await?;
    let partitions =
        || topics.iter().flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)));
    let leaderless: Vec<_> = partitions().filter(|(_, partition)| partition.leader.is_none()).collect();
    let replicas = partitions().flat_map(|(topic, partition)| {
        partition.replicas.iter().map(move |replica| (topic, partition, replica, ReplicaHealth::of(partition, replica)))
    });
    let damaged = replicas.filter(|(.., state)| matches!(state, ReplicaHealth::Damaged(_) | ReplicaHealth::Failed(_)));
    let damaged: Vec<_> = damaged.collect();
    Ok(html! {
        div #damage data-live {
            div.verdict.good[damaged.is_empty() && leaderless.is_empty()].warn[!damaged.is_empty()].bad[!leaderless.is_empty()] {
                @if damaged.is_empty() && leaderless.is_empty() { p { "No replica is damaged, and all partitions have a leader." } }
                @else {
                    p {
                        @if !leaderless.is_empty() { (count(leaderless.len() as u64, "partition")) " without a leader" }
                        @if !leaderless.is_empty() && !damaged.is_empty() { ", " }
                        @if !damaged.is_empty() { (count(damaged.len() as u64, "replica")) " damaged" }
                        "."
                    }
                }
            }
            @if !leaderless.is_empty() { (stopped(&leaderless, rights.is_admin())) }
            @if !damaged.is_empty() { (table(&damaged, &info.nodes)) }
            @if !info.metadata_recoveries.is_empty() || topics.iter().any(|topic| !topic.recoveries.is_empty()) {
                (recoveries(&info, &topics))
            }
        }
    })
}

/// Lists the partitions without a leader.
fn stopped(partitions: &[(&TopicInfo, &PartitionInfo)], may_recover: bool) -> Markup {
    html! {
        section {
            h2 { "Partitions without a leader" }
            p { "These partitions do not accept writes. They resume automatically once a majority of their replicas is \
                 running. Start the nodes that are down." }
            ul {
                @for (topic, partition) in partitions.iter().take(LISTED_MAX) {
                    li {
                        (text(&topic.name.to_string())) " " (partition.index)
                        @if may_recover {
                            ": " a href=(format!("/console/damage/{}/{}", topic.name.to_string().replace('/', ":"), partition.index)) {
                                "Recover if its nodes are permanently lost…"
                            }
                        }
                    }
                }
            }
            @if partitions.len() > LISTED_MAX { p.muted { "And " (number((partitions.len() - LISTED_MAX) as u64)) " more." } }
        }
    }
}

type Damaged<'a> = (&'a TopicInfo, &'a PartitionInfo, &'a ReplicaInfo, ReplicaHealth<'a>);

fn table(damaged: &[Damaged<'_>], nodes: &[NodeInfo]) -> Markup {
    html! {
        section {
            h2 { "Replicas" }
            p {
                "The other replicas of these partitions keep running. A damaged replica is repaired from them. A \
                 failed replica is replaced by a "
                "new one on the same node after ten seconds, at most once per hour."
            }
            @for node in nodes.iter().filter(|node| are_not_replaced(node)) {
                p.note {
                    "Too many replicas on node " (node.id) " failed at the same time, so none is being replaced. Check \
                         that its disk is mounted and that it "
                    "runs the correct version. Then restart the node. Remove it only if its disk is permanently lost."
                }
            }
            div.scroll tabindex="0" {
                table {
                    caption { "Damaged replicas" }
                    thead {
                        tr {
                            th scope="col" { "Partition" }
                            th scope="col" { "Node" }
                            th scope="col" { "State" }
                            th scope="col" { "Reason" }
                        }
                    }
                    tbody {
                        @for (topic, partition, replica, state) in damaged.iter().take(LISTED_MAX) {
                            tr #(format!("replica-{}", replica.id)) {
                                th scope="row" {
                                    a href=(format!("{}/partitions", topics::address(&topic.name))) { (text(&topic.name.to_string())) }
                                    "\u{a0}" (partition.index)
                                }
                                td { (display::node(replica.node)) }
                                td { (state.show()) }
                                td.text { @if let Some(reason) = topics::reason(*state) { (reason) } }
                            }
                        }
                    }
                }
            }
            @if damaged.len() > LISTED_MAX { p.muted { "And " (number((damaged.len() - LISTED_MAX) as u64)) " more." } }
        }
    }
}

/// Returns true if more than three replicas, and more than a tenth of all, have failed. The cause is then the node, and
/// replacements would not help.
fn are_not_replaced(node: &NodeInfo) -> bool {
    node.failed_replica_count > 3 && node.failed_replica_count * 10 > node.replica_count
}

fn recoveries(info: &quorate::ClusterInfo, topics: &[TopicInfo]) -> Markup {
    html! {
        section {
            h2 { "Recoveries" }
            ul {
                @for of in &info.metadata_recoveries {
                    li { (when(of.decided_at_ms)) ": the metadata was recovered from node " (of.node) "." }
                }
                @for (topic, of) in topics.iter().flat_map(|topic| topic.recoveries.iter().map(move |of| (topic, of))).take(LISTED_MAX) {
                    li {
                        (when(of.decided_at_ms)) ": " (text(&topic.name.to_string())) " " (of.partition) " was recovered from node " (of.node)
                        ", whose log ended at offset " (number(of.log_end_offset)) "."
                    }
                }
            }
        }
    }
}

async fn recover(caller: Caller, Path((topic, partition)): Path<(String, PartitionIndex)>, fields: Fields) -> Response {
    let page = recover_partition(&caller, &topic, partition, &fields).await;
    layout::page_or_problem(&caller, Section::Damage, page)
}

async fn recover_partition(
    caller: &Caller,
    topic: &str,
    partition: PartitionIndex,
    fields: &Fields,
) -> Result<Response, Problem> {
    let topic = topics::named(topic)?;
    let outlook = caller.client.outlook(&topic).await?;
    let title = format!("Recover partition {partition} of {topic}");
    let say = |what: &str| Ok(layout::page(caller, Section::Damage, &title, html! { p.verdict { (what) } }));
    let Some(outlook) = outlook.into_iter().find(|outlook| outlook.partition == partition) else {
        return say("This partition does not exist.");
    };
    if outlook.has_majority {
        return say("A majority of this partition's replicas is available, so no recovery is needed.");
    }
    let Some(survivor) = outlook.survivors.first() else {
        return say(
            "No replica of this partition is available. Start a node that has one. Only if all of them are permanently \
             lost, delete the topic, which also deletes the records of its other partitions.",
        );
    };
    let open = transactions_at_risk(&caller.client, &topic, std::slice::from_ref(&outlook)).await;
    let danger = danger(&topic, &outlook, survivor, open.as_deref(), title.clone());
    if let Some(page) = danger.ask(caller, Section::Damage, fields) {
        return Ok(page);
    }
    caller.client.recover_partition(&topic, partition, survivor).await?;
    Ok(layout::go_to("/console/damage"))
}

fn danger(
    topic: &TopicName,
    outlook: &OutlookInfo,
    survivor: &SurvivorInfo,
    open: Option<&[OpenTransactionView]>,
    action: String,
) -> Danger {
    let missing: Vec<String> = outlook.missing.iter().map(|missing| missing.node.to_string()).collect();
    let missing = missing.join(", ");
    let end = survivor.log_end_offset;
    Danger {
        action,
        consequences: html! {
            p { "Continue only if the missing nodes (" (missing) ") are permanently lost. If one of them can still be \
                 started, start it instead." }
            ul {
                li { "The partition will be recovered from the replica on node " (survivor.node) ", which ends at offset " (number(end)) "." }
                li { "Lost: all later records that exist only on the missing nodes, including acknowledged ones." }
                @if survivor.high_watermark < end {
                    li { "Kept: offsets " (number(survivor.high_watermark)) " to " (number(end - 1)) ", which may never have been acknowledged." }
                }
                @for open in open.unwrap_or_default() { li { "May be aborted, even if committed elsewhere: " (open) "." } }
                @if open.is_none() { li { "The open transactions could not be listed. The node logs those that it \
                     aborts." } }
                @if survivor.damaged { li { "The log of this replica is damaged, so the records in the damaged parts \
                     are also lost." } }
            }
            p { "Afterward, do not start the missing nodes with their old data: they could acknowledge records that \
                 are then lost." }
        },
        name: topic.to_string(),
        loses_records: true,
        seen: format!("{survivor:?} {missing}"),
        keep: Vec::new(),
        back: "/console/damage".to_owned(),
    }
}
