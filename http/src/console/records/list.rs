//! The Records tab of a topic: the newest records, or the results of a search.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use axum::{
    extract::{Path, RawQuery, State},
    http::StatusCode,
    response::Response,
};
use maud::{Markup, html};
use quorate::{PartitionIndex, TimeKind, TopicInfo, TopicName, TopicOptions, Unreadable};
use quorate_views::{NamedFields, open_transactions};

use super::{
    cursor::Cursor,
    filter::{Filter, Observed},
    form::form,
    lane::Walk,
    plan::{Begin, Plan},
    request::Request,
    row,
    scan::{Found, PAGE, Scan},
    search::Search,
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
    let topic = async {
        let topic = caller.client.topic(&named(&topic)?).await?;
        let options = caller.client.topic_options(&topic).await?;
        Ok::<_, Problem>((topic, options))
    };
    let ((topic, options), rights) = match tokio::try_join!(topic, Rights::of(&caller)) {
        Ok(found) => found,
        Err(problem) => return layout::problem_page(&caller, Section::Topics, &problem),
    };
    let (status, found) = match find(&shared, &caller, &topic, &options, &fields).await {
        Ok(found) => (StatusCode::OK, found),
        Err(problem) => {
            let status = StatusCode::from_u16(problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            (status, html! { p.problem role="alert" { (text(&problem.detail)) } })
        }
    };
    let mirror = topics::mirror_section(&caller, &topic, &options).await;
    let may_write = rights.may_append(&topic.name) && !options.is_mirror();
    let content = html! {
        (mirror)
        (form(&topic, &fields, may_write))
        (found)
        script type="module" src=(assets::FOLLOW.path) {}
        script type="module" src=(assets::EXPORT.path) {}
    };
    let mut page = topics::page(&caller, &topic.name, Tab::Records, content);
    *page.status_mut() = status;
    page
}

/// Serves the links to searches that earlier versions have issued.
pub(super) async fn redirect(caller: Caller, Path(topic): Path<String>, RawQuery(query): RawQuery) -> Response {
    let page = named(&topic).map(|topic| layout::go_to(&format!("{}?{}", address(&topic), query.unwrap_or_default())));
    layout::page_or_problem(&caller, Section::Topics, page)
}

async fn find(
    shared: &Shared,
    caller: &Caller,
    topic: &TopicInfo,
    options: &TopicOptions,
    fields: &Fields,
) -> Result<Markup, Problem> {
    let request = Request::read(topic, fields, now_ms())?;
    let is_search = request.is_search();
    let begin = begin(fields)?;
    let is_first_page = begin == Begin::Search;
    let compiled = match is_search || request.columns.is_some() {
        true => Some(request.criteria.clone().compile(&shared.searches).await?),
        false => None,
    };
    let (criteria, _turn) = compiled.unzip();
    let wanted = Filter {
        topic: topic.name.to_string(),
        key: request.key().map(str::to_owned),
        timestamps: request.timestamps(matches!(begin, Begin::Older(_))),
        criteria: criteria.filter(|_| request.has_criteria()),
        text: request.criteria.text.clone(),
        columns: request.columns.clone(),
    };
    let mut observed = Observed {
        fields: NamedFields::new(wanted.criteria.as_ref(), wanted.columns.as_ref()),
        has_non_json: fields.get("not_json") == "true",
    };
    observed.fields.resume(fields.get("found"));
    let (plan, mut open) = tokio::join!(
        Plan::new(caller, topic, &request, begin),
        open_transactions(&caller.client, topic, &topic.partitions, caller.host.extended(TRANSACTIONS_TIMEOUT))
    );
    let plan = plan?;
    open.retain(|open| {
        open.first_offset <= open.last_stable_offset && plan.lanes.iter().any(|lane| lane.partition == open.partition)
    });
    let older = if plan.walk == Walk::Forward { plan.older(topic) } else { None };
    let Plan { walk, lanes, before } = plan;
    let is_compacted = options.is_compacted();
    let own_key = request.key().filter(|_| request.is_in_partition_of_key()).map(|key| key.to_owned().into());
    let current = match &own_key {
        Some(key) if is_first_page && (options.has_key_index() || is_compacted) => {
            super::key::current(caller, topic, key).await
        }
        _ => html! {},
    };
    let scan = Scan {
        budget: &caller.read_bytes,
        client: &caller.client,
        topic,
        walk,
        wanted: Arc::new(wanted),
        observed: observed.into(),
        indexed_key: own_key.as_ref().filter(|_| options.has_key_index()),
        throttle: &shared.searches,
    };
    let found = scan.page(lanes, &Cursor { has_gaps: before.has_gaps || is_compacted, ..before }).await;
    let query = |name: &str, cursor: &Cursor| {
        let cursor = cursor.to_string();
        let progress = found.observed.fields.progress();
        let mut more = vec![(name, cursor.as_str())];
        more.extend((!progress.is_empty()).then_some(("found", progress.as_str())));
        more.extend(found.observed.has_non_json.then_some(("not_json", "true")));
        request.query(&more)
    };
    let address = |name: &str, cursor: &Cursor| format!("{}?{}", address(&topic.name), query(name, cursor));
    let follow = match walk {
        Walk::Forward if fields.raw("follow").is_some() => query("follow", &found.reached),
        _ => request.query(&[("follow", "")]),
    };
    let is_one_place = request.is_one_offset(topic);
    let is_last = found.until.places.is_empty() || is_one_place && walk == Walk::Forward;
    let next = (!is_last).then_some(&found.until);
    // A page that is not full ran out of time.
    let goes_on = is_search && found.rows.len() < PAGE && found.troubles.is_empty();
    Ok(html! {
        @if request.is_in_partition_of_key() && topic.config.partitions > 1 { (of_key(topic, &request)) }
        (current)
        @if let Search::Offset { offset, .. } = request.search {
            @if is_first_page && !is_search && !is_one_place && is_removed(offset, &found) {
                p.note { "The record at offset " (number(offset)) " was removed by compaction, was aborted, or is the \
                     end of a transaction." }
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
        section #found data-follow-query=[request.is_narrowed().then_some(follow)] data-is-behind[found.left > 0] {
            p #progress role="status" { (said(&request, walk, &found, is_first_page)) span #observed { (observations(&found)) } }
            (row::table(&topic.name, &found.rows, request.columns.as_ref(), is_compacted))
            nav.row aria-label="More records" {
                @if walk == Walk::Back {
                    @if let Some(next) = next {
                        a.button.quiet #more href=(address("older", next)) data-goes-on[goes_on] {
                            @if is_search { "Continue" } @else { "Older" }
                        }
                    }
                } @else {
                    @if let Some(older) = older { a.button.quiet href=(address("older", &older)) { "Older" } }
                    @if let Some(next) = next { a.button.quiet #more href=(address("newer", next)) data-goes-on[goes_on] { "Newer" } }
                }
                @if !is_one_place {
                    a.button.quiet #download href=(request.csv_url(topic, caller.host.has_arrival_times())) data-file=(format!("{}.csv", topic.name.topic)) { "Download CSV" }
                    span #downloaded role="status" {}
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
    match fields.raw("follow") {
        Some("") => return Ok(Begin::Ends),
        Some(_) => return Ok(read("follow")?.map_or(Begin::Ends, Begin::Followed)),
        None => {}
    }
    Ok(match (read("older")?, read("newer")?) {
        (Some(cursor), _) => Begin::Older(cursor),
        (None, Some(cursor)) => Begin::Newer(cursor),
        (None, None) => Begin::Search,
    })
}

/// Describes the results and the progress of the search.
fn said(request: &Request<'_>, walk: Walk, found: &Found, is_first_page: bool) -> Markup {
    let is_search = request.is_search();
    let Cursor { looked, found: found_until_now, has_gaps, .. } = found.until;
    let unit = if has_gaps { "offset" } else { "record" };
    html! {
        @match (&request.search, walk) {
            _ if is_search && found.left == 0 && found.troubles.is_empty() => {
                (count(looked, unit)) " scanned (complete), " strong { (number(found_until_now)) " found" } "."
            },
            _ if is_search && !found.troubles.is_empty() => {
                (count(looked, unit)) " scanned, " strong { (number(found_until_now)) " found" } " so far. "
                (count(found.troubles.len() as u64, "partition")) " could not be searched."
            },
            _ if is_search => {
                (number(looked)) " of " (count(looked + found.left, unit)) " scanned, "
                strong { (number(found_until_now)) " found" } " so far."
            },
            _ if found.rows.is_empty() && !(found.troubles.is_empty() && found.unreadable.is_empty()) => {},
            (Search::Newest, _) if found.rows.is_empty() && request.from.is_none() && request.until.is_none() => {
                @if found.left > 0 { "So far, no records." }
                @else if !is_first_page { "No more records." }
                @else if has_gaps { "No records." }
                @else { "No records yet." }
            },
            (Search::Time { ms }, Walk::Forward) => {
                @if !found.rows.is_empty() { "Records" } @else if found.left > 0 { "So far, no records" } @else { "No records" }
                @if request.by == TimeKind::Arrival { " that arrived" } @else { " with a timestamp" }
                " at or after " (when(*ms)) "."
            },
            _ if found.rows.is_empty() => "No matching record.",
            (Search::Newest, Walk::Back) if is_first_page => "The newest records.",
            (_, Walk::Back) => "Older records, newest first.",
            (_, Walk::Forward) => "Oldest records first.",
        }
    }
}

/// Names what may keep a search from finding records.
fn observations(found: &Found) -> Markup {
    html! {
        @if found.observed.has_non_json { " Some values are not JSON, so they have no parts to match or show." }
        @for name in found.observed.fields.missing() {
            " " strong { "No record " @if found.left > 0 { "so far " } "has the field " (text(name)) "." }
        }
    }
}

/// Explains which partition is searched for a key, and offers to search all of them.
fn of_key(topic: &TopicInfo, request: &Request<'_>) -> Markup {
    let in_all = format!("{}?{}", address(&topic.name), request.query(&[("all", "")]));
    html! {
        p.note {
            "Quorate's producers and the Java client send this key to partition " (request.partition.unwrap_or_default())
            ", so only that one is searched. " a href=(in_all) { "Search all " (number(topic.config.partitions.into())) }
            " if partitions were added to the topic, or if a producer uses another partitioner, as librdkafka and \
             Sarama do by default."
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
