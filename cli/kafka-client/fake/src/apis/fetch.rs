//! Fetch, with sessions. Unlike in Kafka, a session ends with its connection.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_kafka_protocol::{ErrorCode, messages::*};

use crate::{
    cluster::{Cluster, TopicKey},
    log::{Batch, Log},
};

/// The partitions of the current fetch, which the next one inherits if `id` is not 0.
#[derive(Default)]
pub(crate) struct FetchSession {
    id: i32,
    next_epoch: i32,
    eviction_count: u64,
    partitions: BTreeMap<(TopicKey, i32), Cached>,
    /// The last position that was given to a partition.
    position: u64,
}

#[derive(Default)]
struct Cached {
    request: FetchRequestPartition,
    /// The order in which partitions are read. One that returns records moves to the end.
    position: u64,
    /// The last reported high watermark and log start. Kafka does not track the last stable offset.
    reported: Option<[i64; 2]>,
}

impl FetchSession {
    /// Applies a request to the session. Returns the response if nothing is to be read.
    pub(crate) fn begin(&mut self, cluster: &Cluster, request: &FetchRequest) -> Option<FetchResponse> {
        let failed = |error_code| Some(FetchResponse { error_code, ..Default::default() });
        if request.session_epoch <= 0 {
            let is_granted = request.session_epoch == 0 && !cluster.declines_sessions && cluster.throttle.is_zero();
            let id = if is_granted { self.id + 1 } else { 0 };
            *self = Self { id, eviction_count: cluster.eviction_count, ..Self::default() };
        } else if self.id == 0 || request.session_id != self.id || self.eviction_count != cluster.eviction_count {
            return failed(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        } else if request.session_epoch != self.next_epoch {
            return failed(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        }
        self.next_epoch += 1;
        for topic in &request.topics {
            let key = TopicKey { id: topic.topic_id, name: topic.topic.clone() };
            for partition in &topic.partitions {
                self.position += 1;
                let new = Cached { position: self.position, ..Cached::default() };
                self.partitions.entry((key.clone(), partition.partition)).or_insert(new).request = partition.clone();
            }
        }
        for topic in &request.forgotten_topics_data {
            let key = TopicKey { id: topic.topic_id, name: topic.topic.clone() };
            topic.partitions.iter().for_each(|index| _ = self.partitions.remove(&(key.clone(), *index)));
        }
        let throttle_time_ms = cluster.throttle.as_millis() as i32;
        (throttle_time_ms > 0).then(|| FetchResponse { throttle_time_ms, session_id: self.id, ..Default::default() })
    }

    /// Returns true if a partition has records or an error.
    pub(crate) fn is_ready(&self, cluster: &Cluster, broker: usize, request: &FetchRequest) -> bool {
        self.partitions.iter().any(|((topic, _), cached)| {
            let log = find(cluster, broker, topic, &cached.request);
            !log.is_ok_and(|log| visible(log, &cached.request, request.isolation_level).is_empty())
        })
    }

    pub(crate) fn respond(&mut self, cluster: &Cluster, broker: usize, request: &FetchRequest) -> FetchResponse {
        let mut ordered: Vec<_> = self.partitions.iter_mut().collect();
        ordered.sort_by_key(|(_, cached)| cached.position);
        let limit = cluster.response_bytes_max.unwrap_or(usize::MAX).min(request.max_bytes as usize);
        let mut used = 0;
        let mut responses: Vec<FetchResponseTopic> = Vec::new();
        for ((topic, index), cached) in ordered {
            let size_max = limit.saturating_sub(used).min(cached.request.partition_max_bytes as usize);
            let found = match find(cluster, broker, topic, &cached.request) {
                Ok(log) => read(log, &cached.request, request.isolation_level, size_max, used == 0),
                Err(error_code) => FetchResponsePartition {
                    partition_index: *index,
                    error_code,
                    high_watermark: -1,
                    ..Default::default()
                },
            };
            let size = found.records.as_ref().map_or(0, |records| records.len());
            used += size;
            if size > 0 {
                self.position += 1;
                cached.position = self.position;
            }
            let offsets = [found.high_watermark, found.log_start_offset];
            if cached.reported.replace(offsets) == Some(offsets) && size == 0 && found.error_code == ErrorCode::NONE {
                continue;
            }
            match responses.last_mut() {
                Some(last) if last.topic_id == topic.id && last.topic == topic.name => last.partitions.push(found),
                _ => {
                    let partitions = vec![found];
                    responses.push(FetchResponseTopic { topic: topic.name.clone(), topic_id: topic.id, partitions });
                }
            }
        }
        FetchResponse { session_id: self.id, responses, ..Default::default() }
    }
}

fn find<'a>(
    cluster: &'a Cluster,
    broker: usize,
    topic: &TopicKey,
    request: &FetchRequestPartition,
) -> Result<&'a Log, ErrorCode> {
    let log = cluster.led_log(broker, topic, request.partition, request.current_leader_epoch)?;
    let is_in_range = (log.start..=log.end).contains(&(request.fetch_offset as u64));
    if is_in_range { Ok(log) } else { Err(ErrorCode::OFFSET_OUT_OF_RANGE) }
}

fn visible<'a>(log: &'a Log, request: &FetchRequestPartition, isolation_level: i8) -> &'a [Batch] {
    let end = if isolation_level == 0 { log.end } else { log.bounds().last_stable };
    let rest = &log.batches[log.batches.partition_point(|batch| batch.last < request.fetch_offset as u64)..];
    &rest[..rest.partition_point(|batch| batch.last < end)]
}

/// Reads up to exactly `size_max` bytes. A larger first batch is whole if it `is_first` in the response, or omitted.
fn read(
    log: &Log,
    request: &FetchRequestPartition,
    isolation_level: i8,
    size_max: usize,
    is_first: bool,
) -> FetchResponsePartition {
    let batches = visible(log, request, isolation_level);
    let mut left = match batches.first() {
        Some(first) if first.bytes.len() > size_max => first.bytes.len() * usize::from(is_first),
        _ => size_max,
    };
    let mut parts: Vec<Bytes> = Vec::new();
    let mut end = 0;
    for batch in batches {
        if left == 0 {
            break;
        }
        let part = batch.bytes.slice(..left.min(batch.bytes.len()));
        left -= part.len();
        parts.push(part);
        end = batch.last + 1;
    }
    let overlapping =
        log.aborted.iter().filter(|found| found.marker >= request.fetch_offset as u64 && found.first < end);
    let aborted = overlapping.map(|found| FetchResponseAbortedTransaction {
        producer_id: found.producer_id,
        first_offset: found.first as i64,
    });
    FetchResponsePartition {
        partition_index: request.partition,
        high_watermark: log.end as i64,
        last_stable_offset: log.bounds().last_stable as i64,
        log_start_offset: log.start as i64,
        aborted_transactions: (isolation_level != 0).then(|| aborted.collect()),
        records: Some(parts.into()),
        ..Default::default()
    }
}
