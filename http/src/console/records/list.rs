//! The Records tab of a topic: the newest records, or the results of a search.

use std::{collections::BTreeMap, time::Duration};

use axum::{
    extract::{Path, State},
    http::StatusCode,
    response::Response,
};
use maud::{Markup, html};
use quorate::{PartitionIndex, TimeKind, TopicInfo, TopicName, Unreadable};
use quorate_views::open_transactions;

use super::{
    cursor::Cursor,
    lane::Walk,
    paths,
    plan::{Begin, Plan},
    row,
    scan::{Found, PAGE, Scan},
    search::{self, Search},
};
use crate::{
    Shared,
    caller::Caller,
    console::{
        assets,
        display::{count, now_ms, number, when},
        fields::Fields,
        layout::{self, Section},
        permissions::Rights,
        text::text,
        topics::{self, Tab, address, named},
    },
    problem::Problem,
};

/// The timeout for finding the open transactions.
const TRANSACTIONS_TIMEOUT: Duration = Duration::from_secs(2);
/// The maximum number of unavailable partitions, or ranges of unreadable records, that are listed.
const NAMED_MAX: usize = 10;

pub(super) async fn show(
    State(shared): State<Shared>,
    caller: Caller,
    Path(topic): Path<String>,
    fields: Fields,
) -> Response {
    let topic = async { Ok::<_, Problem>(caller.client.topic(&named(&topic)?).await?) };
    let (topic, rights) = match tokio::try_join!(topic, Rights::of(&caller)) {
        Ok(found) => found,
        Err(problem) => return layout::problem_page(&caller, Section::Topics, &problem),
    };
    let (status, found) = match find(&shared, &caller, &topic, &fields).await {
        Ok(found) => (StatusCode::OK, found),
        Err(problem) => {
            let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            (status, html! { p.problem role="alert" { (text(&problem.detail)) } })
        }
    };
    let may_write = rights.may_append(&topic.name);
    let content = html! {
        (form(&topic, &fields, may_write))
        (found)
        script type="module" src=(assets::FOLLOW.path) {}
    };
    let mut page = topics::page(&caller, &topic.name, Tab::Records, content);
    *page.status_mut() = status;
    page
}

async fn find(shared: &Shared, caller: &Caller, topic: &TopicInfo, fields: &Fields) -> Result<Markup, Problem> {
    let line = fields.get("q");
    let search = search::parse(line, now_ms()).map_err(Problem::malformed)?;
    let by = search::time_kind(fields).map_err(Problem::malformed)?;
    let in_all = fields.raw("all").is_some();
    let is_search = matches!(search, Search::Key(_) | Search::Text(_));
    let _turn = if is_search { Some(shared.searches.turn().await?) } else { None };
    let begin = begin(fields)?;
    let is_first_page = begin == Begin::Search;
    let (plan, mut open) = tokio::join!(
        Plan::new(&caller.client, topic, &search, in_all, by, begin),
        open_transactions(&caller.client, topic, &topic.partitions, caller.host.extended(TRANSACTIONS_TIMEOUT))
    );
    let plan = plan?;
    open.retain(|open| {
        open.first_offset <= open.last_stable_offset && plan.lanes.iter().any(|lane| lane.partition == open.partition)
    });
    let older = if plan.walk == Walk::Forward { plan.older(topic) } else { None };
    let Plan { walk, wanted, lanes, before } = plan;
    let budget = &caller.read_bytes;
    let options = caller.client.topic_options(topic).await?;
    let (is_compacted, client, throttle) = (options.is_compacted(), &caller.client, &shared.searches);
    let indexed_key = match &search {
        Search::Key(key) if options.has_key_index() && !in_all => Some(key.clone().into()),
        _ => None,
    };
    let current = match &search {
        Search::Key(key) if is_first_page && !in_all && (indexed_key.is_some() || is_compacted) => {
            super::key::current(caller, topic, &key.clone().into()).await
        }
        _ => html! {},
    };
    let scan = Scan { budget, client, topic, walk, wanted: &wanted, indexed_key: indexed_key.as_ref(), throttle };
    let found = scan.page(lanes, &Cursor { has_gaps: before.has_gaps || is_compacted, ..before }).await;
    let address = |name: &str, cursor: &Cursor| {
        let (all, by) = (if in_all { "&all" } else { "" }, if by == TimeKind::Arrival { "&by=arrival" } else { "" });
        paths::search(&topic.name, line, &format!("{all}{by}&{name}={cursor}"))
    };
    let is_one_place = matches!(search, Search::Offset { partition: None, .. }) && topic.config.partitions > 1;
    let is_last = found.until.places.is_empty() || is_one_place && walk == Walk::Forward;
    let next = (!is_last).then_some(&found.until);
    // A page that is not full ran out of time.
    let goes_on = is_search && found.rows.len() < PAGE && found.troubles.is_empty();
    Ok(html! {
        @if let Search::Key(key) = &search { (of_key(topic, line, key, in_all)) }
        (current)
        @if let Search::Offset { offset, .. } = search {
            @if is_first_page && !is_one_place && is_removed(offset, &found) {
                p.note { "The record at offset " (number(offset)) " was removed by compaction, was aborted, or is the end of a transaction." }
            }
        }
        @if let Some(first) = open.first() {
            p.note {
                "An open transaction holds back partition " (first.partition) " from offset " (number(first.last_stable_offset))
                @if open.len() > 1 { " and " (count(open.len() as u64 - 1, "other partition")) }
                ". Later records are not shown until it has ended."
            }
        }
        (troubles(&found.troubles))
        (unreadable(&topic.name, &found.unreadable))
        section #found {
            p #progress role="status" { (said(&search, by, walk, &found, is_first_page)) }
            (row::table(&topic.name, &found.rows, "Records", is_compacted))
            nav.row aria-label="More records" {
                @if walk == Walk::Back {
                    @if let Some(next) = next {
                        a.button.quiet #more href=(address("older", next)) data-goes-on[goes_on] {
                            @if is_search { "Continue" } @else { "Older" }
                        }
                    }
                } @else {
                    @if let Some(older) = older { a.button.quiet href=(address("older", &older)) { "Older" } }
                    @if let Some(next) = next { a.button.quiet #more href=(address("newer", next)) { "Newer" } }
                }
            }
        }
    })
}

/// Returns true if a forward scan from `offset` has found no record there.
fn is_removed(offset: u64, found: &Found) -> bool {
    let is_unreadable = found.unreadable.iter().any(|found| found.offsets.contains(&offset));
    found.until.has_gaps
        && found.troubles.is_empty()
        && !is_unreadable
        && found.rows.first().is_none_or(|first| first.offset > offset)
}

fn begin(fields: &Fields) -> Result<Begin, Problem> {
    let read = |name: &str| {
        let cursor = fields.raw(name).map(str::parse::<Cursor>).transpose();
        cursor.map_err(|()| {
            Problem::malformed(format!("the {name} parameter in this page's URL is invalid: start a new search"))
        })
    };
    Ok(match (read("older")?, read("newer")?) {
        (Some(cursor), _) => Begin::Older(cursor),
        (None, Some(cursor)) => Begin::Newer(cursor),
        (None, None) => Begin::Search,
    })
}

/// Describes the results and the progress of the search.
fn said(search: &Search, by: TimeKind, walk: Walk, found: &Found, is_first_page: bool) -> Markup {
    let Cursor { looked, found: found_until_now, has_gaps, .. } = found.until;
    let unit = if has_gaps { "offset" } else { "record" };
    html! {
        @match (search, walk) {
            (Search::Key(_) | Search::Text(_), Walk::Back) if found.left == 0 && found.troubles.is_empty() => {
                (count(looked, unit)) " scanned (complete), " strong { (number(found_until_now)) " found" } "."
            },
            (Search::Key(_) | Search::Text(_), Walk::Back) if !found.troubles.is_empty() => {
                (count(looked, unit)) " scanned, " strong { (number(found_until_now)) " found" } " so far. "
                (count(found.troubles.len() as u64, "partition")) " could not be searched."
            },
            (Search::Key(_) | Search::Text(_), Walk::Back) => {
                (number(looked)) " of " (count(looked + found.left, unit)) " scanned, "
                strong { (number(found_until_now)) " found" } " so far."
            },
            _ if found.rows.is_empty() && !(found.troubles.is_empty() && found.unreadable.is_empty()) => {},
            (Search::Newest, _) if found.rows.is_empty() => {
                @if found.left > 0 { "So far, no records." }
                @else if !is_first_page { "No more records." }
                @else if has_gaps { "No records." }
                @else { "No records yet." }
            },
            (Search::Time { ms }, Walk::Forward) => {
                @if !found.rows.is_empty() { "Records" } @else if found.left > 0 { "So far, no records" } @else { "No records" }
                @if by == TimeKind::Arrival { " that arrived" } @else { " with a timestamp" }
                " at or after " (when(*ms)) "."
            },
            _ if found.rows.is_empty() => "No matching record.",
            (Search::Newest, Walk::Back) if is_first_page => "The newest records.",
            (_, Walk::Back) => "Older records, newest first.",
            (_, Walk::Forward) => "Oldest records first.",
        }
    }
}

/// Explains which partition is searched for a key, and offers to search all of them.
fn of_key(topic: &TopicInfo, line: &str, key: &str, in_all: bool) -> Markup {
    let partition = quorate::partition_of_key(key.as_bytes(), topic.config.partitions);
    html! {
        @if topic.config.partitions > 1 && !in_all {
            p.note {
                "Quorate's producers and the Java client send this key to partition " (partition) ", so only that one is searched. "
                a href=(paths::search(&topic.name, line, "&all")) { "Search all " (number(topic.config.partitions.into())) }
                " if partitions were added to the topic, or if a producer uses another partitioner, as librdkafka and Sarama do by default."
            }
        }
    }
}

/// Lists the unreadable partitions, grouped by reason.
fn troubles(troubles: &[(PartitionIndex, String)]) -> Markup {
    let mut by_reason: BTreeMap<&str, Vec<PartitionIndex>> = BTreeMap::new();
    for (partition, why) in troubles {
        by_reason.entry(why).or_default().push(*partition);
    }
    html! {
        @for (why, partitions) in by_reason {
            p.problem role="alert" {
                "Results exclude " (if partitions.len() == 1 { "partition" } else { "partitions" }) " "
                @for (at, partition) in partitions.iter().take(NAMED_MAX).enumerate() { @if at > 0 { ", " } (partition) }
                @if partitions.len() > NAMED_MAX { " and " (partitions.len() - NAMED_MAX) " more" }
                ": " (text(why))
            }
        }
    }
}

/// Lists the records that the scan skipped because they cannot be decoded.
fn unreadable(topic: &TopicName, found: &[Unreadable]) -> Markup {
    let mut sorted: Vec<&Unreadable> = found.iter().collect();
    sorted.sort_by_key(|found| (found.partition.index, found.offsets.start));
    // Each block that overlaps a range reports it from its own start on.
    sorted.dedup_by_key(|found| (found.partition.index, found.offsets.end));
    html! {
        @for found in sorted.iter().take(NAMED_MAX) {
            p.problem role="alert" { "Skipped unreadable " (text(&found.to_string())) "." }
        }
        @if sorted.len() > NAMED_MAX {
            p.problem role="alert" {
                "Skipped " (count((sorted.len() - NAMED_MAX) as u64, "more range")) " of unreadable records. "
                code { (format!("quorate consume {topic} --skip-unreadable")) } " lists them all."
            }
        }
    }
}

fn form(topic: &TopicInfo, fields: &Fields, may_write: bool) -> Markup {
    html! {
        form.row method="get" action=(address(&topic.name)) role="search" {
            input type="search" name="q" value=(fields.get("q")) aria-label="Find records" aria-describedby="search-help"
                placeholder="42, 3@42, @-10m, key:order-17 or text" autocomplete="off" spellcheck="false";
            (search::time_kind_select(fields))
            button.quiet { "Find" }
            @if topic.partitions.len() <= crate::records::PARTITIONS_MAX {
                button.quiet #follow type="button" hidden data-follow=(format!("{}/records", paths::api(&topic.name))) { "Follow" }
            }
            @if may_write { a.button href=(format!("{}/write", address(&topic.name))) { "Write a record" } }
        }
        details.more #search-help {
            summary { "Search syntax" }
            dl.facts {
                dt { code { "42" } } dd { "the record at this offset, and the following records" }
                dt { code { "3@42" } } dd { "the same in partition 3" }
                dt { code { "@-10m" } } dd { "records from the last ten minutes, oldest first" }
                dt { code { "2026-01-31 12:00" } } dd { "records at or after this time, in UTC unless an offset such as +01:00 follows" }
                dt { "Record timestamp" } dd { "times refer to the timestamp that the producer set, which the table shows (default)" }
                dt { "Arrival time" } dd { "times refer to when the leader received the record, which is the default of the CLI and the HTTP API" }
                dt { code { "key:order-17" } } dd { "the history of this key, newest first, and its current value if the topic is indexed or compacted" }
                dt { code { "paid" } } dd { "records that contain this text in their value, key or headers, newest first" }
                dt { code { "\"42\"" } } dd { "quoted input is always searched as text" }
            }
        }
    }
}
