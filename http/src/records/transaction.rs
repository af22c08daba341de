//! The endpoint that appends records to several topics in one transaction.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    time::Duration,
};

use axum::{
    body::{Body, Bytes},
    extract::State,
    http::{HeaderMap, StatusCode, Uri},
    response::Response,
};
use parking_lot::Mutex;
use quorate::{
    AbortCause, Client, ErrorCode, Grant, NamePattern, ProducerRecord, TopicInfo, TopicName, TransactionError,
    TransactionalId, TransactionalProducerBuilder, Written, limits::BATCH_BYTES_MAX,
};
use quorate_views::parse_addressed_record;
use ring::rand::{SystemRandom, generate};
use serde::Serialize;

use super::{
    append::{RECORD_OVERHEAD, RECORDS_MAX, now_ms, text},
    decode, json,
    position::unknown_partition,
    receive,
};
use crate::{
    Shared,
    caller::Caller,
    problem::{Effect, Problem},
    query::{self, Query},
};

/// The maximum number of ids that are kept for reuse.
const SPARE_IDS_MAX: usize = 256;
/// The time for which the transaction of a node that has failed holds readers back.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(30);
/// The maximum number of topics in a request.
const TOPICS_MAX: usize = 100;
/// An estimate of the memory that a partition of a transaction uses in addition to its records.
const PARTITION_OVERHEAD: usize = 8 << 10;

/// Generated transactional ids whose transaction was committed. A new id for each request would displace the idle ids
/// and producers of applications.
#[derive(Debug, Default)]
pub(crate) struct SpareIds(Mutex<Vec<String>>);

impl SpareIds {
    fn take(&self) -> Result<String, Problem> {
        if let Some(id) = self.0.lock().pop() {
            return Ok(id);
        }
        let random =
            generate(&SystemRandom::new()).map_err(|_| Problem::internal("no random numbers are available"))?;
        Ok(format!("{}{:016x}", quorate::TransactionalId::HTTP_PREFIX, u64::from_le_bytes(random.expose())))
    }

    fn release(&self, id: &str) {
        let mut ids = self.0.lock();
        if ids.len() < SPARE_IDS_MAX {
            ids.push(id.to_owned());
        }
    }
}

/// A committed transaction.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct Committed {
    /// The transactional id.
    transactional_id: String,
    /// One entry per partition.
    appended: Vec<CommittedPart>,
}

/// The records of a transaction in one partition. Other records may lie between them.
#[derive(Debug, Serialize, utoipa::ToSchema)]
struct CommittedPart {
    topic: String,
    partition: u32,
    /// The offset of the first record.
    offset: u64,
    /// The offset of the last record.
    last_offset: u64,
    /// The number of records.
    count: u64,
}

/// Write a transaction
///
/// Appends records to any topics and partitions atomically: readers see all of them or none. Each line of the body is a
/// record as a JSON object with the field `topic`. The user needs the permission `append` on the topics and `write` on
/// the transactional id.
#[utoipa::path(
    post,
    path = "/v1/transactions",
    tag = "records",
    params(
        ("transactional_id" = Option<String>, Query, description = "The transactional id. A request aborts an \
             unfinished one with the same id. Default: a generated id that starts with `quorate-http-`"),
        ("json_values" = Option<bool>, Query, description = "Accept JSON objects, arrays, numbers and booleans as values"),
        ("timeout" = Option<String>, Query, description = "The time after which the transaction is aborted if it is \
             still open. Default: `30s`"),
    ),
    request_body(content = String, content_type = "application/x-ndjson", description =
        "One or more records, such as `{\"topic\":\"orders\",\"value\":\"paid\"}`"),
    responses(
        (status = 200, description = "The transaction was committed", body = Committed),
        (status = 404, description = "A topic or partition does not exist"),
        (status = 409, description = "A newer request or producer has the same transactional id, or a limit was \
             reached"),
        (status = 501, description = "A node runs a version without transactions"),
        (status = 503, description = "The transaction was aborted or could not begin: retry it"),
        (status = 504, description = "The request timed out; if `outcome` is `unknown`, the transaction may be \
             committed"),
        (status = "default", description = "Any other error", body = Problem, content_type = "application/problem+json"),
    )
)]
pub(super) async fn write(
    State(shared): State<Shared>,
    caller: Caller,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let query = Query::read(&uri, &["transactional_id", "timeout", "json_values"])?;
    let timeout = query.parsed::<humantime::Duration>("timeout", "a duration such as 30s")?;
    if headers.contains_key("idempotency-key") {
        return Err(Problem::malformed("a transaction does not support Idempotency-Key: omit the header"));
    }
    let given = query.text("transactional_id")?;
    let id = given.map_or_else(|| shared.spare_ids.take(), |id| Ok(id.to_owned()))?;
    let id = TransactionalId::parse(&id).map_err(|error| Problem::malformed(error.to_string()))?;
    let builder = caller.client.transactional(id.as_str()).timeout(timeout.map_or(TIMEOUT_DEFAULT, Into::into));
    let build = async |builder: TransactionalProducerBuilder| {
        builder.build().await.map_err(|error| without_effect(error.into()))
    };
    // Have the cluster reject an unauthorized request before the body uses any memory. Other requests must not fence
    // a producer before their body is known to be valid.
    if !caller.client.own_rights().await?.hold(&Grant::transactions(NamePattern::Exactly(id.as_name().clone()))) {
        build(builder.clone()).await?;
    }
    let too_large = || {
        Problem::too_large(format!(
            "a transaction over HTTP is limited to {RECORDS_MAX} records and {BATCH_BYTES_MAX} uncompressed bytes: \
             write a larger one with the SDK or `quorate produce TOPIC --atomic`"
        ))
    };
    let mut received = receive(&caller.bytes, &headers, body, BATCH_BYTES_MAX, too_large).await?;
    let bytes = text(std::mem::take(&mut received.bytes))?;
    let count = decode::lines(&bytes, false).count();
    if count > RECORDS_MAX {
        return Err(too_large());
    }
    received.reserve(&caller.bytes, bytes.len(), count * RECORD_OVERHEAD).await?;
    let topics = parse(&caller.client, &bytes, query.flag("json_values")?).await?;
    let partition_count: usize =
        topics.iter().map(|(topic, records)| records.len().min(topic.config.partitions as usize)).sum();
    received
        .reserve(&caller.bytes, bytes.len(), count * RECORD_OVERHEAD + partition_count * PARTITION_OVERHEAD)
        .await?;
    let mut producer = build(builder).await?;
    let writing = async {
        let mut transaction = producer.begin();
        for (topic, records) in topics {
            for ProducerRecord { partition, record } in records {
                match partition {
                    Some(partition) => transaction.send_to(&topic.name, partition, record).await?,
                    None => transaction.send(&topic.name, record).await?,
                }
            }
        }
        transaction.commit().await
    };
    let written = writing.await.map_err(|error| problem(&error, id.as_str()))?;
    if given.is_none() {
        shared.spare_ids.release(id.as_str());
    }
    json(&Committed {
        transactional_id: id.as_str().to_owned(),
        appended: written.into_iter().map(CommittedPart::from).collect(),
    })
}

/// Returns the records of each topic. Mistakes are found here, before the transaction begins and fences another one.
async fn parse(
    client: &Client,
    body: &Bytes,
    has_json_values: bool,
) -> Result<Vec<(TopicInfo, Vec<ProducerRecord>)>, Problem> {
    let mut topics = BTreeMap::<TopicName, (TopicInfo, Vec<_>)>::new();
    let now_ms = now_ms();
    for (number, line) in decode::lines(body, has_json_values) {
        let at_line = |mut problem: Problem| {
            problem.detail.insert_str(0, &format!("line {number}: "));
            problem
        };
        let (name, record) =
            parse_addressed_record(&line, now_ms).map_err(|error| decode::malformed(number, error, ""))?;
        let missing = || Problem::malformed("the record has no topic: add a field such as \"topic\":\"orders\"");
        let name = name.ok_or_else(missing).and_then(|name| query::topic(&name)).map_err(at_line)?;
        let is_full = topics.len() == TOPICS_MAX;
        let (topic, records) = match topics.entry(name) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(_) if is_full => {
                return Err(Problem::too_large(format!(
                    "a transaction over HTTP is limited to {TOPICS_MAX} topics: write a larger one with the SDK"
                )));
            }
            Entry::Vacant(entry) => {
                let mut topic = client.topic(entry.key()).await.map_err(|error| at_line(error.into()))?;
                topic.partitions = Vec::new();
                entry.insert((topic, Vec::new()))
            }
        };
        if let Some(partition) = record.partition.filter(|partition| *partition >= topic.config.partitions) {
            return Err(at_line(unknown_partition(topic, partition)));
        }
        records.push(record);
    }
    if topics.is_empty() {
        return Err(Problem::malformed("the body contains no records: send at least one"));
    }
    Ok(topics.into_values().collect())
}

/// Marks an error from before the first record. Its own outcome does not matter to the client.
fn without_effect(problem: Problem) -> Problem {
    match problem.outcome {
        Effect::None => problem,
        Effect::Unknown => {
            Problem::not_ready("the transaction could not begin, because its coordinator did not respond: retry it")
        }
    }
}

fn problem(error: &TransactionError, id: &str) -> Problem {
    let mut problem = match (error, error.code()) {
        (TransactionError::Unknown(_), _) => Problem::new(
            StatusCode::GATEWAY_TIMEOUT,
            "unknown-outcome",
            format!(
                "{error}; `quorate transaction describe -- {}` shows the outcome",
                quorate_cluster_config::shell_quoted(id)
            ),
        ),
        _ if error.is_retryable() => {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "transaction-aborted", format!("{error}; retry the request"))
        }
        (TransactionError::Aborted(AbortCause::Request(cause)), None) => {
            Problem::from(cause.clone()).with_detail(error.to_string())
        }
        (_, code) => {
            let (status, kind) = crate::problem_type(code.unwrap_or(ErrorCode::InvalidRequest));
            Problem::new(status, kind, error.to_string())
        }
    };
    problem.code = error.code().map(|code| format!("{code:?}"));
    problem.outcome = if error.has_no_side_effects() { Effect::None } else { Effect::Unknown };
    problem
}

impl From<Written> for CommittedPart {
    fn from(written: Written) -> Self {
        let Written { topic, partition, first_offset, last_offset, record_count, .. } = written;
        Self { topic: topic.to_string(), partition, offset: first_offset, last_offset, count: record_count }
    }
}
