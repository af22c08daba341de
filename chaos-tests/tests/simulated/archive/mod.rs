//! The archive in a directory.

mod backup;
mod mistakes;
mod tiering;
mod upkeep;

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use quorate::{
    ArchivePoint, ArchiveRequest, Client, Isolation, Name, PartitionId, Position, Record, RestorePlan, RestoreRequest,
    RestoreTopicRequest, TopicAlteration, TopicConfig, TopicName, TopicOptionChanges,
};
use quorate_chaos_tests::harness::{Cluster, NodeKind, until};
use tempfile::TempDir;

use crate::WITHIN;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

struct Source {
    cluster: Cluster,
    client: Client,
    archive: TempDir,
    /// That of the cluster in the archive.
    directory: PathBuf,
}

/// A record with its offset.
type Read = (u64, Record);

fn name(text: &str) -> TopicName {
    TopicName::parse(text).unwrap()
}

fn request(topic: &str, new_name: &str) -> RestoreTopicRequest {
    RestoreTopicRequest { new_name: name(new_name), ..RestoreTopicRequest::new(name(topic)) }
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect();
    files.sort();
    files
}

fn copy(from: &Path, to: &Path) {
    for path in files(from) {
        let target = to.join(path.strip_prefix(from).unwrap());
        fs::create_dir_all(target.parent().unwrap()).unwrap();
        // An unfinished object may be gone.
        drop(fs::copy(path, target));
    }
}

async fn read(client: &Client, topic: &str) -> Vec<Read> {
    let id = PartitionId { topic: client.topic(&name(topic)).await.unwrap().id, index: 0 };
    let end = client.end_offset(id, Isolation::Committed).await.unwrap();
    let mut consumer = client.consumer(&name(topic)).from(Position::First).build().await.unwrap();
    let mut records = Vec::new();
    let all = async {
        while consumer.position(0).unwrap_or(0) < end {
            records.extend(consumer.poll(SECOND).await.unwrap().into_iter().map(|read| (read.offset, read.record)));
        }
    };
    tokio::time::timeout(WITHIN, all).await.unwrap();
    records
}

async fn append(client: &Client, topic: &str, numbers: std::ops::Range<u64>) {
    for number in numbers {
        let record = Record::new(format!("{number:0500}"), 1).with_key((number % 10).to_string());
        client.append(&name(topic)).records([record]).await.unwrap();
    }
}

async fn wait_for_restores(client: &Client) {
    let restores = async || {
        let restores = client.archive(ArchiveRequest::Status).await.map_err(|error| error.to_string())?.restores;
        if restores.is_empty() { Ok(()) } else { Err(format!("{restores:?} {:?}", client.conditions().await)) }
    };
    until("all topics are restored", WITHIN, restores).await;
}

async fn wait_for_condition(client: &Client, kind: &str) -> String {
    let find = async || {
        let found = client.conditions().await.unwrap().into_iter().find(|condition| condition.kind == kind);
        found.map(|condition| condition.message).ok_or(String::new())
    };
    until(kind, WITHIN, find).await
}

impl Source {
    async fn start(topics: &[&str], keep: Duration) -> Self {
        Self::with(3, topics, keep, &[]).await
    }

    async fn with(size: u16, topics: &[&str], keep: Duration, more: &[(&str, &str)]) -> Self {
        let archive = TempDir::new().unwrap();
        let settings = [
            ("QUORATE_ARCHIVE__URL", archive.path().to_str().unwrap()),
            ("QUORATE_ARCHIVE__CHUNK_BYTES", "16KiB"),
            ("QUORATE_RETENTION__CHECK_INTERVAL", "1s"),
        ];
        let cluster = Cluster::start_with(NodeKind::Simulated, size, &[&settings, more].concat()).await;
        let client = cluster.client().await;
        for topic in topics {
            let config =
                TopicConfig { partitions: 1, replication_factor: size.min(3).into(), ..TopicConfig::default() };
            let options = TopicOptionChanges::new().set("segment.bytes", 1 << 20).index_keys();
            client.create_topic_with_options(&name(topic), config, options).await.unwrap();
        }
        let status = client.archive(ArchiveRequest::Enable { interval: SECOND, keep }).await.unwrap();
        Self { cluster, client, archive, directory: status.location.unwrap().into() }
    }

    async fn point(&self, request: ArchiveRequest) -> ArchivePoint {
        let round = self.client.archive(request).await.unwrap().next_round;
        let whole = async || {
            let status = self.client.archive(ArchiveRequest::Status).await.map_err(|error| error.to_string())?;
            status.point.clone().filter(|point| point.round >= round).ok_or(format!("{status:?}"))
        };
        until("a whole point", WITHIN, whole).await
    }

    async fn problems(&self, expected: Option<String>) -> Vec<String> {
        self.client.archive(ArchiveRequest::Verify { expected }).await.unwrap();
        let done = async || {
            let found = self.client.archive(ArchiveRequest::Status).await.unwrap().verification;
            found.filter(|found| found.is_done).ok_or(String::new())
        };
        until("the verification", WITHIN, done).await.problems
    }

    async fn plan(&self, request: RestoreTopicRequest) -> Result<RestorePlan, String> {
        let mut request = RestoreRequest::from(request);
        request.is_dry_run = true;
        self.client.restore(request).await.map_err(|error| error.to_string())
    }

    async fn set(&self, topic: &str, option: &str, value: &str) -> Result<(), String> {
        let alteration = TopicAlteration::default().option(option, value);
        self.client.alter_topic(&name(topic), &alteration).await.map(drop).map_err(|error| error.to_string())
    }

    async fn compact(&self, topic: &str) {
        self.client.compact(&name(topic)).await.unwrap().wait(WITHIN).await.unwrap();
    }

    fn objects(&self, kind: &str) -> Vec<PathBuf> {
        files(&self.directory.join(kind))
    }

    async fn restore(&self, size: u16, point: &ArchivePoint) -> (Cluster, Client) {
        let path = self.archive.path().to_str().unwrap();
        let cluster = self.directory.to_str().unwrap();
        let url = ("QUORATE_ARCHIVE__URL", path);
        let from = ("QUORATE_ARCHIVE__RESTORE_FROM", cluster);
        let cluster = Cluster::start_with(
            NodeKind::Simulated,
            size,
            &[url, from, ("QUORATE_ARCHIVE__RESTORE_POINT", &point.hash)],
        )
        .await;
        let client = cluster.client().await;
        wait_for_restores(&client).await;
        (cluster, client)
    }

    async fn restore_topic(&self, topic: &str, new_name: &str, time_ms: Option<i64>) -> Vec<Read> {
        self.client.restore_topic(RestoreTopicRequest { time_ms, ..request(topic, new_name) }).await.unwrap();
        wait_for_restores(&self.client).await;
        read(&self.client, new_name).await
    }
}
