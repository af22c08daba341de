//! Searches: filters, an end position, selected fields and CSV. The node keeps no state, so the URL of the next page
//! has it all.

use axum::{
    http::{HeaderMap, Uri, header},
    response::Response,
};
use bytes::Bytes;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use quorate::{Isolation, TimeKind, TopicInfo, partition_of_key};
use quorate_views::{NamedFields, RecordLayout};

use super::{
    Criteria,
    cursor::Cursor,
    fetch::Fetch,
    get::ReadOptions,
    keys,
    page::RECORDS_MAX,
    position::{self, Position},
    scan::{Format, Matches, READ_BYTES, Selection, scan},
    stream::{limited, send_all},
    tags::Tags,
};
use crate::{
    Shared,
    caller::Caller,
    problem::{Problem, insert_next},
    query::Query,
};

const TRANSACTION_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);
/// The parameters that make a read a search.
pub(super) const PARAMETERS: [&str; 8] = ["text", "grep", "where", "until", "fields", "format", "json_values", "found"];
/// The characters that are encoded in the names of a header's list, besides those that are not ASCII.
const IN_LIST: &AsciiSet = &CONTROLS.add(b',').add(b'%');

#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "only for the OpenAPI document")]
pub(super) struct Parameters {
    /// A text that the value, the key or a header must contain, ignoring case
    text: Option<String>,
    /// A regular expression that the value must match
    grep: Option<String>,
    /// A condition such as `value.user.name=alice`, on `key`, `header.NAME`, `timestamp_ms`, `value` or a part of it.
    /// `=~` and `!~` take a regular expression
    r#where: Option<Vec<String>>,
    /// The position before which the search ends, in the notation of `from`. Default: `last`
    until: Option<String>,
    /// The fields to return, such as `offset,arrival_utc,key,value.user.name`
    fields: Option<String>,
    /// `json` (default) or `csv`
    format: Option<String>,
    /// Return values that are JSON objects, arrays, numbers or booleans as such, not as strings
    json_values: Option<bool>,
    /// The named fields that earlier pages have found. `Link` sets it
    found: Option<String>,
}

/// One page of a search.
struct SearchPage {
    matches: Matches,
    /// The number of offsets that are left to scan.
    left: u64,
    next_url: String,
    cursor: Cursor,
}

/// The form in which a search writes its matches.
struct Output {
    layout: RecordLayout,
    format: Format,
}

async fn search(
    shared: &Shared,
    caller: &Caller,
    topic: &TopicInfo,
    key: Option<&Bytes>,
    uri: &Uri,
    query: &Query,
    output: Output,
) -> Result<SearchPage, Problem> {
    let Output { layout, format } = output;
    let client = &caller.client;
    let ReadOptions { partition, from, limit, isolation, .. } =
        ReadOptions::read(query, &HeaderMap::new(), key.is_some())?;
    let until = query.text("until")?.map_or(Ok(Position::Last), str::parse).map_err(Problem::malformed)?;
    let is_for_until =
        matches!(until, Position::AtTime(..)) || !matches!(from, Position::AtTime(..) | Position::After(_));
    let mut until = until.by(query.text("by")?.filter(|_| is_for_until))?;
    let is_reversed = match (&from, &until) {
        (Position::Offset(from), Position::Offset(until)) => until < from,
        (Position::AtTime(from, _), Position::AtTime(until, _)) => until < from,
        _ => false,
    };
    if is_reversed {
        return Err(Problem::malformed("until is before from, so there is nothing to read: swap them"));
    }
    // Timestamps may be out of order, so their range is a filter.
    let mut window = Vec::new();
    if let Position::AtTime(ms, TimeKind::Timestamp) = until {
        window.push(format!("timestamp_ms<{ms}"));
        if let Position::AtTime(ms, TimeKind::Timestamp) = from {
            window.push(format!("timestamp_ms>={ms}"));
        }
        until = Position::Last;
    }
    let conditions = [query.texts("where")?, window.iter().map(String::as_str).collect()].concat();
    let conditions = Vec::from_iter(conditions.into_iter().map(str::to_owned));

    let only = key.map(|key| partition_of_key(key, topic.config.partitions)).or(partition);
    let budget = &caller.read_bytes;
    let partitions = position::partitions(topic, only)?;
    let given = match &from {
        Position::First => Vec::new(),
        Position::After(cursor) => cursor.partitions().collect(),
        _ => partitions.clone(),
    };
    let mut next = position::resolve(budget, client, topic, &partitions, from, isolation).await?;
    let criteria = Criteria {
        text: query.text("text")?.map(str::to_owned),
        regex: query.text("grep")?.map(str::to_owned),
        conditions,
    };
    let (filter, _turn) = criteria.compile(&shared.searches).await?;
    let mut fields = NamedFields::new(Some(&filter), Some(&layout));
    fields.resume(query.text("found")?.unwrap_or_default());
    let found_before = fields.progress();
    let ends = ends(caller, topic, &partitions, until, isolation).await?;
    let url = |cursor: &str, found: &str| {
        let is_kept = |given: &&str| !matches!(given.split('=').next(), Some("" | "from" | "until" | "found"));
        let kept: String =
            uri.query().unwrap_or_default().split('&').filter(is_kept).map(|given| format!("&{given}")).collect();
        let window: String = window.iter().map(|condition| format!("&where={condition}")).collect();
        let found = if found.is_empty() { String::new() } else { format!("&found={found}") };
        format!("{}?from={cursor}&until={ends}{kept}{window}{found}", uri.path())
            .replace('<', "%3C")
            .replace('>', "%3E")
    };
    let fetch =
        Fetch { budget, client, topic, partition: 0, from: 0, isolation, key, bytes: READ_BYTES, timeout: None };
    let selection = Selection { topic: topic.name.to_string(), filter, layout, format, fields };
    let matches = scan(shared, fetch, selection, &mut next, &ends, limit.unwrap_or(RECORDS_MAX)).await?;
    let matches = matches.map_err(|gap| gap.problem(next.clone(), |cursor| url(cursor, &found_before)))?;
    let left_in = |index: &u32| ends.get(*index)?.checked_sub(next.get(*index)?).filter(|left| *left > 0);
    let left = partitions.iter().filter_map(left_in).sum();
    let current = partitions.iter().find(|index| left_in(index).is_some());
    // Retention may move the first offset of a partition before the scan gets there.
    let kept =
        partitions.iter().filter(|index| given.contains(index) || current.is_none_or(|current| *index <= current));
    let mut cursor: Cursor = kept.filter_map(|index| Some((*index, next.get(*index)?))).collect();
    cursor.topic = next.topic;
    cursor.history = next.history;
    let next_url = url(&cursor.to_string(), &matches.fields.progress());
    Ok(SearchPage { matches, left, next_url, cursor })
}

/// Resolves the end of a search to existing offsets. Waits for a transaction that holds back acknowledged records
/// before it.
async fn ends(
    caller: &Caller,
    topic: &TopicInfo,
    partitions: &[u32],
    until: Position,
    isolation: Isolation,
) -> Result<Cursor, Problem> {
    let client = &caller.client;
    let wanted_by = if matches!(until, Position::Newest(_)) { isolation } else { Isolation::Uncommitted };
    let mut ends = position::resolve(&caller.read_bytes, client, topic, partitions, until, wanted_by).await?;
    let mut readable = position::ends(client, topic, partitions, isolation).await?;
    let short: Vec<_> = partitions.iter().copied().filter(|index| readable.get(*index) < ends.get(*index)).collect();
    if !short.is_empty() && isolation == Isolation::Committed {
        tokio::time::timeout(TRANSACTION_TIMEOUT, client.wait_until_readable(topic, &short)).await.map_err(
            |_| {
                Problem::not_ready(
                    "an open transaction holds back records of the range: try again, or search until an \
                 earlier position",
                )
            },
        )??;
        readable = position::ends(client, topic, partitions, isolation).await?;
    }
    partitions.iter().for_each(|index| ends.set(*index, ends.get(*index).min(readable.get(*index)).unwrap_or(0)));
    Ok(ends)
}

/// Responds with one page as NDJSON or CSV.
pub(super) async fn respond(
    shared: &Shared,
    caller: &Caller,
    topic: &TopicInfo,
    key: Option<&Bytes>,
    uri: &Uri,
    query: &Query,
) -> Result<Response, Problem> {
    let has_json_values = query.flag("json_values")?;
    let layout = RecordLayout::new(query.text("fields")?, has_json_values).map_err(Problem::malformed)?;
    let (format, kind, head) = match query.text("format")? {
        None | Some("json") => (Format::Json, "application/x-ndjson", None),
        Some("csv") if !has_json_values => (Format::Csv, "text/csv; charset=utf-8", Some(layout.csv_header())),
        Some(_) => return Err(Problem::malformed("format must be json, or csv without json_values")),
    };
    let is_filtered = ["text", "grep", "where"].iter().any(|name| query.bytes(name).is_some())
        || query.text("by")? == Some("timestamp") && query.bytes("until").is_some();
    // As in a plain read, only a client that has seen the key's history gets a tag with which it could append.
    let (tags, last_offset) = match key.filter(|_| !is_filtered) {
        Some(key) => {
            let tags = Tags::of_key(&caller.client, topic, key).await?;
            let version = keys::version(&caller.client, topic, key).await?;
            (tags, version.last_offset.filter(|_| version.is_indexed))
        }
        None => (Tags::default(), None),
    };
    let SearchPage { matches, left, next_url, cursor } =
        search(shared, caller, topic, key, uri, query, Output { layout, format }).await?;
    let reached = key.and_then(|key| cursor.get(partition_of_key(key, topic.config.partitions)));
    let tag = keys::entity_tag(last_offset.filter(|last| Some(*last) < reached));
    let missing = Vec::from_iter(matches.fields.missing().map(|name| utf8_percent_encode(name, IN_LIST).to_string()));
    let missing = (!missing.is_empty()).then(|| [("quorate-missing-fields", missing.join(", "))]);
    let file = format!("attachment; filename=\"{}{}.csv\"", topic.name.topic, if left > 0 { "-partial" } else { "" });
    let attachment = head.is_some().then_some([(header::CONTENT_DISPOSITION, file)]);
    let parts: Vec<Bytes> = head.map(Bytes::from).into_iter().chain(matches.parts).collect();
    let size: usize = parts.iter().map(Bytes::len).sum();
    let headers = [
        ("content-type", kind.to_owned()),
        ("content-length", size.to_string()),
        ("cache-control", "no-store".to_owned()),
        ("quorate-complete", (left == 0).to_string()),
        ("quorate-not-json", matches.not_json.to_string()),
    ];
    let pieces = parts.into_iter().flat_map(super::encode::Line::Encoded).collect::<Vec<_>>().into_iter();
    let body = limited(size, |client| async move { _ = send_all(&client, pieces).await });
    let mut response = tags.issue((headers, attachment, missing, tag, body));
    insert_next(response.headers_mut(), Some(&cursor.to_string()), &next_url);
    if left == 0 {
        response.headers_mut().remove(header::LINK);
    }
    Ok(response)
}
