//! The page of a consumer group: its members, assignments and lag per partition.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use axum::{
    extract::{Path, State},
    response::Response,
};
use maud::{Markup, html};
use quorate::{
    CommittedOffset, GroupInfo, GroupRight, GroupState, Lag, MemberInfo, Name, PartitionId, TopicId, TopicName,
};

use super::{address, list::state_of, named};
use crate::{
    Shared,
    caller::Caller,
    console::{
        confirm::Danger,
        display::{count, lasting, number, records_in, when},
        fields::Fields,
        layout::{self, Section},
        pager::Part,
        permissions::Rights,
        text::text,
        topics,
    },
    problem::Problem,
};

/// The timeout for querying lag from the partition leaders.
const LAG_TIME: Duration = Duration::from_secs(3);
/// The number of characters shown of a member ID.
const ID_SIGNS: usize = 8;

/// A partition that the group reads, or has read.
struct Row<'a> {
    id: PartitionId,
    committed: Option<CommittedOffset>,
    lag: Option<Lag>,
    member: Option<&'a MemberInfo>,
    is_given_up: bool,
}

pub(super) async fn show(caller: Caller, Path(group): Path<String>, fields: Fields) -> Response {
    let page = content(&caller, &group, &fields).await;
    let page = page.map(|(name, content)| {
        layout::page(&caller, Section::Groups, &quorate_cluster_config::visible(name.as_str(), ""), content)
    });
    layout::page_or_problem(&caller, Section::Groups, page)
}

async fn content(caller: &Caller, group: &str, fields: &Fields) -> Result<(Name, Markup), Problem> {
    let name = named(group)?;
    let (group, topics, rights) = tokio::join!(caller.client.group(&name), caller.client.topics(), Rights::of(caller));
    let group = group?;
    let topics = topics?;
    let rights = rights?;
    let names: BTreeMap<TopicId, TopicName> = topics.into_iter().map(|topic| (topic.id, topic.name)).collect();
    let lags = caller.client.group_lag(&group, caller.host.extended(LAG_TIME)).await;
    let rows = rows(&group, &lags);
    let part = Part::of(fields, rows.len());
    let behind: u64 = lags.values().map(|lag| lag.records).sum();
    let is_unknown = |row: &&Row<'_>| row.committed.is_some() && row.lag.is_none();
    let unknown = rows.iter().filter(is_unknown).count();
    let may_manage = rights.on_group(GroupRight::Manage, &name);
    let content = html! {
        div #group data-live {
            dl.facts {
                dt { "State" } dd { (state_of(group.state)) }
                dt { "Lag" }
                dd {
                    @if unknown > 0 && lags.is_empty() { strong { "unknown" } } @else {
                        strong { (records_in(behind)) }
                        @if unknown > 0 { ", and unknown in " (count(unknown as u64, "partition")) }
                    }
                }
                dt { "Epoch" } dd { (group.epoch) }
            }
            (members(&group))
            section {
                h2 { "Partitions" }
                @if rows.is_empty() { p.note { "The group has not committed any offsets yet." } }
                @else { (partitions(part.rows(&rows), &names)) }
                (part.links(|from| format!("{}?from={from}", address(&name))))
            }
        }
        @if may_manage { div #actions data-live { (actions(&group, &names)) } }
    };
    Ok((name, content))
}

/// Returns the partitions of a group, highest lag first.
fn rows<'a>(group: &'a GroupInfo, lags: &BTreeMap<PartitionId, Lag>) -> Vec<Row<'a>> {
    let committed: BTreeMap<PartitionId, CommittedOffset> = group.committed.iter().copied().collect();
    let mut readers: BTreeMap<PartitionId, (&MemberInfo, bool)> = BTreeMap::new();
    for member in &group.members {
        readers.extend(member.revoking.iter().map(|id| (*id, (member, true))));
    }
    for member in &group.members {
        readers.extend(member.assigned.iter().map(|id| (*id, (member, false))));
    }
    let ids: BTreeSet<PartitionId> = committed.keys().chain(readers.keys()).chain(lags.keys()).copied().collect();
    let row = |id: PartitionId| {
        let (member, is_given_up) =
            readers.get(&id).map_or((None, false), |(member, given_up)| (Some(*member), *given_up));
        Row { id, committed: committed.get(&id).copied(), lag: lags.get(&id).copied(), member, is_given_up }
    };
    let mut rows: Vec<Row<'_>> = ids.into_iter().map(row).collect();
    rows.sort_by_key(|row| {
        (row.committed.is_none() && row.lag.is_none(), Reverse(row.lag.map_or(u64::MAX, |lag| lag.records)))
    });
    rows
}

fn members(group: &GroupInfo) -> Markup {
    html! {
        section {
            h2 { "Members" }
            @if group.members.is_empty() { p.note { "The group has no active members. Its committed offsets are \
                 retained." } }
            @else {
                div.scroll tabindex="0" {
                    table {
                        caption { "Members" }
                        thead {
                            tr {
                                th scope="col" { "Member" }
                                th scope="col" { "Client" }
                                th scope="col" { "Instance" }
                                th.n scope="col" { "Partitions" }
                                th.n scope="col" { "Epoch" }
                            }
                        }
                        tbody {
                            @for member in &group.members {
                                tr #(format!("member-{}", member.id)) {
                                    th scope="row" { (short(member)) }
                                    td { (text(&member.settings.client)) }
                                    td { @if let Some(instance) = &member.settings.instance { (text(instance.as_ref())) } @else { "–" } }
                                    td.n { (member.assigned.len() + member.revoking.len()) }
                                    td.n {
                                        (member.epoch)
                                        @if member.epoch < group.epoch { " " span.muted { "(behind the group epoch)" } }
                                    }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn partitions(rows: &[Row<'_>], names: &BTreeMap<TopicId, TopicName>) -> Markup {
    html! {
        div.scroll tabindex="0" {
            table {
                caption { "Partitions" }
                thead {
                    tr {
                        th scope="col" { "Partition" }
                        th.n scope="col" { "Lag (offsets)" }
                        th scope="col" { "Oldest unread" }
                        th.n scope="col" { "Next offset" }
                        th scope="col" { "Committed" }
                        th scope="col" { "Member" }
                    }
                }
                tbody { @for row in rows { (partition(row, names.get(&row.id.topic))) } }
            }
        }
    }
}

fn partition(row: &Row<'_>, topic: Option<&TopicName>) -> Markup {
    let PartitionId { topic: id, index } = row.id;
    html! {
        tr #(format!("partition-{id}-{index}")) {
            th scope="row" {
                @match topic {
                    Some(topic) => a href=(topics::address(topic)) { (text(&topic.to_string())) },
                    None => span.muted { "topic " (id) " (deleted or not visible to you)" },
                }
                " " (index)
            }
            td.n { @match row.lag { Some(lag) => (number(lag.records)), None => "–" } }
            td { @match row.lag { Some(lag) if lag.records > 0 => { (lasting(lag.time)) " old" }, _ => "–" } }
            td.n { @match row.committed { Some(committed) => (number(committed.offset)), None => "–" } }
            td.when { @match row.committed { Some(committed) => (when(committed.committed_at_ms)), None => "never" } }
            td {
                @match row.member { Some(member) => (short(member)), None => "–" }
                @if row.is_given_up { " " span.muted { "(revoking)" } }
            }
        }
    }
}

fn short(member: &MemberInfo) -> String {
    member.id.to_string().chars().take(ID_SIGNS).collect()
}

fn actions(group: &GroupInfo, names: &BTreeMap<TopicId, TopicName>) -> Markup {
    let mut unread: BTreeSet<_> = group.committed.iter().map(|(id, _)| id.topic).collect();
    let has_several = unread.len() > 1 || !group.members.is_empty();
    group.members.iter().flat_map(|member| &member.assigned).for_each(|id| _ = unread.remove(&id.topic));
    let address = address(&group.name);
    html! {
        p.actions.row {
            @if group.state == GroupState::Empty {
                a.button.quiet href=(format!("{address}/reset")) { "Reset…" }
                a.button.quiet href=(format!("{address}/delete")) data-dialog { "Delete…" }
            } @else {
                span.muted { "To reset or delete the group, stop its members first." }
            }
        }
        @if has_several && !unread.is_empty() {
            p.note {
                "Delete the offsets of a topic that the group no longer reads:"
                @for topic in unread.iter().filter_map(|id| names.get(id)) {
                    " " a href=(format!("{address}/delete?topic={topic}")) data-dialog { (topic) }
                }
            }
        }
    }
}

pub(super) async fn delete(
    State(shared): State<Shared>,
    caller: Caller,
    Path(group): Path<String>,
    fields: Fields,
) -> Response {
    let page = delete_group(&shared, &caller, &group, &fields).await;
    layout::page_or_problem(&caller, Section::Groups, page)
}

async fn delete_group(shared: &Shared, caller: &Caller, group: &str, fields: &Fields) -> Result<Response, Problem> {
    let mut group = caller.client.group(&named(group)?).await?;
    let topic = fields.raw("topic").map(topics::named).transpose()?;
    let mut action = format!("Delete group {}", group.name);
    if let Some(topic) = &topic {
        let id = caller.client.topic(topic).await?.id;
        group.committed.retain(|(partition, _)| partition.topic == id);
        action = format!("Delete the offsets of group {} in topic {topic}", group.name);
    }
    let danger = Danger {
        action,
        consequences: html! {
            p {
                "This deletes the group's committed offsets for " (count(group.committed.len() as u64, "partition"))
                ". Members that rejoin start from their configured start position. No records are deleted."
            }
        },
        name: group.name.to_string(),
        loses_records: false,
        seen: seen(&group),
        keep: topic.iter().map(|topic| ("topic".into(), topic.to_string())).collect(),
        back: address(&group.name),
    };
    if let Some(page) = danger.ask(caller, Section::Groups, fields) {
        return Ok(page);
    }
    match &topic {
        Some(topic) => _ = caller.client.delete_offsets(&group.name, topic).await?,
        None => caller.client.delete_group(&group.name).await?,
    }
    shared.lags.invalidate(caller);
    Ok(layout::go_to("/console/groups"))
}

/// Returns the state that a confirmation is based on. It changes with the group's epoch and offsets.
pub(super) fn seen(group: &GroupInfo) -> String {
    let offsets =
        group.committed.iter().map(|(id, committed)| format!("{}.{}.{}", id.topic, id.index, committed.offset));
    format!("{} {}", group.epoch, offsets.collect::<Vec<_>>().join("-"))
}
