//! The Overview page: cluster health, with the start time, automatic response and remedy of each problem.

use std::collections::HashSet;

use axum::{Router, extract::State, response::Response, routing::get};
use maud::{Markup, html};
use quorate::{ClusterInfo, Condition, TopicId, TopicInfo};
use quorate_views::Health;

use super::{
    archive,
    chart::{Series, Unit, chart},
    display::{number, size, when},
    groups,
    layout::{self, Section},
    nodes,
    rates::Rate,
    snapshot::{Snapshot, see},
    text::text,
    topics::failing_mirrors,
};
use crate::{Shared, caller::Caller, problem::Problem};

/// The number of lagging consumer groups shown.
const GROUPS: usize = 5;

pub(super) fn routes() -> Router<Shared> {
    Router::new().route("/console", get(show))
}

async fn show(State(shared): State<Shared>, caller: Caller) -> Response {
    let page =
        content(&shared, &caller).await.map(|content| layout::page(&caller, Section::Overview, "Overview", content));
    layout::page_or_problem(&caller, Section::Overview, page)
}

async fn content(shared: &Shared, caller: &Caller) -> Result<Markup, Problem> {
    let Snapshot { rights, info, topics, conditions, machines } = see(shared, caller).await?;
    let nodes = nodes::table(&info, &topics, &machines, false);
    let topics: Vec<&TopicInfo> = topics.iter().filter(|topic| !topic.name.is_system()).collect();
    let (since, rates) = shared.watch.history(|history| {
        let rates = match rights.may_monitor() {
            true => history.rates.of_all(),
            false => history.rates.of_some(&topics.iter().map(|topic| topic.id).collect::<HashSet<TopicId>>()),
        };
        (history.since(&info, &conditions), rates)
    });
    let (behind, mirrors) = tokio::join!(groups::furthest(shared, caller, GROUPS), failing_mirrors(caller));
    let archive = if rights.may_monitor() {
        archive::section(caller).await
    } else {
        html! {}
    };
    Ok(html! {
        // A separate live region, so that focus on a link below does not pause health updates.
        div #health data-live { (verdict(&info, conditions, &since)) }
        @if !rights.may_monitor() {
            p.note { "This page covers only the topics that you can see. The conditions that nodes report, such as a \
                 full disk, require the permission " code { "monitor" } "." }
        }
        div #overview data-live {
            (mirrors)
            div.columns { (charts(&rates)) }
            (figures(&info, &topics))
            (behind)
            (archive)
            section {
                h2 { a href="/console/nodes" { "Nodes" } }
                (nodes)
            }
        }
        @if caller.login.is_none() && rights.is_admin() {
            p.note { "This cluster does not require authentication: anyone who can reach it has full access. " code { "quorate security status" } " explains how to secure it." }
        }
    })
}

fn verdict(info: &ClusterInfo, conditions: Vec<Condition>, since: &[Option<i64>]) -> Markup {
    let health = Health::new(info, conditions);
    let stands_still = info.leaderless_partition_count > 0 || info.metadata_leader.is_none();
    let class = match (health.healthy, stands_still) {
        (true, _) => "verdict good",
        (false, false) => "verdict warn",
        (false, true) => "verdict bad",
    };
    html! {
        section class=(class) aria-label="Health" {
            p role="status" { (text(&health.summary)) }
            @if !health.healthy {
                ul {
                    @for (at, trouble) in health.troubles.iter().enumerate() {
                        li {
                            // A condition reported by a node is a whole paragraph that includes its remedy.
                            @if trouble.remedy.is_some() { h3 { (text(&trouble.what)) } } @else { p { (text(&trouble.what)) } }
                            @if let Some(Some(ms)) = since.get(at) { p.muted { "First seen " (when(*ms)) } }
                            @if let Some(meanwhile) = &trouble.meanwhile { p { "Automatic response: " (text(meanwhile)) "." } }
                            @if let Some(remedy) = &trouble.remedy {
                                p { "Recommended action: " (text(remedy)) "." @if let Some(command) = &trouble.command { " " code { (text(command)) } } }
                            }
                            @if let Some(last) = &trouble.last_resort {
                                details.more {
                                    summary { "Only if " (text(&last.when)) }
                                    p { "This cannot be undone: " (text(&last.cost)) ". " code { (text(&last.command)) } }
                                }
                            }
                        }
                    }
                }
            }
            @if info.leaderless_partition_count > 0 || info.nodes.iter().any(|node| node.failed_replica_count > 0) {
                p { a href="/console/damage" { "Show affected partitions" } }
            }
            @for (condition, note) in health.conditions.iter().filter(|condition| !condition.unhealthy).zip(health.notes()) {
                p class=(if condition.kind == "overloaded" { "note" } else { "muted" }) { (text(&note)) }
            }
        }
    }
}

fn charts(rates: &[Option<Rate>]) -> Markup {
    let values = |of: fn(Rate) -> f64| rates.iter().map(|rate| rate.map(of)).collect::<Vec<_>>();
    let records = values(|rate| rate.records);
    let bytes = values(|rate| rate.bytes);
    let from = "15 min ago";
    html! {
        (chart("Records written per second", from, &[Series { name: "records/s", values: &records }], Unit::Count))
        (chart("Bytes written per second", from, &[Series { name: "bytes/s", values: &bytes }], Unit::Bytes))
    }
}

fn figures(info: &ClusterInfo, topics: &[&TopicInfo]) -> Markup {
    let partitions: usize = topics.iter().map(|topic| topic.partitions.len()).sum();
    // The health summary includes internal partitions.
    let partitions_name = match u64::from(info.partition_count).saturating_sub(partitions as u64) {
        0 => "partitions".to_owned(),
        own => format!("partitions, plus {} internal", number(own)),
    };
    let held = topics.iter().copied().map(super::topics::held);
    let (records, bytes) =
        held.fold((0, 0), |(all_records, all_bytes), (records, bytes)| (all_records + records, all_bytes + bytes));
    html! {
        dl.figures {
            @for (name, figure) in [
                ("topics", number(topics.len() as u64)),
                (partitions_name.as_str(), number(partitions as u64)),
                ("records before compaction", number(records)),
                ("before replication", size(bytes)),
            ] { div { dt { (name) } dd { (figure) } } }
        }
    }
}
