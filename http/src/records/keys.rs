//! The endpoints of one key: its latest value, its records, and appends with a condition on its last record.

use std::time::Duration;

use axum::{
    body::Bytes,
    extract::{Request, State},
    http::{HeaderMap, HeaderName, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use percent_encoding::percent_decode_str;
use quorate::{
    Client, Error, ErrorCode, Isolation, KeyBatches, Record, TopicInfo, TopicName, limits::RECORD_BYTES_MAX,
    partition_of_key,
};

use super::{
    append::{self, Answer},
    distribute::Part,
    expected_end::offsets,
    fetch::{Added, Fetch, FetchError, Memory, Sink},
    get,
    single::FirstRecord,
    tags::Tags,
};
use crate::{
    Shared,
    budget::ReadersClaim,
    caller::Caller,
    conditions,
    problem::Problem,
    query::{self, Query},
};

/// The size of one read of a topic without an index.
const SCAN_BYTES: usize = 1 << 20;

/// Returns the topic and the key of a path. The extractors accept only UTF-8.
///
/// A path segment cannot be empty, `.` or `..`, so such keys have one more `~` in front, as have those that look like
/// that.
fn topic_and_key(uri: &Uri) -> Result<(TopicName, Bytes), Problem> {
    let segment = |index| percent_decode_str(uri.path().split('/').nth(index).unwrap_or_default());
    let key = Bytes::from_iter(segment(5));
    let marks = key.iter().take_while(|byte| **byte == b'~').count();
    let is_marked = marks > 0 && matches!(&key[marks..], b"" | b"." | b"..");
    Ok((query::topic(&segment(3).decode_utf8_lossy())?, key.slice(usize::from(is_marked)..)))
}

/// Returns the offset of the key's last record, if the topic has an index, and no records.
pub(super) async fn version(client: &Client, topic: &TopicInfo, key: &Bytes) -> Result<KeyBatches, Error> {
    client.key(&topic.name, key.clone()).read_raw(topic, quorate::KeyStream::END, 1, Duration::ZERO).await
}

pub(super) fn entity_tag(offset: Option<u64>) -> Option<[(HeaderName, String); 1]> {
    offset.map(|offset| [(header::ETAG, format!("\"{offset}\""))])
}

/// Get the latest value of a key
///
/// Returns the raw bytes as an attachment. The `ETag` is the offset of the record. The result reflects all appends that
/// were acknowledged before the request. Without `index.keys`, the key's whole partition is read, and the header
/// `Quorate-Searched-Partition` names it if the topic has others. `/table?key=` searches all partitions.
#[utoipa::path(
    get,
    path = "/v1/topics/{topic}/keys/{key}",
    operation_id = "key_value",
    tag = "records",
    params(
        ("topic" = String, Path, description = "The topic"),
        ("key" = String, Path, description = "The percent-encoded bytes of the key. The empty key, `.` and `..` are \
             written `~`, `~.` and `~..`"),
    ),
    responses(
        (status = 200, description = "The value", content_type = "application/octet-stream"),
        (status = 404, description = "The topic does not exist, the key has no record, or its last record is a \
             tombstone, whose offset is in the `ETag` header", body = Problem, content_type = "application/problem+json"),
        (status = "default", description = "Any other error", body = Problem, content_type = "application/problem+json"),
    )
)]
pub(super) async fn value(caller: Caller, uri: Uri) -> Result<Response, Problem> {
    let (topic, key) = topic_and_key(&uri)?;
    let client = &caller.client;
    Query::read(&uri, &[])?;
    let topic = client.topic(&topic).await?;
    Ok((searched_partition(client, &topic, &key).await?, last_value(&caller, &topic, key).await).into_response())
}

/// Returns the header that names the only partition which is searched, if others may have records of the key.
async fn searched_partition(
    client: &Client,
    topic: &TopicInfo,
    key: &[u8],
) -> Result<Option<[(&'static str, String); 1]>, Error> {
    let is_partial = topic.config.partitions > 1 && !client.topic_options(topic).await?.has_key_index();
    Ok(is_partial.then(|| [("quorate-searched-partition", partition_of_key(key, topic.config.partitions).to_string())]))
}

/// Returns the last record of a key with its offset and its memory, if it has one.
pub(crate) async fn last_record(
    caller: &Caller,
    topic: &TopicInfo,
    key: &Bytes,
) -> Result<Option<(u64, Record, ReadersClaim)>, Problem> {
    let client = &caller.client;
    let budget = &caller.read_bytes;
    let partition = partition_of_key(key, topic.config.partitions);
    let isolation = Isolation::Committed;
    let fetch = Fetch { budget, client, topic, partition, from: 0, isolation, key: Some(key), bytes: 1, timeout: None };
    let failed = |error| match error {
        FetchError::Unreadable(found) => Problem::new(
            StatusCode::UNPROCESSABLE_ENTITY,
            "unreadable-records",
            found.error("append a new record with the key").to_string(),
        ),
        FetchError::Client(error) => error.into(),
        FetchError::Problem(problem) => problem,
    };
    let last_offset = match version(client, topic, key).await? {
        known if known.is_indexed => known.last_offset,
        _ => scan(Fetch { bytes: SCAN_BYTES, ..fetch }).await.map_err(failed)?,
    };
    let Some(from) = last_offset else { return Ok(None) };
    // If compaction has removed that record meanwhile, this finds a later one.
    let found = Fetch { from, ..fetch }.run(FirstRecord(None), RECORD_BYTES_MAX).await.map_err(failed)?.decoded;
    Ok(found.sink.0.map(|(offset, record)| (offset, record, found.claim)))
}

async fn last_value(caller: &Caller, topic: &TopicInfo, key: Bytes) -> Result<Response, Problem> {
    let client = &caller.client;
    let tags = Tags::of_key(client, topic, &key).await?;
    let missing = |why| Problem::new(StatusCode::NOT_FOUND, "unknown-record", format!("topic {} {why}", topic.name));
    let (offset, record, claim) =
        last_record(caller, topic, &key).await?.ok_or_else(|| missing("has no record with this key"))?;
    let Some(value) = record.value else {
        return Ok(tags.issue(missing("has a tombstone for this key").with_end(offset)));
    };
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::CONTENT_DISPOSITION, "attachment"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    Ok(tags.issue((headers, entity_tag(Some(offset)), claim.hold(value))))
}

/// Returns the offset of a key's last record without an index.
async fn scan(mut fetch: Fetch<'_>) -> Result<Option<u64>, FetchError> {
    let mut last = None;
    loop {
        let fetched = fetch.run(LastOffset(None), fetch.bytes).await?;
        fetch.from = fetched.decoded.sink.0.map_or(fetched.next_offset, |offset| offset + 1);
        last = fetched.decoded.sink.0.or(last);
        if fetch.from >= fetched.end_offset || fetched.decoded.is_complete && fetched.next_offset >= fetched.end_offset
        {
            return Ok(last);
        }
    }
}

struct LastOffset(Option<u64>);

impl Sink for LastOffset {
    fn add(&mut self, offset: u64, _: Record, _: &mut Memory) -> Added {
        self.0 = Some(offset);
        Added::More
    }
}

/// Read the records of a key
///
/// Returns the committed records of one key, with the pages, streams, events and WebSocket of `/records`. A page that
/// reaches the key's last record has the offset of that record as its `ETag`. Without `index.keys`, the key's partition
/// is scanned, and the header `Quorate-Searched-Partition` names it if the topic has others.
#[utoipa::path(
    get,
    path = "/v1/topics/{topic}/keys/{key}/records",
    operation_id = "key_records",
    tag = "records",
    params(
        ("topic" = String, Path, description = "The topic"),
        ("key" = String, Path, description = "The percent-encoded bytes of the key. The empty key, `.` and `..` are \
             written `~`, `~.` and `~..`"),
        ("from" = Option<String>, Query, description = "`first` (default), `last`, an offset, a time, or the \
             `Quorate-Next` cursor of an earlier response"),
        ("by" = Option<String>, Query, description = "The time to which `from` refers: `arrival` (default) or `timestamp`"),
        ("limit" = Option<u32>, Query, description = "The maximum number of records, between 1 and 10000. Default: \
             100, or unlimited with `follow`"),
        ("wait" = Option<String>, Query, description = "The maximum time to wait for the first record, such as `30s`"),
        ("follow" = Option<bool>, Query, description = "Stream new records as they arrive"),
        super::search::Parameters,
        ("Last-Event-ID" = Option<String>, Header, description = "The ID of the last event received. Takes precedence over `from`"),
    ),
    responses(
        (status = 101, description = "A WebSocket with one text message per record"),
        (status = 200, description = "The records", content_type = "application/x-ndjson"),
        (status = "default", description = "An error", body = Problem, content_type = "application/problem+json"),
    )
)]
pub(super) async fn records(
    State(shared): State<Shared>,
    caller: Caller,
    request: Request,
) -> Result<Response, Problem> {
    let (topic, key) = topic_and_key(request.uri())?;
    let topic = caller.client.topic(&topic).await?;
    let searched = searched_partition(&caller.client, &topic, &key).await?;
    Ok((searched, get::respond(shared, caller, topic, Some(key), request).await?).into_response())
}

/// Append records to a key
///
/// The body is as for `/records`. All records get the key, and are appended atomically. The `ETag` of the response is
/// the offset of the last one. Conditions require `index.keys`.
#[utoipa::path(
    post,
    path = "/v1/topics/{topic}/keys/{key}/records",
    operation_id = "append_to_key",
    tag = "records",
    params(
        ("topic" = String, Path, description = "The topic"),
        ("key" = String, Path, description = "The percent-encoded bytes of the key. The empty key, `.` and `..` are \
             written `~`, `~.` and `~..`"),
        ("split" = Option<String>, Query, description = "`lines`: each line of the body is the value of a record, even \
             in NDJSON"),
        ("tombstone" = Option<bool>, Query, description = "Append a record with a null value. The body must be empty"),
        ("json_values" = Option<bool>, Query, description = "Accept JSON objects, arrays, numbers and booleans as the \
             values of NDJSON records"),
        ("If-Match" = Option<String>, Header, description = "Append only if the last record of the key has this \
             offset, for example `\"41\"`"),
        ("If-None-Match" = Option<String>, Header, description = "`*`: append only if the key has no retained record"),
        ("Idempotency-Key" = Option<String>, Header, description = "Any string. Repeating a request with the same key \
             appends its records only once, and is not a conflict"),
    ),
    request_body(content_type = "application/octet-stream", description = "One or more records"),
    responses(
        (status = 200, description = "The records were appended", body = Answer),
        (status = 400, description = "The request is invalid, a record has another key, or the topic has no key index \
             for the condition", body = Problem, content_type = "application/problem+json"),
        (status = 412, description = "The key has changed. The offset of its last record is in the `ETag` header", body = Problem, content_type = "application/problem+json"),
        (status = "default", description = "Any other error", body = Problem, content_type = "application/problem+json"),
    )
)]
pub(super) async fn append(caller: Caller, request: Request) -> Result<Response, Problem> {
    let (mut parts, body) = request.into_parts();
    let (topic, key) = topic_and_key(&parts.uri)?;
    let topic = caller.client.topic(&topic).await?;
    let tags = Tags::of_key(&caller.client, &topic, &key).await?;
    tags.accept(&mut parts.headers)?;
    let target = Target { key, expected: expected(&parts.headers)? };
    Ok(tags.issue(append::handle(caller, topic, Some(target), parts.uri, parts.headers, body).await))
}

/// The key of an append, and its condition.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) key: Bytes,
    /// The expected offset of the key's last record, if there is a condition.
    expected: Option<Option<u64>>,
}

fn expected(headers: &HeaderMap) -> Result<Option<Option<u64>>, Problem> {
    let none_match: Vec<_> = headers.get_all(header::IF_NONE_MATCH).iter().collect();
    match (headers.contains_key(header::IF_MATCH), offsets(headers, &header::IF_MATCH)?.as_deref(), &none_match[..]) {
        (false, _, []) => Ok(None),
        (false, _, [any]) if *any == "*" => Ok(Some(None)),
        (true, Some([offset]), []) => Ok(Some(Some(*offset))),
        _ => Err(Problem::malformed(
            "a key supports one condition, so nothing was appended: send its ETag, as in If-Match: \"41\", or \
             If-None-Match: *",
        )),
    }
}

impl Target {
    pub(super) async fn append(
        &self,
        client: &Client,
        topic: &TopicInfo,
        idempotency_key: Option<Vec<u8>>,
        records: Vec<Record>,
    ) -> Result<Part, Problem> {
        let mut append = client.key(&topic.name, self.key.clone()).append(records);
        if let Some(expected) = self.expected {
            append = append.if_last(expected);
        }
        if let Some(key) = idempotency_key {
            append = append.idempotency_key(key);
        }
        match append.await {
            Ok(appended) => Ok(appended.into()),
            Err(error) if error.code() == Some(ErrorCode::EndOffsetMismatch) => {
                let mut problem = conditions::failed(error.to_string());
                problem.code = Problem::from(error).code;
                problem.end_offset = version(client, topic, &self.key).await.ok().and_then(|found| found.last_offset);
                Err(problem)
            }
            Err(error) => Err(error.into()),
        }
    }
}
