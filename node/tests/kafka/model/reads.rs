//! Compares each way to read with the model.

use std::{collections::BTreeMap, time::Duration};

use quorate::{ConsumedRecord, Name, OffsetQuery, PartitionId, Record, TimeKind, partition_of_key};
use quorate_kafka_protocol::messages::FetchRequest;
use quorate_record::{DecodeLimits, decode_batch};
use rand::RngExt;
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use super::{
    KEYS, Run, SECOND,
    log::{Entry, Seen},
};
use crate::{
    client::{PATIENCE, fetch},
    support::until,
};

/// The position and the mask of the flag of a marker in the header of a batch.
const CONTROL: (usize, u8) = (22, 0x20);

pub(super) fn group() -> Name {
    Name::parse("model").unwrap()
}

fn value(record: &Record) -> Option<String> {
    record.value.as_ref().map(|value| String::from_utf8(value.to_vec()).unwrap())
}

fn seen(records: Vec<ConsumedRecord>) -> Vec<Seen> {
    records.iter().map(|consumed| (consumed.offset, value(&consumed.record))).collect()
}

impl Run {
    pub(super) async fn compare(&mut self) {
        let mut offsets = Vec::new();
        for (index, log) in (0..).zip(self.logs.clone()) {
            let from = self.random.random_range(log.start..=log.end);
            for from in [log.start, from] {
                self.compare_records(index, from).await;
            }
            self.compare_newest(index).await;
            offsets.push((PartitionId { topic: self.topic.id, index }, Some(from)));
        }
        let key = KEYS[self.random.random_range(0..KEYS.len())];
        let time_ms = self.random.random_range(1..100);
        self.compare_time(time_ms).await;
        self.compare_key(key).await;
        self.compare_table(key).await;
        self.compare_lag(&offsets).await;
    }

    /// Returns the head and the body of the response.
    pub(super) async fn get(&self, path: &str) -> (String, String) {
        let mut stream = TcpStream::connect((self.http.host(), self.http.port())).await.unwrap();
        let mut response = String::new();
        stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n").as_bytes()).await.unwrap();
        timeout(PATIENCE, stream.read_to_string(&mut response)).await.unwrap().unwrap();
        response.split_once("\r\n\r\n").map(|(head, body)| (head.to_lowercase(), body.to_owned())).unwrap()
    }

    async fn get_records(&self, path: &str) -> Vec<Seen> {
        let (_, body) = self.get(&format!("/v1/topics/{}/{path}", self.topic.name)).await;
        let records =
            body.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()).filter(|line| line["status"] != 404);
        let offset = |record: &Value| record["offset"].as_u64().unwrap_or_else(|| panic!("{path}: {record}"));
        records.map(|record| (offset(&record), record["value"].as_str().map(str::to_owned))).collect()
    }

    pub(super) async fn compare_records(&mut self, partition: u32, from: u64) {
        let log = &self.logs[partition as usize];
        let expected = log.readable(from);
        let end = log.stable_end();
        let mut native = Vec::new();
        let mut position = from;
        while position < end {
            let read = self.sdk.read(&self.topic, partition, position, 200).await.unwrap();
            assert!(read.next_offset > position);
            position = read.next_offset;
            native.extend(seen(read.records));
        }
        assert_eq!(native, expected, "{partition}@{from}");
        assert_eq!(
            self.get_records(&format!("records?partition={partition}&from={from}")).await,
            expected,
            "{partition}@{from}"
        );
        for version in [4, 12] {
            assert_eq!(
                self.consume(version, partition, from..end).await,
                expected,
                "{partition}@{from}, version {version}"
            );
        }
    }

    pub(super) async fn compare_newest(&self, partition: u32) {
        const COUNT: usize = 3;
        let all = self.logs[partition as usize].readable(0);
        let newest = self.get_records(&format!("records?partition={partition}&from=-{COUNT}")).await;
        assert_eq!(newest, all[all.len().saturating_sub(COUNT)..], "{partition}");
    }

    /// Reads as a Kafka consumer. One of version 4 would deliver the markers at or after its position.
    async fn consume(&mut self, version: i16, partition: u32, offsets: std::ops::Range<u64>) -> Vec<Seen> {
        let mut position = offsets.start.cast_signed();
        let mut found = Vec::new();
        while position < offsets.end.cast_signed() {
            let request = fetch(&self.topic.name.to_string(), [(partition.cast_signed(), position)], PATIENCE);
            let mut response = self.kafka.call(version, &FetchRequest { isolation_level: 1, ..request }).await;
            let mut batches = response.responses[0].partitions[0].records.take().unwrap().into_bytes();
            let from = position;
            while !batches.is_empty() {
                let number = |at: usize| i32::from_be_bytes(batches[at..at + 4].try_into().unwrap());
                let base_offset = i64::from_be_bytes(batches[..8].try_into().unwrap());
                let length = number(8);
                let last_offset_delta = number(23);
                let batch = batches.split_to(12 + length as usize);
                position = base_offset + i64::from(last_offset_delta) + 1;
                if batch[CONTROL.0] & CONTROL.1 != 0 {
                    assert_eq!(base_offset < from, version == 4);
                    continue;
                }
                let records = decode_batch(batch, &DecodeLimits::default()).unwrap().map(Result::unwrap);
                found.extend(
                    records.filter(|at| at.offset >= from).map(|at| (at.offset.cast_unsigned(), value(&at.record))),
                );
            }
            assert!(position > from, "{response:?}");
        }
        found
    }

    /// As in Kafka, a lookup may find a marker or a record that is not committed.
    pub(super) async fn compare_time(&mut self, ms: i64) {
        let log = &self.logs[0];
        let name = &self.topic.name;
        let native = self.sdk.offset_by(name, 0, OffsetQuery::AtTime { ms }, TimeKind::Timestamp).await.unwrap();
        let first = log.committed().find(|entry| entry.timestamp_ms >= ms).map_or(log.end, |entry| entry.offset);
        assert!((log.start..=first).contains(&native), "{ms}: {native} in {log:?}");
        assert!(
            log.entries.iter().all(|entry| entry.offset != native || entry.timestamp_ms >= ms),
            "{ms}: {native} in {log:?}"
        );
        let (_, kafka, _) = crate::lookups::ask(&mut self.kafka, &name.to_string(), ms).await;
        assert_eq!(u64::try_from(kafka).unwrap_or(log.end), native);
        assert_eq!(
            self.get_records(&format!("records?partition=0&from=@{ms}&by=timestamp")).await,
            log.readable(native)
        );
    }

    pub(super) async fn compare_key(&self, key: &'static str) {
        let log = &self.logs[partition_of_key(key.as_bytes(), self.topic.config.partitions) as usize];
        let stream = self.sdk.key(&self.topic.name, key);
        let path = format!("/v1/topics/{}/keys/{key}", self.topic.name);
        if log.holds_back(Some(key)) {
            timeout(SECOND, stream.read()).await.unwrap_err();
            timeout(SECOND, stream.get()).await.unwrap_err();
            timeout(SECOND, self.get(&path)).await.unwrap_err();
            return;
        }
        let history: Vec<_> = log.committed().filter(|entry| entry.key == key).map(Entry::seen).collect();
        assert_eq!(seen(stream.read().await.unwrap().records), history, "{key}");
        assert_eq!(self.get_records(&format!("keys/{key}/records")).await, history, "{key}");
        assert_eq!(seen(stream.read_last().await.unwrap().records).last(), history.last(), "{key}");
        let (head, body) = self.get(&path).await;
        assert_eq!((!head.contains(" 404 ")).then_some(body), history.last().and_then(|last| last.1.clone()), "{key}");
        assert_eq!(head.contains("quorate-searched-partition:"), !self.options.has_key_index());
    }

    pub(super) async fn compare_table(&self, key: &str) {
        if self.logs.iter().any(|log| log.holds_back(None)) {
            timeout(SECOND, self.get_records("table")).await.unwrap_err();
            let (_, page) = self.get(&format!("/console/topics/{}", self.topic.name)).await;
            assert!(page.contains("An open transaction holds back"), "{page}");
            return;
        }
        let mut live: Vec<_> =
            self.logs.iter().flat_map(|log| log.latest().into_values()).filter(|entry| entry.value.is_some()).collect();
        live.sort_by_key(|entry| entry.timestamp_ms);
        let table: BTreeMap<_, _> = live.iter().map(|entry| (entry.key, entry.seen())).collect();
        assert_eq!(self.get_records(&format!("table?key={key}")).await, Vec::from_iter(table.get(key).cloned()));
        let all = Vec::from_iter(table.into_values());
        assert_eq!(self.get_records("table").await, all);
        assert_eq!(seen(self.sdk.table(&self.topic.name).await.unwrap().snapshot()), all);
    }

    async fn compare_lag(&self, offsets: &[(PartitionId, Option<u64>)]) {
        self.sdk.reset_group(&group(), offsets).await.unwrap();
        let lags = self.sdk.group_lag(&self.sdk.group(&group()).await.unwrap(), PATIENCE).await;
        for (log, (id, from)) in self.logs.iter().zip(offsets) {
            let expected = log.readable(from.unwrap()).last().map_or(0, |(last, _)| last + 1 - from.unwrap());
            assert_eq!(lags[id].records, expected, "{from:?} in {log:?}");
            assert!(expected > 0 || lags[id].time == Duration::ZERO);
        }
        // These use the offsets that the nodes report periodically.
        let total: u64 = lags.values().map(|lag| lag.records).sum();
        until("the API and the metrics report the lag", async || {
            let listed = self.get("/v1/groups").await.1;
            let metrics = self.get("/metrics").await.1;
            let series = metrics.lines().filter(|line| line.starts_with("quorate_consumer_group_lag{"));
            let sum: f64 = series.map(|line| line.rsplit_once(' ').unwrap().1.parse::<f64>().unwrap()).sum();
            (serde_json::from_str::<Value>(&listed).unwrap()[0]["lag"] == total && sum as u64 == total).then_some(())
        })
        .await;
        self.sdk.reset_group(&group(), &[(offsets[0].0, Some(1 << 60))]).await.unwrap();
        assert!(self.get("/v1/groups").await.1.contains(r#""lag":null"#));
        until("the metrics report the offset beyond the end", async || {
            self.get("/metrics").await.1.contains("group_offsets_beyond_end 1.0")
        })
        .await;
    }
}
