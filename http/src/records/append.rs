//! The endpoint that appends records.

use std::time::{SystemTime, UNIX_EPOCH};

use axum::{
    body::{Body, Bytes},
    http::{
        HeaderMap, StatusCode, Uri,
        header::{CONTENT_LENGTH, CONTENT_TYPE},
    },
    response::{IntoResponse, Response},
};
use quorate::{
    Record, TopicInfo, large_record_advice,
    limits::{BATCH_BYTES_MAX, RECORD_BYTES_MAX},
    partition_of_key, record_bytes_max,
};
use quorate_cluster_config::{Encoding, decode_text};
use quorate_views::Misread;
use serde::Serialize;

use super::{
    advice::{Upload, do_parts_help},
    decode::{self, Parsed},
    distribute::{AppendOptions, Part, append_to, distribute},
    expected_end::ExpectedEnd,
    json,
    keys::{Target, entity_tag},
    receive,
    tags::Tags,
};
use crate::{
    caller::Caller,
    problem::Problem,
    query::{self, InPath, Query},
};

/// The maximum number of records in a request. Each record uses memory in addition to its bytes.
pub(super) const RECORDS_MAX: usize = 100_000;
/// The memory that a record uses in addition to its bytes.
pub(super) const RECORD_OVERHEAD: usize = 128;
/// The maximum length of an idempotency key, in bytes.
const IDEMPOTENCY_KEY_BYTES_MAX: usize = 1_024;

/// The result of an append, with one entry per partition.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct Answer {
    appended: Vec<Part>,
    /// Present if `?split=lines` was applied to a body that appears to have another format, such as a JSON array.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

/// Append records
///
/// A body of type `application/x-ndjson` contains one record per line, as a JSON object. A body of any other type is
/// stored unchanged as one record, or as one record per line with `?split=lines`. The records for each partition are
/// appended atomically. A compacted topic requires a key in each record. The response is sent once they are on disk on
/// a majority of the replicas.
#[utoipa::path(
    post,
    path = "/v1/topics/{topic}/records",
    tag = "records",
    params(
        ("topic" = String, Path, description = "The topic, such as `orders`, or `shop:orders` to include its stream"),
        ("partition" = Option<u32>, Query, description = "The partition for all records. Default: chosen by the \
             murmur2 hash of each record's key, as in Kafka's Java client"),
        ("key" = Option<String>, Query, description = "The key of the records, for bodies that are not NDJSON"),
        ("split" = Option<String>, Query, description = "`lines`: each line of the body is the value of a record, even \
             in NDJSON"),
        ("tombstone" = Option<bool>, Query, description = "Append a record with a null value, which deletes `key` from \
             a compacted topic. The body must be empty"),
        ("json_values" = Option<bool>, Query, description = "Accept JSON objects, arrays, numbers and booleans as the \
             values of NDJSON records"),
        ("If-Match" = Option<String>, Header, description = "Append only if the end offset of the partition is in this \
             list, for example `\"42\"`"),
        ("If-None-Match" = Option<String>, Header, description = "Append only if the end offset of the partition is not in this list"),
        ("Idempotency-Key" = Option<String>, Header, description = "Any string. Repeating a request with the same key \
             appends its records only once"),
    ),
    request_body(content_type = "application/octet-stream", description = "One or more records"),
    responses(
        (status = 200, description = "The records were appended", body = Answer),
        (status = 400, description = "The request is invalid, or a record for a compacted topic has no key", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "The topic or partition does not exist", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "The append succeeded in only some of the partitions: see `partitions`", body = Problem, content_type = "application/problem+json"),
        (status = 412, description = "The partition has a different end offset, which is in the `ETag` header", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "The request is too large", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "The body is a multipart form, or has a content encoding other than gzip or zstd", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "The idempotency key was already used for different records", body = Problem, content_type = "application/problem+json"),
        (status = "default", description = "Any other error", body = Problem, content_type = "application/problem+json"),
    )
)]
pub(super) async fn append(
    caller: Caller,
    InPath(topic): InPath<String>,
    uri: Uri,
    mut headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    // Reject unauthorized requests before the body uses any memory.
    let topic = caller.client.topic(&query::topic(&topic)?).await?;
    let mut tags = Tags::default();
    if ExpectedEnd::is_requested(&headers) {
        let of_key = Query::only(&uri, "key").bytes("key").map(|key| partition_of_key(key, topic.config.partitions));
        let partition = Query::only(&uri, "partition").parsed("partition", "").ok().flatten().or(of_key);
        tags = Tags::of_partition(&caller.client, &topic, partition).await?;
        tags.accept(&mut headers)?;
    }
    Ok(tags.issue(handle(caller, topic, None, uri, headers, body).await))
}

/// Appends the records of a request to a topic, or to one key.
pub(super) async fn handle(
    caller: Caller,
    found: TopicInfo,
    target: Option<Target>,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let known = ["partition", "key", "split", "tombstone", "json_values"];
    let query = Query::read(&uri, if target.is_some() { &known[2..] } else { &known })?;
    let partition = query.parsed("partition", "a partition number, starting at 0")?;
    let options = AppendOptions {
        partition,
        expected_end: if target.is_some() { ExpectedEnd::default() } else { ExpectedEnd::of(&headers)? },
        idempotency_key: idempotency_key(&headers)?,
    };
    reject_multipart_form(&headers)?;
    let form = Form::of(&headers, &query)?;
    let has_json_values = query.flag("json_values")?;
    if has_json_values && form != Form::Json {
        return Err(Problem::malformed(
            "json_values applies to records in NDJSON: send Content-Type: application/x-ndjson without ?split, or omit \
             it",
        ));
    }
    let key = query.bytes("key").map(Bytes::copy_from_slice).or_else(|| Some(target.as_ref()?.key.clone()));
    let is_tombstone = query.flag("tombstone")?;
    if is_tombstone && (key.is_none() || form != Form::One) {
        return Err(Problem::malformed(
            "a tombstone deletes one key: use ?key=KEY&tombstone without split, or NDJSON records with \"value\":null",
        ));
    }
    let key_bytes = key.as_ref().map_or(0, Bytes::len);
    let upload = Upload { caller: &caller, uri: &uri, headers: &headers, is_json: form == Form::Json, key_bytes };
    let length = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<usize>().ok());
    let bytes_max = match form {
        Form::One if length.is_some_and(|length| length <= RECORD_BYTES_MAX) => RECORD_BYTES_MAX,
        Form::One => record_bytes_max(&caller.client.topic_options(&found).await?),
        Form::Lines | Form::Json => BATCH_BYTES_MAX,
    };
    let too_large = || too_large(form, bytes_max, &upload);
    let append_to_key = async |target: &Target, records, warning| {
        let part = target.append(&caller.client, &found, options.idempotency_key.clone(), records).await?;
        Ok((entity_tag(Some(part.last_offset())), json(&Answer { appended: vec![part], warning })?).into_response())
    };
    let mut received = match receive(&caller.bytes, &headers, body, bytes_max, too_large).await {
        Ok(received) => received,
        Err(problem) if form == Form::One || target.is_some() => return Err(problem),
        Err(problem) => return Err(upload.advise(&found, problem).await),
    };
    let bytes = std::mem::take(&mut received.bytes);
    if form == Form::One {
        if is_tombstone && !bytes.is_empty() {
            return Err(Problem::malformed("a tombstone has no value: send an empty body, or omit ?tombstone"));
        }
        let value = (!is_tombstone).then_some(bytes);
        let record = Record { key, value, headers: Vec::new(), timestamp_ms: now_ms() };
        if let Some(target) = &target {
            return append_to_key(target, vec![record], None).await;
        }
        let appended = append_to(&caller.client, &found.name, &options, options.partition, vec![record]).await?;
        return json(&Answer { appended: vec![appended], warning: None });
    }
    let bytes = text(bytes)?;
    let count = bytes.iter().filter(|byte| **byte == b'\n').count() + usize::from(!bytes.ends_with(b"\n"));
    // Each line gets a copy of the key.
    let keys_bytes = count.saturating_mul(key_bytes);
    if count > RECORDS_MAX || keys_bytes > BATCH_BYTES_MAX {
        return Err(if target.is_some() { too_large() } else { upload.advise(&found, too_large()).await });
    }
    received.reserve(&caller.bytes, bytes.len(), count * RECORD_OVERHEAD + keys_bytes).await?;
    let records = match form {
        Form::Json => decode::records(&bytes, now_ms(), has_json_values)?,
        Form::One | Form::Lines => lines(&bytes, key.as_ref(), now_ms()),
    };
    if records.is_empty() {
        return Err(Problem::malformed("the body contains no records: send at least one"));
    }
    let warning = if form == Form::Lines { misread(&bytes) } else { None };
    if let Some(target) = &target {
        return append_to_key(target, records.into_iter().map(|parsed| parsed.record).collect(), warning).await;
    }
    let parts_help = do_parts_help(&records);
    let appended = match distribute(&caller, &found, &options, records).await {
        Ok(appended) => appended,
        // A record is a few bytes larger in a batch than in the request body.
        Err(problem) if parts_help => return Err(upload.advise(&found, problem).await),
        Err(problem) => return Err(problem),
    };
    json(&Answer { appended, warning })
}

/// Rejects a file upload as `curl -F` sends it, whose boundaries and part headers would end up in the records.
fn reject_multipart_form(headers: &HeaderMap) -> Result<(), Problem> {
    let content_type = headers.get(CONTENT_TYPE).map(|value| value.as_bytes().to_ascii_lowercase());
    if content_type.is_some_and(|content_type| content_type.starts_with(b"multipart/form-data")) {
        return Err(Problem::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "unknown-encoding",
            "multipart/form-data is not supported, because the form's framing would be stored: send the file itself as \
             the body, with curl --data-binary @FILE instead of -F",
        ));
    }
    Ok(())
}

/// The format of a request body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// The whole body is one record.
    One,
    /// One record per line.
    Lines,
    /// One JSON record per line.
    Json,
}

impl Form {
    fn of(headers: &HeaderMap, query: &Query) -> Result<Self, Problem> {
        let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let content_type = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
        let is_json = matches!(&*content_type, "application/x-ndjson" | "application/ndjson" | "application/jsonl");
        match query.text("split")? {
            Some("lines") => Ok(Self::Lines),
            None if is_json && query.bytes("key").is_some() => {
                Err(Problem::malformed("NDJSON records have their own keys: omit ?key"))
            }
            None => Ok(if is_json { Self::Json } else { Self::One }),
            Some(_) => Err(Problem::malformed(
                "the only valid value for split is lines, which makes each line of the body a record",
            )),
        }
    }
}

/// Returns the error for an oversized request. [`Upload::advise`] adds how to split one with several records.
fn too_large(form: Form, bytes_max: usize, upload: &Upload<'_>) -> Problem {
    if form == Form::One {
        let separator = if upload.uri.query().is_some() { '&' } else { '?' };
        let advice = large_record_advice(bytes_max);
        return Problem::too_large(format!(
            "a record is limited to {bytes_max} bytes: {advice}; if each line of the body is a record, add \
             {separator}split=lines to the URL"
        ));
    }
    Problem::too_large(format!(
        "a request is limited to {RECORDS_MAX} records and {BATCH_BYTES_MAX} uncompressed bytes"
    ))
}

/// Decodes text as `quorate produce` does: removes a byte-order mark and converts UTF-16 to UTF-8. Input without a
/// byte-order mark is unchanged.
pub(super) fn text(body: Bytes) -> Result<Bytes, Problem> {
    match Encoding::of(&body, true).unwrap_or(Encoding::Unmarked) {
        encoding @ (Encoding::Unmarked | Encoding::Utf8) => Ok(body.slice(encoding.mark_bytes()..)),
        Encoding::Utf16 { .. } | Encoding::Foreign(_) => decode_text(&body)
            .map(Bytes::from)
            .map_err(|error| Problem::malformed(format!("the body cannot be read line by line: {error}"))),
    }
}

/// Returns the warning that `quorate produce` gives for the same text.
fn misread(text: &[u8]) -> Option<String> {
    let mut lines = text.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty());
    let misread = Misread::of(lines.next()?, lines.next().is_none())?;
    Some(misread.warning("Content-Type: application/x-ndjson without ?split=lines"))
}

/// Splits text into one record per line, without line terminators. A trailing newline does not start another line.
fn lines(text: &Bytes, key: Option<&Bytes>, now_ms: i64) -> Vec<Parsed> {
    if text.is_empty() {
        return Vec::new();
    }
    let text_lines = text.strip_suffix(b"\n").unwrap_or(text).split(|byte| *byte == b'\n');
    let without_end = |line: &[u8]| text.slice_ref(line.strip_suffix(b"\r").unwrap_or(line));
    let record =
        |line| Record { key: key.cloned(), value: Some(without_end(line)), headers: Vec::new(), timestamp_ms: now_ms };
    text_lines.map(|line| Parsed { record: record(line), partition: None }).collect()
}

fn idempotency_key(headers: &HeaderMap) -> Result<Option<Vec<u8>>, Problem> {
    let Some(key) = headers.get("idempotency-key") else { return Ok(None) };
    if (1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key.len()) {
        return Ok(Some(key.as_bytes().to_vec()));
    }
    Err(Problem::malformed(format!("Idempotency-Key must be between 1 and {IDEMPOTENCY_KEY_BYTES_MAX} bytes long")))
}

pub(super) fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
