//! The `GET` handler for records: a page, an NDJSON stream, server-sent events or a WebSocket.

use std::time::Duration;

use axum::{
    body::{Body, Bytes},
    extract::{Request, State},
    http::{HeaderMap, HeaderValue, Uri, header},
    response::{IntoResponse, Response},
};
use quorate::{Isolation, PartitionIndex, TopicInfo, partition_of_key};
use tokio::time::{Instant, timeout_at};

use super::{
    encode::Lines,
    keys,
    page::{self, Page},
    position::{self, Position},
    read, search, socket,
    stream::{Form, answer, whole},
    subscriber::{Step, Subscriber},
    tags::Tags,
};
use crate::{
    Shared,
    caller::Caller,
    overload::wants_events,
    problem::{Problem, insert_next},
    query::{self, InPath, Query},
};

/// The default number of records per response.
const RECORDS_DEFAULT: usize = 100;
/// The maximum time that a request may wait for records.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// Larger responses are sent in parts instead of being concatenated.
const JOINED_BYTES_MAX: usize = 64 << 10;

/// The options of a read request.
#[derive(Debug)]
pub(super) struct ReadOptions {
    pub(super) partition: Option<PartitionIndex>,
    pub(super) from: Position,
    pub(super) limit: Option<usize>,
    wait: Duration,
    follow: bool,
    pub(super) isolation: Isolation,
}

impl ReadOptions {
    pub(super) fn read(query: &Query, headers: &HeaderMap, is_of_key: bool) -> Result<Self, Problem> {
        // A reconnecting browser sends its position in this header. Its URL still has the original position.
        let last_event = headers.get("last-event-id").and_then(|id| id.to_str().ok()).filter(|id| !id.is_empty());
        let from = match last_event {
            Some(id) => id
                .parse()
                .map(Position::After)
                .map_err(|()| Problem::malformed("Last-Event-ID is not a valid cursor: omit it to start over"))?,
            None => query.text("from")?.map_or(Ok(Position::First), str::parse).map_err(Problem::malformed)?,
        };
        let is_for_until = query.bytes("until").is_some() && !matches!(from, Position::AtTime(..));
        let from = match from.by(query.text("by")?.filter(|_| !is_for_until))? {
            Position::First if is_of_key => Position::Offset(0),
            Position::Newest(_) if is_of_key => {
                return Err(Problem::malformed(
                    "the records of a key cannot be counted from the end: use an offset or a time, or omit /records \
                     for the latest value",
                ));
            }
            from => from,
        };
        let limit = query.parsed("limit", format_args!("a number between 1 and {}", page::RECORDS_MAX))?;
        if limit.is_some_and(|limit| !(1..=page::RECORDS_MAX).contains(&limit)) {
            return Err(Problem::malformed(format!("limit must be between 1 and {}", page::RECORDS_MAX)));
        }
        let partition = query.parsed("partition", "a partition number, starting at 0")?;
        Ok(Self {
            partition,
            from,
            limit,
            wait: query.wait(WAIT_MAX)?,
            follow: query.flag("follow")?,
            isolation: query.isolation()?,
        })
    }
}

/// Read records
///
/// Returns one JSON object per line. The `Quorate-Next` header contains the cursor to pass as `?from=` next, and `Link`
/// contains the URL of the next page. With `?follow`, the response streams new records indefinitely. Records are sent
/// as server-sent events with `Accept: text/event-stream`, and as messages over a WebSocket. Offsets that compaction
/// has removed are skipped. Records of transactions are returned once they are committed.
///
/// With `grep`, `where`, `until`, `fields`, `format` or `json_values`, the request is a search. It scans for about a
/// second, so a page may be empty. Follow `Link` until `Quorate-Complete` is `true`. `Quorate-Not-Json` counts the
/// values that `where` or `fields` could not parse. `Quorate-Missing-Fields` lists the named fields that no record has
/// had so far.
#[utoipa::path(
    get,
    path = "/v1/topics/{topic}/records",
    tag = "records",
    params(
        ("topic" = String, Path, description = "The topic name, such as `orders`, or `shop:orders` for a topic in a \
             stream"),
        ("partition" = Option<u32>, Query, description = "The partition. Default: all"),
        ("from" = Option<String>, Query, description = "`first` (default), `last`, an offset, `-20` for the last 20 \
             records, a time such as `@-1h`, `2026-01-31` or `2026-01-31T12:00` (UTC unless it has an offset), or the \
             `Quorate-Next` cursor of an earlier response"),
        ("by" = Option<String>, Query, description = "The time to which `from` refers: `arrival` (default), when the \
             leader received a record, or `timestamp`, the record's own"),
        ("limit" = Option<u32>, Query, description = "The maximum number of records, between 1 and 10000. Default: \
             100, 10000 in a search, or unlimited with `follow`"),
        ("wait" = Option<String>, Query, description = "The maximum time to wait for the first record, such as `30s`"),
        ("follow" = Option<bool>, Query, description = "Stream new records as they arrive"),
        ("uncommitted" = Option<bool>, Query, description = "Also return the records of open and aborted transactions"),
        search::Parameters,
        ("Last-Event-ID" = Option<String>, Header, description = "The ID of the last event received. Takes precedence over `from`"),
    ),
    responses(
        (status = 101, description = "A WebSocket with one text message per record"),
        (status = 200, description = "The records", content_type = "application/x-ndjson"),
        (status = 400, description = "The request is invalid", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "The topic or partition does not exist", body = Problem, content_type = "application/problem+json"),
        (status = 410, description = "The requested records were deleted; the error gives the first available offset", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "The next records cannot be decoded; the error gives their offsets, the cause and \
             a link past them", body = Problem, content_type = "application/problem+json"),
        (status = "default", description = "Any other error", body = Problem, content_type = "application/problem+json"),
    )
)]
pub(super) async fn get(
    State(shared): State<Shared>,
    caller: Caller,
    InPath(topic): InPath<String>,
    request: Request,
) -> Result<Response, Problem> {
    let info = caller.client.topic(&query::topic(&topic)?).await?;
    respond(shared, caller, info, None, request).await
}

/// Responds with the records of a topic, or of one key.
pub(super) async fn respond(
    shared: Shared,
    caller: Caller,
    info: TopicInfo,
    key: Option<Bytes>,
    request: Request,
) -> Result<Response, Problem> {
    let (parts, _) = request.into_parts();
    let known = ["partition", "from", "by", "limit", "wait", "follow", "uncommitted"];
    let query =
        Query::read(&parts.uri, &[if key.is_some() { &known[1..6] } else { &known }, &search::PARAMETERS].concat())?;
    let options = ReadOptions::read(&query, &parts.headers, key.is_some())?;
    let mut upgrades = parts.headers.get_all(header::UPGRADE).iter().filter_map(|value| value.to_str().ok());
    let is_socket = upgrades.any(|value| value.to_ascii_lowercase().contains("websocket"));
    let is_events = wants_events(&parts.headers);
    if let Some(name) = search::PARAMETERS.iter().find(|name| query.bytes(name).is_some()) {
        if is_socket || is_events || options.follow || !options.wait.is_zero() {
            return Err(Problem::malformed(format!(
                "{name} applies only to existing records: instead of following or waiting, repeat the request with its \
                 Quorate-Next as ?from="
            )));
        }
        return search::respond(&shared, &caller, &info, key.as_ref(), &parts.uri, &query).await;
    }
    let only = key.as_ref().map(|key| partition_of_key(key, info.config.partitions)).or(options.partition);
    let partitions = position::partitions(&info, only)?;
    let isolation = options.isolation;
    let cursor =
        position::resolve(&caller.read_bytes, &caller.client, &info, &partitions, options.from, isolation).await?;
    let has_end = !is_socket && !is_events && !options.follow;
    if !has_end {
        read::check(&caller, &info, &cursor).await?;
    }
    let within = caller.host.extended(super::outage::PARTITION_TIMEOUT);
    let subscribe = |shared, caller, info, cursor| {
        Subscriber::new(shared, caller, info, only, cursor, isolation).of_key(key.clone())
    };
    if is_socket {
        return Ok(socket::upgrade(&parts, subscribe(shared, caller, info, cursor), options.limit));
    }
    if !has_end {
        let form = if is_events { Form::Events } else { Form::Lines };
        return Ok(answer(subscribe(shared, caller, info, cursor), form, options.limit));
    }
    let limit = options.limit.unwrap_or(RECORDS_DEFAULT);
    let deadline = Instant::now() + options.wait;
    let gap_problem = |gap: read::Gap| gap.problem(cursor.clone(), |next| next_url(&parts.uri, next));
    let tags = match &key {
        Some(key) if cursor.history != 0 => Tags::of_key(&caller.client, &info, key).await?,
        _ => Tags::default(),
    };
    let version = match &key {
        Some(key) => Some(keys::version(&caller.client, &info, key).await?).filter(|version| version.is_indexed),
        None => None,
    };
    let mut page =
        page::gather(&caller, &info, cursor.clone(), limit, isolation, key.as_ref()).await?.map_err(gap_problem)?;
    let client = caller.client.clone();
    if page.parts.is_empty() && !options.wait.is_zero() {
        let mut subscriber = subscribe(shared, caller, info.clone(), page.next.clone());
        match timeout_at(deadline, subscriber.next()).await {
            Ok(Ok(Step::Records(lines))) => {
                let lines = lines.part(lines.first, limit);
                page.next.set(lines.partition, lines.next_offset());
                page.parts.push(lines);
            }
            Ok(Ok(Step::Gap(gap))) => return Err(gap_problem(gap)),
            Ok(Err(problem)) => return Err(problem),
            Err(_) => {}
        }
    }
    // A client that has not seen the whole history must not get a tag with which it could append. Without an index, the
    // end of the history is unknown.
    let last = page.parts.last().map(|lines| lines.next_offset() - 1);
    let tag = version
        .and_then(|version| version.last_offset.max(last))
        .filter(|tag| Some(*tag) < only.and_then(|partition| page.next.get(partition)));
    let mut open = Vec::new();
    if page.parts.is_empty() && key.is_none() && isolation == Isolation::Committed {
        let read: Vec<_> = info.partitions.iter().filter(|of| partitions.contains(&of.index)).cloned().collect();
        open = quorate_views::open_transactions(&client, &info, &read, within).await;
    }
    let held_back = (!open.is_empty()).then_some([("quorate-held-back", "true")]);
    Ok(tags.issue((keys::entity_tag(tag), held_back, page_answer(page, &parts.uri))))
}

fn page_answer(Page { parts, next }: Page, uri: &Uri) -> Response {
    let next = next.to_string();
    let length: usize = parts.iter().map(Lines::size).sum();
    let body = match length <= JOINED_BYTES_MAX {
        true => Body::from(parts.iter().flat_map(Lines::pieces).collect::<Vec<_>>().concat()),
        false => whole(parts),
    };
    let mut response = body.into_response();
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/x-ndjson"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(header::CONTENT_LENGTH, length.into());
    insert_next(headers, Some(&next), &next_url(uri, &next));
    response
}

/// Returns the URL of the same request for the cursor `next`.
fn next_url(uri: &Uri, next: &str) -> String {
    format!("{}?from={next}{}", uri.path(), others(uri.query().unwrap_or_default()))
}

/// The parameters besides `from`, as they were written.
fn others(query: &str) -> String {
    let others = query.split('&').filter(|other| !other.is_empty() && *other != "from" && !other.starts_with("from="));
    others.map(|other| format!("&{other}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_page_has_the_same_parameters() {
        assert_eq!(others("from=last&limit=7&partition=1"), "&limit=7&partition=1");
        assert_eq!((others("from=0.1"), others("")), (String::new(), String::new()));
    }
}
