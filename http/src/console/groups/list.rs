//! The list of consumer groups, highest lag first.

use std::{cmp::Reverse, time::Duration};

use axum::{
    extract::{Path, State},
    response::Response,
};
use maud::{Markup, html};
use quorate::{GroupState, GroupSummary, TopicName};
use tokio::time::timeout;

use super::{
    address,
    lags::{Behind, Group},
    trend::Trend,
};
use crate::{
    Shared,
    caller::Caller,
    console::{
        display::number,
        fields::Fields,
        layout::{self, Section},
        pager::Part,
        text::text,
        topics::{self, Tab},
    },
    problem::Problem,
};

/// The maximum time that other pages wait for the groups.
const SOON: Duration = Duration::from_secs(1);

pub(super) async fn show(State(shared): State<Shared>, caller: Caller, fields: Fields) -> Response {
    let page = content(&shared, &caller, &fields).await;
    let page = page.map(|content| layout::page(&caller, Section::Groups, "Groups", content));
    layout::page_or_problem(&caller, Section::Groups, page)
}

async fn content(shared: &Shared, caller: &Caller, fields: &Fields) -> Result<Markup, Problem> {
    let rows = rows(shared, caller).await?;
    let part = Part::of(fields, rows.len());
    Ok(html! {
        div #groups data-live {
            @if rows.is_empty() {
                p.note {
                    "No consumer group that you can see has committed an offset yet. Consumers that share the \
                     partitions of a topic form a group: "
                    code { "quorate consume TOPIC --group NAME" } "."
                }
            } @else {
                (table(part.rows(&rows)))
                (part.links(|from| format!("/console/groups?from={from}")))
            }
        }
    })
}

/// Returns the groups, highest lag first. Unknown lag sorts first, because it could be the highest.
async fn rows(shared: &Shared, caller: &Caller) -> Result<Vec<Group>, Problem> {
    let mut groups = shared.lags.of(shared, caller).await?.to_vec();
    groups.sort_by_key(|group| Reverse(group.behind.as_ref().map_or(u64::MAX, |behind| behind.records)));
    Ok(groups)
}

/// Renders the groups with the highest lag as a section of another page. Renders nothing if no group lags or the query
/// times out.
pub(in crate::console) async fn furthest(shared: &Shared, caller: &Caller, most: usize) -> Markup {
    let Ok(Ok(mut rows)) = timeout(caller.host.extended(SOON), rows(shared, caller)).await else { return html! {} };
    rows.retain(|row| row.behind.as_ref().is_some_and(|behind| behind.records > 0));
    rows.truncate(most);
    html! {
        @if !rows.is_empty() {
            section {
                h2 { a href="/console/groups" { "Lagging consumer groups" } }
                (table(&rows))
            }
        }
    }
}

/// The groups that read a topic, with their lags in it.
pub(super) async fn of_topic(State(shared): State<Shared>, caller: Caller, Path(topic): Path<String>) -> Response {
    let page = topic_content(&shared, &caller, &topic).await;
    let page = page.map(|(topic, content)| topics::page(&caller, &topic, Tab::Groups, content));
    layout::page_or_problem(&caller, Section::Topics, page)
}

async fn topic_content(shared: &Shared, caller: &Caller, topic: &str) -> Result<(TopicName, Markup), Problem> {
    let topic = caller.client.topic(&topics::named(topic)?).await?;
    let rows = rows(shared, caller).await?.into_iter().filter_map(|row| {
        let records = *row.behind.as_ref()?.topics.get(&topic.id)?;
        Some(Group { behind: row.behind.map(|behind| Behind { records, ..behind }), ..row })
    });
    let mut rows: Vec<Group> = rows.collect();
    rows.sort_by_key(|row| Reverse(row.behind.as_ref().map(|behind| behind.records)));
    let content = html! {
        div #groups data-live {
            @if rows.is_empty() { p.note { "No consumer group that you can see reads this topic." } }
            @else { (table(&rows)) }
        }
    };
    Ok((topic.name, content))
}

fn table(rows: &[Group]) -> Markup {
    html! {
        div.scroll tabindex="0" {
            table {
                caption { "Consumer groups" }
                thead {
                    tr {
                        th scope="col" { "Group" }
                        th.n scope="col" { "Lag (offsets)" }
                        th scope="col" { "Trend" }
                        th scope="col" { "State" }
                        th.n scope="col" { "Members" }
                        th.n scope="col" { "Partitions" }
                    }
                }
                tbody { @for row in rows { (row.html()) } }
            }
        }
    }
}

impl Group {
    fn html(&self) -> Markup {
        let GroupSummary { name, state, member_count, committed_partition_count } = &self.summary;
        let behind = self.behind.as_ref();
        html! {
            tr #(format!("group-{name}")) {
                th scope="row" { a href=(address(name)) { (text(name.as_ref())) } }
                td.n { (behind.map_or_else(|| "unknown".to_owned(), |behind| number(behind.records))) }
                td { (direction(behind)) }
                td { (state_of(*state)) }
                td.n { (member_count) }
                td.n { (committed_partition_count) }
            }
        }
    }
}

fn direction(behind: Option<&Behind>) -> Markup {
    html! {
        @match behind.and_then(|behind| behind.trend) {
            _ if behind.is_some_and(|behind| behind.records == 0) => span.state.good { "up to date" },
            Some(Trend::Growing) => span.state.warn { "growing" },
            Some(Trend::Shrinking) => span.state.good { "shrinking" },
            Some(Trend::Steady) => span.state.off { "steady" },
            None => span.muted { "not yet known" },
        }
    }
}

pub(super) fn state_of(state: GroupState) -> Markup {
    html! {
        @match state {
            GroupState::Stable => span.state.good { "stable" },
            GroupState::Rebalancing => span.state.warn { "rebalancing" },
            GroupState::Empty => span.state.off { "no members" },
        }
    }
}
