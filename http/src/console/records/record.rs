//! The detail page of a record.

use axum::{
    body::to_bytes,
    extract::Path,
    http::{HeaderMap, StatusCode},
    response::Response,
};
use maud::{Markup, html};
use quorate::{
    Header, Isolation, OffsetQuery, PartitionId, PartitionIndex, Record, TopicInfo, TopicName, limits::RECORD_BYTES_MAX,
};

use super::{
    paths,
    preview::Preview,
    value::{self, FORMS, Form, WHOLE_BYTES_MAX},
};
use crate::{
    budget::{ReadersClaim, exhausted},
    caller::Caller,
    console::{
        display::{number, size, when},
        fields::Fields,
        layout::{self, Section},
        topics::{self, Tab, named},
    },
    problem::Problem,
    proxy,
    records::{FetchError, Lookup, held_back, last_before, lookup, removed, unreadable},
};

/// The maximum number of headers that are shown.
const HEADERS_SHOWN_MAX: usize = 200;

/// A record and its position.
#[derive(Debug)]
struct Found {
    topic: TopicName,
    partition: PartitionIndex,
    offset: u64,
    record: Record,
    is_tombstone: bool,
    arrival_ms: Option<i64>,
}

pub(super) async fn show(
    caller: Caller,
    Path((topic, partition, offset)): Path<(String, PartitionIndex, u64)>,
    headers: HeaderMap,
    fields: Fields,
) -> Response {
    let page = async {
        let topic = caller.client.topic(&named(&topic)?).await?;
        let (record, claim) = match find(&caller, &topic, partition, offset).await? {
            Lookup::Record(record, claim) => (record, *claim),
            // The links to adjacent records lead across a gap.
            Lookup::Removed { next_offset } => {
                let nearest = match fields.get("seek") {
                    "next" => next_offset,
                    "previous" => previous(&caller, &topic, partition, offset).await?,
                    _ => return Err(removed(partition, offset, next_offset)),
                };
                return Ok(layout::go_to(&paths::record(&topic.name, partition, nearest)));
            }
            Lookup::End => {
                if let Some(problem) = held_back(&caller.client, &topic, partition, offset).await {
                    return Err(problem);
                }
                return Err(unknown_record(format!(
                    "record {partition}@{offset} does not exist yet: it is at the end of partition {partition} of \
                     topic {}",
                    topic.name
                )));
            }
        };
        let is_tombstone =
            record.value.is_none() && record.key.is_some() && caller.client.topic_options(&topic).await?.is_compacted();
        // A leader with an older build does not report it.
        let arrivals = caller.client.arrival_times(PartitionId { topic: topic.id, index: partition }, &[offset]).await;
        let arrival_ms = arrivals.ok().and_then(|times| *times.first()?);
        let found = Found { topic: topic.name, partition, offset, record, is_tombstone, arrival_ms };
        let page = topics::page(&caller, &found.topic, Tab::Records, content(&found, &caller, &headers, &fields));
        drop(found);
        within_budget(page, claim).await
    };
    let page = page.await;
    layout::page_or_problem(&caller, Section::Topics, page)
}

/// Moves the reservation of a record to its page, which can be many times as large.
async fn within_budget(page: Response, mut claim: ReadersClaim) -> Result<Response, Problem> {
    let (head, body) = page.into_parts();
    let body = to_bytes(body, usize::MAX).await.map_err(|error| Problem::internal(error.to_string()))?;
    if !claim.try_grow(body.len()) {
        return Err(exhausted());
    }
    claim.shrink(body.len());
    Ok(Response::from_parts(head, claim.hold(body).into()))
}

async fn find(caller: &Caller, topic: &TopicInfo, partition: PartitionIndex, offset: u64) -> Result<Lookup, Problem> {
    lookup(&caller.read_bytes, &caller.client, topic, partition, offset, Isolation::Committed).await.map_err(|error| {
        match error {
            FetchError::Unreadable(found) => {
                let next = found.offsets.end;
                unreadable(
                    &found,
                    &format!("continue at offset {next}"),
                    paths::record(&topic.name, partition, next),
                    None,
                )
            }
            FetchError::Client(error) => error.into(),
            FetchError::Problem(problem) => problem,
        }
    })
}

/// Returns the offset of the last record before `offset`.
async fn previous(caller: &Caller, topic: &TopicInfo, partition: PartitionIndex, offset: u64) -> Result<u64, Problem> {
    let start = caller.client.offset(&topic.name, partition, OffsetQuery::First).await?;
    let found = last_before(&caller.read_bytes, &caller.client, topic, partition, start..offset).await?;
    found.ok_or_else(|| {
        unknown_record(format!(
            "partition {partition} has no earlier record: compaction has removed them, or they were aborted"
        ))
    })
}

fn unknown_record(detail: String) -> Problem {
    Problem::new(StatusCode::NOT_FOUND, "unknown-record", detail)
}

fn content(found: &Found, caller: &Caller, headers: &HeaderMap, fields: &Fields) -> Markup {
    let Found { topic, partition, offset, record, .. } = found;
    let adjacent = |offset, seek: &str| format!("{}?seek={seek}", paths::record(topic, *partition, offset));
    html! {
        section {
            div.title {
                h2 { "Record " (partition) "@" (offset) }
                nav.row aria-label="Adjacent records" {
                    @if let Some(before) = offset.checked_sub(1) { a href=(adjacent(before, "previous")) rel="prev" { "Previous" } }
                    a href=(adjacent(offset + 1, "next")) rel="next" { "Next" }
                    a href=(paths::search(topic, &format!("{partition}@{offset}"))) { "Show in list" }
                }
            }
            dl.facts {
                dt { "Partition" } dd { (partition) }
                dt { "Offset" } dd { (number(*offset)) }
                dt { "Timestamp" } dd { (when(record.timestamp_ms)) }
                @if let Some(ms) = found.arrival_ms { dt { "Arrival time" } dd { (when(ms)) } }
                dt { "Key" }
                dd.mono { (part(record.key.as_deref())) }
                @for Header { key, value } in record.headers.iter().take(HEADERS_SHOWN_MAX) {
                    dt { "Header " (part(Some(key.as_bytes()))) }
                    dd.mono { (part(value.as_deref())) }
                }
            }
            @if record.headers.len() > HEADERS_SHOWN_MAX {
                p.note { "Only the first " (HEADERS_SHOWN_MAX) " of " (number(record.headers.len() as u64)) " headers are shown." }
            }
        }
        (value_of(found, record, fields))
        (by_curl(topic, *partition, *offset, caller, headers))
    }
}

/// A key, or a part of a header.
fn part(bytes: Option<&[u8]>) -> Markup {
    match bytes {
        Some([]) => html! { span.muted { "empty" } },
        Some(bytes) => Preview::of(bytes, 0..0).html(),
        None => html! { span.muted { "null" } },
    }
}

fn value_of(found: &Found, record: &Record, fields: &Fields) -> Markup {
    let topic = &found.topic;
    let partition = found.partition;
    let offset = found.offset;
    let Some(value) = record.value.as_deref() else {
        let meaning = if found.is_tombstone { "is a tombstone, which deletes its key" } else { "has no value" };
        return html! { section { h2 { "Value" } p.note { "null: this record " (meaning) "." } } };
    };
    let asked = FORMS.iter().find(|(_, name, _)| *name == fields.get("as")).map(|(form, ..)| *form);
    let is_whole = fields.raw("all").is_some();
    let natural = Form::of(value);
    let wanted = asked.unwrap_or(natural);
    let (form, shown) = match value::show(value, wanted, is_whole) {
        Some(shown) => (wanted, Some(shown)),
        None => (natural, value::show(value, natural, is_whole)),
    };
    let Some((shown, is_all)) = shown else { return html! {} };
    let here = paths::record(topic, partition, offset);
    html! {
        section {
            div.title {
                h2 { "Value" }
                span.muted { (size(value.len() as u64)) }
                div.row {
                    // The clipboard holds text: other bytes would be changed.
                    @if value.len() <= RECORD_BYTES_MAX && str::from_utf8(value).is_ok() {
                        button.quiet type="button" hidden data-copy=(paths::value(topic, partition, offset)) { "Copy" }
                    }
                    a.button.quiet href=(paths::value(topic, partition, offset)) download { "Download" }
                }
            }
            nav.tabs aria-label="Value format" {
                @for (of, name, words) in FORMS {
                    @if of != Form::Json || natural == Form::Json {
                        a href=(format!("{here}?as={name}")) aria-current=[(of == form).then_some("true")] { (words) }
                    }
                }
            }
            @if value.is_empty() { p.note { "The value is empty (0 bytes)." } }
            @else { pre.value.hex[form == Form::Hex] tabindex="0" { (shown) } }
            @if !is_all {
                p.note {
                    "The value is truncated. "
                    @if value.len() <= WHOLE_BYTES_MAX && !is_whole {
                        @let name = FORMS.iter().find(|(of, ..)| *of == form).map_or("text", |(_, name, _)| name);
                        a href=(format!("{here}?as={name}&all")) { "Show all " (size(value.len() as u64)) }
                    } @else {
                        "It is too large to show in full. Download it instead."
                    }
                }
            }
        }
    }
}

/// The command that gets the value.
fn by_curl(topic: &TopicName, partition: PartitionIndex, offset: u64, caller: &Caller, headers: &HeaderMap) -> Markup {
    let base = proxy::base_url(headers, &caller.visitor);
    let user = caller.login.as_ref().map_or_else(String::new, |login| format!("--user '{login}' "));
    html! {
        details.more {
            summary { "curl command" }
            div.row {
                pre #curl { "curl " (user) "'" (base) (paths::value(topic, partition, offset)) "'" }
                button.quiet type="button" hidden data-copy="#curl" { "Copy" }
            }
        }
    }
}
