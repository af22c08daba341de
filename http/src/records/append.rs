//! `POST` of records.

use std::time::{SystemTime, UNIX_EPOCH};

use axum::{
    body::{Body, Bytes},
    extract::State,
    http::{
        HeaderMap, StatusCode, Uri,
        header::{CONTENT_TYPE, IF_MATCH},
    },
    response::Response,
};
use quorate::{
    Record,
    limits::{BATCH_BYTES_MAX, RECORD_BYTES_MAX},
};
use quorate_cluster_config::{Encoding, decode_text};
use serde::Serialize;

use super::{
    decode::{self, Parsed},
    distribute::{Part, Wishes, append_to, distribute},
    json, receive,
};
use crate::{
    Shared,
    asker::Asker,
    problem::Problem,
    query::{self, InPath, Query},
};

/// The most records of a request: each takes memory besides its bytes.
const RECORDS_MAX: usize = 100_000;
/// The memory for a record besides its bytes.
const RECORD_OVERHEAD: usize = 128;
/// The longest key of a request, in bytes.
const IDEMPOTENCY_KEY_BYTES_MAX: usize = 1_024;

/// What was appended: one entry for each partition.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct Answer {
    appended: Vec<Part>,
}

/// Append records
///
/// A body of type `application/x-ndjson` has one record a line, as a JSON object. A body of any other type is one record as it is, or, with
/// `?split=lines`, each of its lines is one. All records for one partition are appended together, or none. The answer comes once they are
/// on the disks of a majority.
#[utoipa::path(
    post,
    path = "/v1/topics/{topic}/records",
    tag = "records",
    params(
        ("topic" = String, Path, description = "The topic, as in `orders`, or `shop:orders` with its stream"),
        ("partition" = Option<u32>, Query, description = "The partition for all records. Default: by their keys"),
        ("key" = Option<String>, Query, description = "The key of the records, for bodies that are not NDJSON"),
        ("split" = Option<String>, Query, description = "`lines`: each line of the body is a record"),
        ("If-Match" = Option<String>, Header, description = "Append only if the partition ends at this offset, as in `\"42\"`"),
        ("Idempotency-Key" = Option<String>, Header, description = "Any text. The same request with the same key appends once"),
    ),
    request_body(content_type = "application/octet-stream", description = "One record, or several"),
    responses(
        (status = 200, description = "The records are appended", body = Answer),
        (status = 400, description = "The request is not understood", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "There is no such topic or partition", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "Some partitions have their records and some do not: see `partitions`", body = Problem, content_type = "application/problem+json"),
        (status = 412, description = "The partition has another end, which the header `ETag` names", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "More than one request may have", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "The key was used for other records", body = Problem, content_type = "application/problem+json"),
        (status = "default", description = "Another problem", body = Problem, content_type = "application/problem+json"),
    )
)]
pub(super) async fn append(
    State(shared): State<Shared>,
    asker: Asker,
    InPath(topic): InPath<String>,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let topic = query::topic(&topic)?;
    let query = Query::read(&uri, &["partition", "key", "split"])?;
    let partition = query.parsed("partition", "the number of a partition, from 0 on")?;
    let wishes =
        Wishes { partition, expected_end: expected_end(&headers)?, idempotency_key: idempotency_key(&headers)? };
    let form = Form::of(&headers, &query)?;
    let key = query.bytes("key").map(Bytes::copy_from_slice);
    let bytes_max = if form == Form::One { RECORD_BYTES_MAX } else { BATCH_BYTES_MAX };
    let too_large = || too_large(form, &uri);
    // Who may not is told so before the body takes any memory.
    let partition_count = asker.client.topic(&topic).await?.config.partitions;
    let mut received = receive(&shared.bytes, &headers, body, bytes_max, too_large).await?;
    let bytes = std::mem::take(&mut received.bytes);
    if form == Form::One {
        let record = Record { key, value: Some(bytes), headers: Vec::new(), timestamp_ms: now_ms() };
        let appended = append_to(&asker.client, &topic, &wishes, wishes.partition, vec![record]).await?;
        return json(&Answer { appended: vec![appended] });
    }
    let bytes = text(bytes)?;
    let count = bytes.iter().filter(|byte| **byte == b'\n').count() + usize::from(!bytes.ends_with(b"\n"));
    // Each line gets a copy of the key.
    let keys_bytes = count.saturating_mul(key.as_ref().map_or(0, Bytes::len));
    if count > RECORDS_MAX || keys_bytes > BATCH_BYTES_MAX {
        return Err(too_large());
    }
    received.reserve(&shared.bytes, bytes.len(), count * RECORD_OVERHEAD + keys_bytes).await?;
    let records = match form {
        Form::Json => decode::records(&bytes, now_ms())?,
        Form::One | Form::Lines => lines(&bytes, key.as_ref(), now_ms()),
    };
    if records.is_empty() {
        return Err(Problem::malformed("the body has no record: send one at least"));
    }
    let appended =
        distribute(&asker.client, (&topic, partition_count), &wishes, records).await.map_err(|mut problem| {
            // Each record takes some bytes more in a batch than in a file.
            if problem.status == StatusCode::PAYLOAD_TOO_LARGE {
                problem.detail = format!("{}; {}", problem.detail, in_parts(&uri));
            }
            problem
        })?;
    json(&Answer { appended })
}

/// What a body holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// One record as it is.
    One,
    /// A record a line.
    Lines,
    /// A record a line, as JSON.
    Json,
}

impl Form {
    fn of(headers: &HeaderMap, query: &Query) -> Result<Self, Problem> {
        let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let content_type = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
        let is_json = matches!(&*content_type, "application/x-ndjson" | "application/ndjson" | "application/jsonl");
        match query.text("split")? {
            Some("lines") if !is_json => Ok(Self::Lines),
            Some("lines") | None if is_json && query.bytes("key").is_some() => {
                Err(Problem::malformed("records in NDJSON have keys of their own: leave out ?key"))
            }
            Some("lines") | None => Ok(if is_json { Self::Json } else { Self::One }),
            Some(_) => Err(Problem::malformed("split takes lines: each line of the body is then a record")),
        }
    }
}

/// Says how to send more than a request may have.
fn too_large(form: Form, uri: &Uri) -> Problem {
    let path = uri.path();
    if form == Form::One {
        return Problem::too_large(format!(
            "a record has at most {RECORD_BYTES_MAX} bytes: split it or store a reference; if each line of the body is a record, post it to {path}?split=lines"
        ));
    }
    let bounds = format!("a request has at most {RECORDS_MAX} records and {BATCH_BYTES_MAX} bytes, unpacked");
    Problem::too_large(format!("{bounds}; {}", in_parts(uri)))
}

/// The command that sends a file in parts.
fn in_parts(uri: &Uri) -> String {
    let address = uri.path_and_query().map_or("", |address| address.as_str());
    format!("send a file in parts, as in split -l 10000 --filter=\"curl --data-binary @- 'http://…{address}'\" FILE")
}

/// A file of lines as `quorate produce` reads it: without a byte-order mark, and UTF-16 as UTF-8. Unmarked bytes stay as they are.
fn text(body: Bytes) -> Result<Bytes, Problem> {
    match Encoding::of(&body, true).unwrap_or(Encoding::Unmarked) {
        encoding @ (Encoding::Unmarked | Encoding::Utf8) => Ok(body.slice(encoding.mark_bytes()..)),
        Encoding::Utf16 { .. } | Encoding::Foreign(_) => decode_text(&body)
            .map(Bytes::from)
            .map_err(|error| Problem::malformed(format!("the body cannot be read line by line: {error}"))),
    }
}

/// The lines of a text as records, without their ends. A break at the end of the text begins no further line.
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

/// The offset of `If-Match: "42"`. `*` matches any end.
fn expected_end(headers: &HeaderMap) -> Result<Option<u64>, Problem> {
    let Some(value) = headers.get(IF_MATCH) else { return Ok(None) };
    let text = value.to_str().unwrap_or_default().trim();
    if text == "*" {
        return Ok(None);
    }
    let unquoted = text.strip_prefix('"').and_then(|text| text.strip_suffix('"')).unwrap_or(text);
    let offset = unquoted.bytes().all(|byte| byte.is_ascii_digit()).then(|| unquoted.parse().ok()).flatten();
    offset.map(Some).ok_or_else(|| {
        Problem::malformed("If-Match takes the offset at which the partition must end, as in If-Match: \"42\"")
    })
}

fn idempotency_key(headers: &HeaderMap) -> Result<Option<Vec<u8>>, Problem> {
    let Some(key) = headers.get("idempotency-key") else { return Ok(None) };
    if (1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key.len()) {
        return Ok(Some(key.as_bytes().to_vec()));
    }
    Err(Problem::malformed(format!("Idempotency-Key takes 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes")))
}

fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
