//! The endpoint that returns the current value of each key. The SDK's table reads the topic, and reloads a partition
//! whose deletes it may have missed.

use std::{cmp::Reverse, mem::take};

use axum::{
    body::{Body, Bytes},
    http::{StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use quorate::{Client, ConsumedRecord, ErrorCode, PartitionIndex, TopicName};
use quorate_views::RecordView;

use super::{encode::PIECE_BYTES, position, stream};
use crate::{
    budget::{ReadersBudget, ReadersClaim},
    caller::Caller,
    problem::Problem,
    query::{self, InPath, Query},
};

/// The size of each fetch.
const FETCH_BYTES: usize = 64 << 10;
/// The number of small tables that fit into the readers' share of the budget.
const SMALL_TABLES_MAX: usize = 8;

/// Get the current value of each key
///
/// Returns the last record of each key as one JSON object per line, sorted by key. Keys whose last record is a
/// tombstone are omitted. The result reflects all appends that were acknowledged before the request, so it may wait for
/// an open transaction. Each request reads the whole topic, and the result must fit into half of
/// `limits.http_bytes_in_flight`.
#[utoipa::path(
    get,
    path = "/v1/topics/{topic}/table",
    tag = "records",
    params(
        ("topic" = String, Path, description = "The topic name, such as `orders`, or `shop:orders` for a topic in a \
             stream"),
        ("partition" = Option<u32>, Query, description = "The partition. Default: all"),
        ("key" = Option<String>, Query, description = "Return only the record of this key"),
    ),
    responses(
        (status = 200, description = "The records", content_type = "application/x-ndjson"),
        (status = 404, description = "The topic, partition or key does not exist", body = Problem, content_type = "application/problem+json"),
        (status = 422, description = "The table is too large", body = Problem, content_type = "application/problem+json"),
        (status = "default", description = "Any other error", body = Problem, content_type = "application/problem+json"),
    )
)]
pub(super) async fn table(caller: Caller, InPath(topic): InPath<String>, uri: Uri) -> Result<Response, Problem> {
    let topic = query::topic(&topic)?;
    let query = Query::read(&uri, &["partition", "key"])?;
    let only = query.parsed("partition", "a partition number, starting at 0")?;
    let info = caller.client.topic(&topic).await?;
    let partitions = position::partitions(&info, only)?;
    caller.client.wait_until_readable(&info, &partitions).await?;
    let key = query.bytes("key");
    let (records, claim) = load(&caller.read_bytes, &caller.client, &topic, &partitions, key).await?;
    if key.is_some() && records.is_empty() {
        let detail = format!("topic {topic} has no value for this key");
        return Err(Problem::new(StatusCode::NOT_FOUND, "unknown-record", detail));
    }
    let misplaced = quorate_views::misplaced_keys(&records, info.config.partitions);
    let name = topic.to_string();
    let misplaced = (misplaced > 0).then_some([("quorate-misplaced-keys", misplaced)]);
    let measure = move || (records.iter().map(|record| view(&name, record).json_size() + 1).sum::<usize>(), records);
    let (size, records) = caller.read_bytes.decode(measure).await?;
    let headers = [
        (header::CONTENT_TYPE, "application/x-ndjson".to_owned()),
        (header::CACHE_CONTROL, "no-store".to_owned()),
        (header::CONTENT_LENGTH, size.to_string()),
    ];
    Ok((headers, misplaced, body(topic.to_string(), records, size, claim)).into_response())
}

/// Loads a table whose size is not known in advance. A small one loads within a part of the readers' share. Larger ones
/// load again with the overdraft, and so one at a time, without blocking ordinary reads.
async fn load(
    budget: &ReadersBudget,
    client: &Client,
    topic: &TopicName,
    partitions: &[PartitionIndex],
    key: Option<&[u8]>,
) -> Result<(Vec<ConsumedRecord>, ReadersClaim), Problem> {
    let attempt = async |bytes_max: usize| {
        // A reload needs as much again.
        let mut claim = budget.claim(2 * bytes_max).await?;
        let mut records = Vec::new();
        let mut bytes = 0;
        // One at a time: a consumer holds whole batches of each of its partitions.
        for partition in partitions {
            let builder = client.table(topic).partitions(vec![*partition]).key(key).fetch_bytes(FETCH_BYTES);
            let table = match builder.bytes_max(bytes_max.saturating_sub(bytes)).await {
                Err(error) if error.code() == Some(ErrorCode::LimitReached) => return Ok(None),
                loaded => loaded?,
            };
            bytes += table.bytes();
            records.extend(table.snapshot());
        }
        // Of several partitions with a key, the latest record counts, as in a table of all partitions.
        records.sort_by(|left, right| {
            let age = |entry: &ConsumedRecord| Reverse((entry.record.timestamp_ms, entry.partition));
            (&left.record.key, age(left)).cmp(&(&right.record.key, age(right)))
        });
        records.dedup_by(|older, latest| older.record.key == latest.record.key);
        claim.shrink(bytes + 4 * PIECE_BYTES);
        Ok::<_, Problem>(Some((records, claim)))
    };
    if let Some(loaded) = attempt(budget.bytes_max() / SMALL_TABLES_MAX / 2).await? {
        return Ok(loaded);
    }
    attempt(budget.bytes_max()).await?.ok_or_else(|| {
        let detail = format!(
            "the table of topic {topic} needs more than {} bytes, which is half of limits.http_bytes_in_flight; raise \
             that setting, request one partition with ?partition=, or use quorate table",
            budget.bytes_max()
        );
        Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "table-too-large", detail)
    })
}

fn view<'a>(topic: &'a str, consumed: &'a ConsumedRecord) -> RecordView<'a> {
    RecordView { topic, partition: consumed.partition, offset: consumed.offset, record: &consumed.record }
}

/// Returns a body of `size` bytes that encodes the records while it is sent.
fn body(topic: String, records: Vec<ConsumedRecord>, size: usize, claim: ReadersClaim) -> Body {
    stream::limited(size, move |client| async move {
        let _claim = claim;
        let mut text = String::new();
        for record in records {
            for piece in view(&topic, &record).json_pieces(PIECE_BYTES) {
                text.push_str(&piece);
                if text.len() >= PIECE_BYTES && !stream::send(&client, Bytes::from(take(&mut text))).await {
                    return;
                }
            }
            text.push('\n');
        }
        stream::send(&client, text.into()).await;
    })
}
