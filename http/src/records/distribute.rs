//! Routing of a request's records to their partitions, and the appends to them.

use std::{collections::BTreeMap, sync::Arc};

use axum::http::StatusCode;
use futures::{StreamExt, stream};
use quorate::{
    Append, Appended, Client, Error, ErrorCode, OffsetQuery, PartitionIndex, Record, TopicInfo, TopicName,
    partition_of_key,
};
use serde::Serialize;

use super::{decode::Parsed, expected_end::ExpectedEnd};
use crate::{
    budget::APPENDS_PER_REQUEST_MAX,
    caller::Caller,
    problem::{Effect, Partitions, Problem},
};

/// The maximum number of attempts to find the partition at one of the end offsets that a condition allows.
const ATTEMPTS_MAX: usize = 8;

/// The options of an append request.
#[derive(Debug, Default)]
pub(super) struct AppendOptions {
    pub(super) partition: Option<PartitionIndex>,
    pub(super) expected_end: ExpectedEnd,
    pub(super) idempotency_key: Option<Vec<u8>>,
}

/// The consecutive records appended to one partition.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct Part {
    partition: u32,
    /// The offset of the first record.
    offset: u64,
    /// The number of records.
    count: u64,
    /// True if an earlier attempt had already appended the records. They are stored only once.
    duplicate: bool,
}

impl Part {
    pub(super) fn last_offset(&self) -> u64 {
        self.offset + self.count - 1
    }
}

impl From<Appended> for Part {
    fn from(Appended { partition, first_offset, count, duplicate }: Appended) -> Self {
        Self { partition, offset: first_offset, count, duplicate }
    }
}

/// Appends records to their partitions.
pub(super) async fn distribute(
    caller: &Caller,
    found: &TopicInfo,
    options: &AppendOptions,
    records: Vec<Parsed>,
) -> Result<Vec<Part>, Problem> {
    let client = &caller.client;
    let topic = &found.name;
    let count = found.config.partitions;
    let is_free = |record: &Parsed| record.partition.is_none() && record.record.key.is_none();
    if options.partition.is_some() || records.iter().all(is_free) {
        let records = records.into_iter().map(|parsed| parsed.record).collect();
        return Ok(vec![append_to(client, topic, options, options.partition, records).await?]);
    }
    // A retry must send the same records to the same partitions.
    let of_the_others = options.idempotency_key.as_ref().map_or(0, |key| partition_of_key(key, count));
    let keyless = records.iter().position(|parsed| parsed.record.key.is_none());
    let mut parts = BTreeMap::<PartitionIndex, Vec<Record>>::new();
    for Parsed { record, partition } in records {
        let by_key = || record.key.as_ref().map(|key| partition_of_key(key, count));
        let partition = partition.or_else(by_key).unwrap_or(of_the_others);
        parts.entry(partition).or_default().push(record);
    }
    // A dump of a topic with more partitions must not be appended in part.
    if let Some(missing) = parts.keys().find(|partition| **partition >= count) {
        let detail = format!(
            "a record specifies partition {missing}, but the partition count of topic {topic} is {count}: omit the \
             partition field, or send all records to one partition with ?partition=0"
        );
        return Err(Problem::new(StatusCode::NOT_FOUND, "unknown-partition", detail));
    }
    if options.expected_end.is_given()
        && let Some((index, records)) = parts.pop_first()
    {
        if !parts.is_empty() {
            return Err(Problem::malformed(
                "a condition applies to one partition, but these records belong to several: specify one, as in \
                 ?partition=0",
            ));
        }
        return Ok(vec![append_to(client, topic, options, Some(index), records).await?]);
    }
    let known = Arc::new(found.clone());
    let appends: Vec<_> = parts
        .into_iter()
        .map(|(index, records)| {
            (index, prepare(client, topic, options, Some(index), records).known_topic(known.clone()))
        })
        .collect();
    // An invalid record must fail the request before any partition is written. A single append validates itself.
    let mut _turn = None;
    if appends.len() > 1 {
        let topic_options = client.topic_options(found).await?;
        if let Some(index) = keyless.filter(|_| topic_options.is_compacted()) {
            return Err(Problem::malformed(format!(
                "record {} of the request has no key, but topic {topic} is compacted: give each record a key",
                index + 1
            )));
        }
        appends.iter().try_for_each(|(_, append)| append.check_for(&topic_options))?;
        _turn = Some(caller.appends.claim(appends.len()).await?);
    }
    let sent = appends.into_iter().map(async |(index, append)| (index, send(client, topic, Some(index), append).await));
    let mut appended = Vec::new();
    let mut failed = None;
    let mut partitions = Partitions::default();
    let mut results: Vec<_> =
        stream::iter(Vec::from_iter(sent)).buffer_unordered(APPENDS_PER_REQUEST_MAX).collect().await;
    results.sort_unstable_by_key(|(index, _)| *index);
    for (index, part) in results {
        match part {
            Ok(part) => {
                partitions.appended.push(index);
                appended.push(part);
            }
            // An unknown outcome takes precedence over other errors.
            Err(problem) if problem.outcome == Effect::Unknown => {
                partitions.unknown.push(index);
                failed = Some(problem);
            }
            Err(problem) => {
                partitions.refused.push(index);
                failed = failed.or(Some(problem));
            }
        }
    }
    match failed {
        None => Ok(appended),
        Some(problem) if appended.is_empty() => Err(problem),
        Some(problem) => Err(partly(problem, partitions, options.idempotency_key.is_some())),
    }
}

/// Builds the error for a request that was appended to only some of its partitions.
fn partly(mut problem: Problem, partitions: Partitions, has_key: bool) -> Problem {
    let told = [
        (&partitions.appended, "were appended"),
        (&partitions.unknown, "may have been appended"),
        (&partitions.refused, "were not appended"),
    ];
    let told = told.into_iter().filter(|(indexes, _)| !indexes.is_empty()).map(|(indexes, what)| {
        let indexes: Vec<_> = indexes.iter().map(PartitionIndex::to_string).collect();
        format!("the records for partition {} {what}", indexes.join(", "))
    });
    let there = format!("{}; {}", problem.detail, told.collect::<Vec<_>>().join("; "));
    if !has_key {
        // With a retryable status, `curl --retry` would append duplicates.
        let detail = format!(
            "{there}: resend only the records that were not appended; with an Idempotency-Key, the whole request can \
             be retried safely"
        );
        problem = Problem::new(StatusCode::CONFLICT, "partly-appended", detail);
    } else if problem.retryable {
        problem.detail = format!("{there}: retry the whole request with the same Idempotency-Key");
    } else {
        problem.detail = there;
    }
    problem.outcome = Effect::Unknown;
    problem.partitions = Some(Box::new(partitions));
    problem
}

/// Appends records to one partition: all of them, or none.
pub(super) async fn append_to(
    client: &Client,
    topic: &TopicName,
    options: &AppendOptions,
    partition: Option<PartitionIndex>,
    mut records: Vec<Record>,
) -> Result<Part, Problem> {
    let condition = &options.expected_end;
    let mut found = None;
    let may_retry = condition.is_ambiguous();
    for _ in 0..ATTEMPTS_MAX {
        let records = if may_retry { records.clone() } else { std::mem::take(&mut records) };
        let mut append = prepare(client, topic, options, partition, records);
        if let Some(end) = condition.to_check(found)? {
            append = append.expect_end(end);
        }
        match send(client, topic, partition, append).await {
            Err(Problem { end_offset: Some(end), .. }) if may_retry && condition.allows(end) => found = Some(end),
            // The leader's message would name an offset that was only a guess.
            Err(problem @ Problem { end_offset: Some(end), .. }) if may_retry => {
                return Err(
                    problem.with_detail(format!("the partition ends at {end}, which the condition does not allow"))
                );
            }
            sent => return sent,
        }
    }
    Err(Problem::overloaded("other writers changed the partition while the condition was checked: retry the request"))
}

fn prepare(
    client: &Client,
    topic: &TopicName,
    options: &AppendOptions,
    partition: Option<PartitionIndex>,
    records: Vec<Record>,
) -> Append {
    let mut append = client.append(topic).records(records);
    if let Some(partition) = partition {
        append = append.partition(partition);
    }
    if let Some(key) = &options.idempotency_key {
        append = append.idempotency_key(key.clone());
    }
    append
}

async fn send(
    client: &Client,
    topic: &TopicName,
    partition: Option<PartitionIndex>,
    append: Append,
) -> Result<Part, Problem> {
    match append.await {
        Ok(appended) => Ok(appended.into()),
        Err(error) => Err(refused(client, topic, partition, error).await),
    }
}

/// Converts an append error, adding the actual end offset after a mismatch.
async fn refused(client: &Client, topic: &TopicName, partition: Option<PartitionIndex>, error: Error) -> Problem {
    let partition = error.partition().or(partition).unwrap_or_default();
    let is_mismatch = error.code() == Some(ErrorCode::EndOffsetMismatch);
    let problem = Problem::from(error);
    if !is_mismatch {
        return problem;
    }
    match client.offset(topic, partition, OffsetQuery::Last).await {
        Ok(end) => problem.with_end(end),
        Err(_) => problem,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_appended_in_part_is_repeated_only_with_a_key() {
        let partitions = Partitions { appended: vec![2], unknown: vec![0, 3], refused: vec![1] };
        let told = |has_key| partly(Problem::overloaded("the node is busy"), partitions.clone(), has_key);
        assert_eq!(
            [told(true), told(false)].map(|problem| (problem.status, problem.retryable)),
            [(429, true), (409, false)]
        );
        let Problem { detail, outcome, .. } = told(false);
        assert!(detail.contains("partition 0, 3 may have been appended") && outcome == Effect::Unknown, "{detail}");
        assert!(!partly(Problem::too_large("no"), partitions.clone(), true).detail.contains("retry"));
    }
}
