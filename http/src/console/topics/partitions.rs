//! The Partitions tab of a topic: leaders, replica placement and health, and trimming.

use std::time::Duration;

use axum::{
    extract::{Path, State},
    response::Response,
};
use maud::{Markup, html};
use quorate::{OffsetQuery, PartitionIndex, PartitionInfo, ReplicaInfo, TopicInfo, TopicRight};
use quorate_views::{OpenTransactionView, check_leaders, open_transactions};

use super::{ReplicaHealth, Tab, address, compaction, named, state::reason};
use crate::{
    Shared,
    caller::Caller,
    console::{
        chart::{Series, Unit, chart},
        confirm::Danger,
        display::{self, number, records_in, size, when},
        fields::Fields,
        layout::{self, Section},
        pager::Part,
        permissions::Rights,
        snapshot::end,
        text::text,
    },
    problem::Problem,
};

/// The time to wait for the open transactions of the partitions.
const TRANSACTIONS_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of open transactions that are shown.
const TRANSACTIONS_SHOWN_MAX: usize = 100;

pub(in crate::console) async fn show(
    State(shared): State<Shared>,
    caller: Caller,
    Path(topic): Path<String>,
    fields: Fields,
) -> Response {
    let page = partitions(&shared, &caller, &topic, &fields).await;
    layout::page_or_problem(&caller, Section::Topics, page)
}

async fn partitions(shared: &Shared, caller: &Caller, topic: &str, fields: &Fields) -> Result<Response, Problem> {
    let mut topic = caller.client.topic(&named(topic)?).await?;
    check_leaders(&caller.client, std::slice::from_mut(&mut topic)).await?;
    let may_manage = Rights::of(caller).await?.on_topic(TopicRight::Manage, &topic.name) && !topic.name.is_system();
    let rates = shared.watch.history(|history| history.rates.of_one(topic.id));
    let records: Vec<_> = rates.iter().map(|rate| rate.map(|rate| rate.records)).collect();
    let part = Part::of(fields, topic.partitions.len());
    let compaction = compaction::section(caller, &topic, part, may_manage).await?;
    let options = caller.client.topic_options(&topic).await?;
    let mirror = super::mirror::section(caller, &topic, &options).await;
    let storage = super::storage::section(&caller.client, &topic, &options, part.rows(&topic.partitions)).await;
    let mut open = open_transactions(
        &caller.client,
        &topic,
        part.rows(&topic.partitions),
        caller.host.extended(TRANSACTIONS_TIMEOUT),
    )
    .await;
    open.sort_by_key(|view| view.started_at_ms);
    let content = html! {
        div #partitions data-live {
            (mirror)
            (chart("Records written per second", "15 min ago", &[Series { name: "records/s", values: &records }], Unit::Count))
            (table(&topic, part.rows(&topic.partitions), may_manage && !options.is_mirror()))
            (part.links(|from| format!("{}/partitions?from={from}", address(&topic.name))))
            (storage)
            (transactions(&open))
            (recoveries(&topic))
        }
        (compaction)
    };
    Ok(super::page(caller, &topic.name, Tab::Partitions, content))
}

fn table(topic: &TopicInfo, partitions: &[PartitionInfo], may_trim: bool) -> Markup {
    html! {
        div.scroll tabindex="0" {
            table {
                caption { "Partitions" }
                thead {
                    tr {
                        th scope="col" { "Partition" }
                        th scope="col" { "Replicas on nodes" }
                        th scope="col" { "Leader" }
                        th.n scope="col" { "Start" }
                        th.n scope="col" { "End" }
                        th.n scope="col" { "Size" }
                        @if may_trim { th.n scope="col" { "Actions" } }
                    }
                }
                tbody {
                    @for partition in partitions {
                        @let largest = largest(partition);
                        tr #(format!("partition-{}", partition.index)) {
                            th scope="row" { (partition.index) }
                            td.replicas { (replicas(partition)) }
                            td {
                                @match partition.leader {
                                    Some(node) => (display::node(node)),
                                    None => span.state.bad { "none" },
                                }
                            }
                            td.n { (largest.map_or_else(|| "–".to_owned(), |replica| number(replica.log_start_offset))) }
                            td.n { (number(end(partition))) }
                            td.n { (size(largest.map_or(0, |replica| replica.log_bytes))) }
                            @if may_trim {
                                td.actions {
                                    a href=(format!("{}/partitions/{}/trim", address(&topic.name), partition.index)) { "Trim…" }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn largest(partition: &PartitionInfo) -> Option<&ReplicaInfo> {
    partition.replicas.iter().filter(|replica| replica.log_bytes > 0).max_by_key(|replica| replica.log_bytes)
}

fn replicas(partition: &PartitionInfo) -> Markup {
    html! {
        @for replica in &partition.replicas {
            (ReplicaHealth::of(partition, replica).show_on(replica.node))
        }
        @for replica in &partition.replicas {
            @if let Some(reason) = reason(ReplicaHealth::of(partition, replica)) {
                div.muted { "Node " (replica.node) ": " (reason) }
            }
        }
    }
}

fn transactions(open: &[OpenTransactionView]) -> Markup {
    html! {
        @if !open.is_empty() {
            section {
                h2 { "Open transactions" }
                ul {
                    @for view in open.iter().take(TRANSACTIONS_SHOWN_MAX) {
                        li {
                            @match &view.id {
                                Some(id) => { "Transaction " (text(id)) },
                                None => { "Producer " (view.producer_id) },
                            }
                            " holds back partition " (view.partition) " from offset " (number(view.first_offset))
                            ", since " (when(view.started_at_ms)) "."
                        }
                    }
                }
            }
        }
    }
}

fn recoveries(topic: &TopicInfo) -> Markup {
    html! {
        @if !topic.recoveries.is_empty() {
            section {
                h2 { "Recoveries" }
                ul {
                    @for recovery in &topic.recoveries {
                        li {
                            (when(recovery.decided_at_ms)) ": partition " (recovery.partition) " was recovered from node " (recovery.node)
                            ", whose log ended at offset " (number(recovery.log_end_offset)) "."
                        }
                    }
                }
            }
        }
    }
}

pub(in crate::console) async fn trim(
    caller: Caller,
    Path((topic, partition)): Path<(String, PartitionIndex)>,
    fields: Fields,
) -> Response {
    let page = trim_partition(&caller, &topic, partition, &fields).await;
    layout::page_or_problem(&caller, Section::Topics, page)
}

async fn trim_partition(
    caller: &Caller,
    topic: &str,
    partition: PartitionIndex,
    fields: &Fields,
) -> Result<Response, Problem> {
    let topic = named(topic)?;
    let offset = |query| caller.client.offset(&topic, partition, query);
    let (first, end) = tokio::try_join!(offset(OffsetQuery::First), offset(OffsetQuery::Last))?;
    let back = format!("{}/partitions", address(&topic));
    let title = format!("Trim partition {partition} of {topic}");
    let before: Option<u64> =
        fields.get("before").replace(',', "").parse().ok().filter(|before| (first..=end).contains(before));
    let Some(before) = before else {
        let content = html! {
            @if fields.raw("before").is_some() {
                p.problem role="alert" { "Enter an offset between " (number(first)) " and " (number(end)) "." }
            }
            form.fields method="get" action=(fields.path) {
                p { "The partition starts at offset " (number(first)) " and ends at offset " (number(end)) "." }
                label {
                    span { "First record to keep" }
                    input name="before" required inputmode="numeric" autocomplete="off" value=(fields.get("before"));
                    small { "An offset. All records before it are deleted." }
                }
                p.actions { button { "Continue" } a href=(back) { "Cancel" } }
            }
        };
        return Ok(layout::page(caller, Section::Topics, &title, content));
    };
    let danger = Danger {
        action: title,
        consequences: html! {
            p { "This permanently deletes " (records_in(before - first)) " before offset " (number(before)) "." }
        },
        name: topic.to_string(),
        loses_records: false,
        seen: format!("{first} {before}"),
        keep: vec![("before".to_owned(), before.to_string())],
        back,
    };
    if let Some(page) = danger.ask(caller, Section::Topics, fields) {
        return Ok(page);
    }
    caller.client.trim(&topic, partition, before).await?;
    Ok(layout::go_to(&danger.back))
}
