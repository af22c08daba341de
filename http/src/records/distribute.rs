//! Appends the records of a request to the partitions that they belong to.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use futures::future::join_all;
use quorate::{
    Append, Appended, Client, Error, ErrorCode, OffsetQuery, PartitionIndex, Record, TopicName, partition_of_key,
};
use serde::Serialize;

use super::decode::Parsed;
use crate::problem::{Effect, Partitions, Problem};

/// What a request says besides its records.
#[derive(Debug, Default)]
pub(super) struct Wishes {
    pub(super) partition: Option<PartitionIndex>,
    /// The end that the partition must have.
    pub(super) expected_end: Option<u64>,
    pub(super) idempotency_key: Option<Vec<u8>>,
}

/// The records that went to one partition, one after the other.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub(super) struct Part {
    partition: u32,
    /// The offset of the first record.
    offset: u64,
    /// How many there are.
    count: u64,
    /// Whether an earlier try had already appended them. They are there once.
    duplicate: bool,
}

/// Appends records to the partitions of a topic that they belong to. `count` is how many it has.
pub(super) async fn distribute(
    client: &Client,
    (topic, count): (&TopicName, u32),
    wishes: &Wishes,
    records: Vec<Parsed>,
) -> Result<Vec<Part>, Problem> {
    let is_free = |record: &Parsed| record.partition.is_none() && record.record.key.is_none();
    if wishes.partition.is_some() || records.iter().all(is_free) {
        let records = records.into_iter().map(|parsed| parsed.record).collect();
        return Ok(vec![append_to(client, topic, wishes, wishes.partition, records).await?]);
    }
    // A retry must send the same records to the same partitions.
    let of_the_others = wishes.idempotency_key.as_ref().map_or(0, |key| partition_of_key(key, count));
    let mut parts = BTreeMap::<PartitionIndex, Vec<Record>>::new();
    for Parsed { record, partition } in records {
        let by_key = || record.key.as_ref().map(|key| partition_of_key(key, count));
        let partition = partition.or_else(by_key).unwrap_or(of_the_others);
        parts.entry(partition).or_default().push(record);
    }
    // A dump of a topic with more partitions must not be appended in part.
    if let Some(missing) = parts.keys().find(|partition| **partition >= count) {
        let detail = format!(
            "a record names partition {missing}, and topic {topic} has only {count}: leave out the field partition, or send all records to one with ?partition=0"
        );
        return Err(Problem::new(StatusCode::NOT_FOUND, "unknown-partition", detail));
    }
    if wishes.expected_end.is_some() && parts.len() > 1 {
        return Err(Problem::malformed(
            "If-Match is about one partition, and these records belong to several: name it, as in ?partition=0",
        ));
    }
    let appends: Vec<_> = parts
        .into_iter()
        .map(|(index, records)| (index, prepare(client, topic, wishes, Some(index), records)))
        .collect();
    // One record that is too large must not let the other partitions have theirs. A single append checks itself.
    if appends.len() > 1 {
        appends.iter().try_for_each(|(_, append)| append.check())?;
    }
    let sent = appends.into_iter().map(async |(index, append)| (index, send(client, topic, Some(index), append).await));
    let (mut appended, mut failed, mut partitions) = (Vec::new(), None, Partitions::default());
    for (index, part) in join_all(sent).await {
        match part {
            Ok(part) => {
                partitions.appended.push(index);
                appended.push(part);
            }
            // The worst is told: what may have been appended.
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
        Some(problem) => Err(partly(problem, partitions, wishes.idempotency_key.is_some())),
    }
}

/// Some partitions have their records, and some do not.
fn partly(mut problem: Problem, partitions: Partitions, has_key: bool) -> Problem {
    let told = [
        (&partitions.appended, "are appended"),
        (&partitions.unknown, "may be appended"),
        (&partitions.refused, "are not appended"),
    ];
    let told = told.into_iter().filter(|(indexes, _)| !indexes.is_empty()).map(|(indexes, what)| {
        let indexes: Vec<_> = indexes.iter().map(PartitionIndex::to_string).collect();
        format!("the records for partition {} {what}", indexes.join(", "))
    });
    let there = format!("{}; {}", problem.detail, told.collect::<Vec<_>>().join("; "));
    if !has_key {
        // Of a status that is worth another try, `curl --retry` would append them once more.
        let detail = format!(
            "{there}: send again only what is not appended, and next time an Idempotency-Key, with which all may be repeated"
        );
        problem = Problem::new(StatusCode::CONFLICT, "partly-appended", detail);
    } else if problem.retryable {
        problem.detail = format!("{there}: repeat the whole request, with the same Idempotency-Key");
    } else {
        problem.detail = there;
    }
    (problem.outcome, problem.partitions) = (Effect::Unknown, Some(Box::new(partitions)));
    problem
}

/// Appends records to one partition: all of them, or none.
pub(super) async fn append_to(
    client: &Client,
    topic: &TopicName,
    wishes: &Wishes,
    partition: Option<PartitionIndex>,
    records: Vec<Record>,
) -> Result<Part, Problem> {
    send(client, topic, partition, prepare(client, topic, wishes, partition, records)).await
}

fn prepare(
    client: &Client,
    topic: &TopicName,
    wishes: &Wishes,
    partition: Option<PartitionIndex>,
    records: Vec<Record>,
) -> Append {
    let mut append = client.append(topic).records(records);
    if let Some(partition) = partition {
        append = append.partition(partition);
    }
    if let Some(end) = wishes.expected_end {
        append = append.expect_end(end);
    }
    if let Some(key) = &wishes.idempotency_key {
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
        Ok(Appended { partition, first_offset, count, duplicate }) => {
            Ok(Part { partition, offset: first_offset, count, duplicate })
        }
        Err(error) => Err(refused(client, topic, partition, error).await),
    }
}

/// Who expected another end is told the real one.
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
        assert!(detail.contains("partition 0, 3 may be appended") && outcome == Effect::Unknown, "{detail}");
        assert!(!partly(Problem::too_large("no"), partitions.clone(), true).detail.contains("repeat"));
    }
}
