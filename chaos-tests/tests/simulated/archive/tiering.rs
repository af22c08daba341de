//! Topics that keep only their tail on disk.

use quorate::{OffsetQuery, ServeFrom, TimeKind};
use quorate_faulty_vfs::{Fault, Filter};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

const TOPIC: &str = "events";
const SEGMENT: u64 = 1 << 20;

impl Source {
    /// Creates a tiered topic, and returns a client.
    async fn tiered(&self) -> Client {
        let config =
            TopicConfig { partitions: 1, replication_factor: 3, segment_bytes: SEGMENT, ..TopicConfig::default() };
        let options = TopicOptionChanges::new().tiered(None, Some(1));
        self.client.create_topic_with_options(&name(TOPIC), config, options).await.unwrap();
        self.client.clone()
    }
}

/// Writes about a segment for each 10 records. The timestamp of a record is 1,000 plus its number.
async fn fill(client: &Client, numbers: std::ops::Range<u64>) -> Vec<Read> {
    let mut written = Vec::new();
    for number in numbers {
        let record = Record::new(format!("{number:010}").repeat(10_000), 1_000 + number as i64);
        written.push((client.append(&name(TOPIC)).records([record.clone()]).await.unwrap().first_offset, record));
    }
    written
}

async fn largest_log(client: &Client) -> u64 {
    let topic = client.topic(&name(TOPIC)).await.unwrap();
    topic.partitions[0].replicas.iter().map(|replica| replica.log_bytes).max().unwrap()
}

async fn wait_for_tail(client: &Client) {
    let is_short = async || {
        quorate_chaos_tests::harness::replicas_agree(client, &name(TOPIC)).await?;
        Some(largest_log(client).await)
            .filter(|bytes| *bytes < 5 * SEGMENT / 2)
            .ok_or(format!("{:?}", client.conditions().await))
    };
    until("only the tail is on disk", WITHIN, is_short).await;
}

async fn first_from(client: &Client, position: Position) -> Result<u64, String> {
    let consumer = client.consumer(&name(TOPIC)).from(position).serve_from(ServeFrom::AnyReplica).build().await;
    let records = consumer.map_err(|error| error.to_string())?.poll(WITHIN).await.map_err(|error| error.to_string())?;
    records.first().map(|record| record.offset).ok_or(String::new())
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_do_not_notice_that_records_have_left_the_disks() {
    let mut source = Source::with(4, &[], 3_600 * SECOND, &[]).await;
    let client = source.tiered().await;
    let mut expected = fill(&client, 0..15).await;
    // Enough aborted transactions for a page of their index, which leaves the disks too.
    let mut producer = client.transactional("writer").build().await.unwrap();
    for number in 0..40 {
        let mut transaction = producer.begin();
        transaction.send(&name(TOPIC), Record::new("aborted", 1)).await.unwrap();
        let id = PartitionId { topic: client.topic(&name(TOPIC)).await.unwrap().id, index: 0 };
        let is_sent = async || {
            (client.end_offset(id, Isolation::Uncommitted).await.unwrap() > 15 + 2 * number)
                .then_some(())
                .ok_or(String::new())
        };
        until("the record is sent", WITHIN, is_sent).await;
        transaction.abort().await.unwrap();
    }
    let between = source.point(ArchiveRequest::Now).await.time_ms + 1;
    tokio::time::sleep(Duration::from_millis(10)).await;
    expected.extend(fill(&client, 15..60).await);
    wait_for_tail(&client).await;
    assert!(read(&client, TOPIC).await == expected);
    assert_eq!(first_from(&client, Position::Offset(3)).await, Ok(3));
    assert_eq!(first_from(&client, Position::AtTime { ms: between }).await, Ok(95));

    client.alter_topic(&name(TOPIC), &TopicAlteration::default().replication_factor(4)).await.unwrap();
    let has_four = async || {
        (client.topic(&name(TOPIC)).await.unwrap().partitions[0].replicas.len() == 4).then_some(()).ok_or(String::new())
    };
    until("the fourth replica exists", WITHIN, has_four).await;
    wait_for_tail(&client).await;
    for node in 0..4 {
        source.cluster.nodes[node].kill_9();
        assert!(read(&client, TOPIC).await == expected, "without node {node}");
        source.cluster.nodes[node].start();
        source.cluster.wait_until_up().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lookups_by_time_find_records_while_they_leave_the_disks() {
    let source = Source::start(&[], HOUR).await;
    let client = source.tiered().await;
    let topic = name(TOPIC);
    let limit = |bytes: i64| TopicAlteration::default().option("local.retention.bytes", bytes);
    client.alter_topic(&topic, &limit(-1)).await.unwrap();
    fill(&client, 0..30).await;
    source.point(ArchiveRequest::Now).await;
    // A purge moves the start of the log at once, and deletes the segments after a sync.
    for node in &source.cluster.nodes {
        node.disk().unwrap().inject(Filter::syncs(), Fault::Slow { min: SECOND / 10, max: SECOND / 10 });
    }
    assert!(largest_log(&client).await > 2 * SEGMENT);
    client.alter_topic(&topic, &limit(1)).await.unwrap();
    let look_up = async |kind| {
        loop {
            let found = client.offset_by(&topic, 0, OffsetQuery::AtTime { ms: 1_000 }, kind).await.unwrap();
            assert_eq!(found, 0, "{kind:?}");
            if largest_log(&client).await <= 2 * SEGMENT {
                break;
            }
            tokio::time::sleep(SECOND / 50).await;
        }
    };
    let both = async { tokio::join!(look_up(TimeKind::Timestamp), look_up(TimeKind::Arrival)) };
    tokio::time::timeout(WITHIN, both).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_counts_archived_records_and_the_sweep_deletes_them() {
    let source = Source::start(&[], 10 * SECOND).await;
    let client = source.tiered().await;
    let expected = fill(&client, 0..80).await;
    wait_for_tail(&client).await;
    client.alter_topic(&name(TOPIC), &TopicAlteration::default().retention_bytes(Some(4 * SEGMENT))).await.unwrap();
    let bytes = || {
        source.objects("chunks").iter().filter_map(|path| fs::metadata(path).ok()).map(|file| file.len()).sum::<u64>()
    };
    until("the old chunks are gone", WITHIN, async || (bytes() < 6 * SEGMENT).then_some(()).ok_or(String::new())).await;
    let kept = read(&client, TOPIC).await;
    assert!((42..=45).contains(&kept.len()) && expected.ends_with(&kept), "{}", kept.len());
    assert_eq!(source.problems(None).await, [""; 0]);
    assert!(source.restore_topic(TOPIC, "copy", None).await == kept);
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_leaves_the_disks_before_it_was_read_back_and_damage_is_never_a_gap() {
    let source = Source::start(&[], 3_600 * SECOND).await;
    let client = source.tiered().await;
    let limit = async |bytes: i64| {
        client
            .alter_topic(&name(TOPIC), &TopicAlteration::default().option("local.retention.bytes", bytes))
            .await
            .unwrap();
    };
    let flip = |path: &Path| {
        let mut bytes = fs::read(path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(path, bytes).unwrap();
        path.file_name().unwrap().to_str().unwrap().to_owned()
    };
    limit(-1).await;
    let expected = fill(&client, 0..50).await;
    source.point(ArchiveRequest::Now).await;
    let damaged = flip(&source.objects("chunks")[3]);
    limit(1).await;
    assert!(wait_for_condition(&client, "tiering_stalled").await.contains(&format!("{damaged} is damaged")));
    assert!(largest_log(&client).await > 4 * SEGMENT);
    wait_for_tail(&client).await;

    let oldest = source.objects("chunks").remove(0);
    let damaged = flip(&oldest);
    let error = first_from(&client, Position::First).await.unwrap_err();
    // The node downloads the chunk again every few seconds, and the client's last attempt may end meanwhile.
    assert!(error.contains(&format!("{damaged} is damaged")) || error.contains("has not responded yet"), "{error}");
    assert_eq!(first_from(&client, Position::Offset(20)).await, Ok(20));
    assert!(wait_for_condition(&client, "archive_damaged").await.contains(&damaged));
    flip(&oldest);
    until("the repaired chunk is read", WITHIN, async || first_from(&client, Position::First).await).await;
    assert!(read(&client, TOPIC).await == expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trim_does_not_overtake_an_upload() {
    // One node, because an election would end the upload with a partial point.
    let source = Source::with(1, &[], 3_600 * SECOND, &[("QUORATE_ARCHIVE__BYTES_PER_SECOND", "200KiB")]).await;
    source.point(ArchiveRequest::Now).await;
    let client = &source.client;
    client.archive(ArchiveRequest::Disable).await.unwrap();
    let config = TopicConfig { partitions: 1, replication_factor: 1, segment_bytes: SEGMENT, ..TopicConfig::default() };
    client.create_topic(&name(TOPIC), config).await.unwrap();
    fill(client, 0..45).await;
    client.archive(ArchiveRequest::Enable { interval: SECOND, keep: 3_600 * SECOND }).await.unwrap();
    let has_begun = async || source.objects("chunks").pop().ok_or(String::new());
    until("the upload has begun", WITHIN, has_begun).await;
    let trimmed_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    client.trim(&name(TOPIC), 0, 42).await.unwrap();
    source.point(ArchiveRequest::Now).await;
    assert_eq!(source.restore_topic(TOPIC, "before", Some(trimmed_ms)).await.len(), 45);
    assert_eq!(source.restore_topic(TOPIC, "after", None).await.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_topic_downloads_only_its_tail_and_then_takes_over_its_history() {
    let mut source = Source::start(&[], 3_600 * SECOND).await;
    source.tiered().await;
    let mut expected = fill(&source.client, 0..50).await;
    wait_for_tail(&source.client).await;
    let point = source.point(ArchiveRequest::Now).await;
    source.cluster.nodes.iter_mut().for_each(|node| node.kill_9());
    let (cluster, client) = source.restore(3, &point).await;
    wait_for_tail(&client).await;
    assert!(read(&client, TOPIC).await == expected);

    let status = client.archive(ArchiveRequest::Enable { interval: SECOND, keep: 3_600 * SECOND }).await.unwrap();
    let old = std::mem::replace(&mut source.directory, status.location.unwrap().into());
    source.cluster = cluster;
    source.client = client.clone();
    expected.extend(fill(&client, 50..75).await);
    source.point(ArchiveRequest::Now).await;
    let is_copied = async || {
        (client.archive(ArchiveRequest::Status).await.unwrap().inheriting_partitions == 0)
            .then_some(())
            .ok_or(String::new())
    };
    until("the source is no longer needed", WITHIN, is_copied).await;
    fs::remove_dir_all(old).unwrap();
    assert_eq!(source.problems(None).await, [""; 0]);
    let (_cluster, again) = source.restore(1, &source.point(ArchiveRequest::Now).await).await;
    assert!(read(&again, TOPIC).await == expected);
    fs::remove_file(source.objects("chunks").remove(0)).unwrap();
    assert!(source.problems(None).await[0].contains("is missing"), "a copied chunk is checked like any other");
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_that_would_lose_archived_records_are_rejected() {
    let source = Source::start(&[], 3_600 * SECOND).await;
    let client = source.tiered().await;
    for (topic, option, value, reason) in [
        (TOPIC, "remote.storage.enable", "false", "stays tiered"),
        (TOPIC, "archive", "false", "needs the archive"),
        (TOPIC, "cleanup.policy", "compact", "cannot be compacted"),
    ] {
        let error =
            client.alter_topic(&name(topic), &TopicAlteration::default().option(option, value)).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
    let error = client.archive(ArchiveRequest::Disable).await.unwrap_err();
    assert!(error.to_string().contains("topic events is tiered"), "{error}");
    client.delete_topic(&name(TOPIC)).await.unwrap();
    client.archive(ArchiveRequest::Disable).await.unwrap();
    let options = TopicOptionChanges::new().tiered(Some(SECOND), None);
    let error = client.create_topic_with_options(&name(TOPIC), TopicConfig::default(), options).await.unwrap_err();
    assert!(error.to_string().contains("quorate archive enable"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_chunk_is_reported_and_a_trim_gives_it_up() {
    let source = Source::start(&[], 60 * SECOND).await;
    let client = source.tiered().await;
    let expected = fill(&client, 0..40).await;
    wait_for_tail(&client).await;
    source.point(ArchiveRequest::Now).await;
    fs::remove_file(source.objects("chunks").remove(0)).unwrap();
    assert!(
        wait_for_condition(&client, "archive_damaged")
            .await
            .contains("is missing (topic events, partition 0, before offset ")
    );
    assert!(source.plan(request(TOPIC, "copy")).await.unwrap_err().contains("is missing"));
    client.trim(&name(TOPIC), 0, 3).await.unwrap();
    source.point(ArchiveRequest::Now).await;
    assert!(source.restore_topic(TOPIC, "copy", None).await == expected[3..]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_store_reads_keys_from_the_archive_and_checks_conditions_without_it() {
    let mut source = Source::start(&[], HOUR).await;
    let client = source.tiered().await;
    let topic = name(TOPIC);
    let event = || [Record::new("event", 1)];
    source.set(TOPIC, "index.keys", "true").await.unwrap();
    for version in 0..100_u64 {
        client.key(&topic, "a").append(event()).if_last(version.checked_sub(1)).await.unwrap();
    }
    let mut producer = client.transactional("writer").build().await.unwrap();
    let mut transaction = producer.begin();
    transaction.send(&topic, Record::new("event", 1).with_key("b")).await.unwrap();
    transaction.commit().await.unwrap();
    fill(&client, 0..50).await;
    wait_for_tail(&client).await;
    let tiers = client.tiers(PartitionId { topic: client.topic(&topic).await.unwrap().id, index: 0 }).await.unwrap();
    assert!(tiers.local_start_offset > 101 && tiers.archived_bytes > Some(2 * SEGMENT), "{tiers:?}");
    let point = source.point(ArchiveRequest::Now).await;

    // No chunk can be read, and no node has a cache or the rows that were in memory.
    source.cluster.nodes.iter_mut().for_each(|node| node.kill_9());
    let chunks: Vec<_> = source.objects("chunks").into_iter().map(|path| (fs::read(&path).unwrap(), path)).collect();
    chunks.iter().for_each(|(bytes, path)| fs::write(path, vec![0; bytes.len()]).unwrap());
    source.cluster.nodes.iter_mut().for_each(|node| node.start());
    source.cluster.wait_until_up().await;
    client.key(&topic, "b").append(event()).if_last(Some(100)).await.unwrap();
    for stale in [None, Some(5)] {
        let conflict = client.key(&topic, "a").append(event()).if_last(stale).await.unwrap_err();
        assert_eq!(conflict.code(), Some(quorate::ErrorCode::EndOffsetMismatch), "{conflict}");
    }
    assert!(client.key(&topic, "a").read().await.is_err());
    chunks.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());

    let (_cluster, restored) = source.restore(3, &point).await;
    for client in [client, restored] {
        let read = async || client.key(&topic, "a").read().await.map_err(|error| error.to_string());
        assert!(until("the history is read", WITHIN, read).await.records.iter().map(|record| record.offset).eq(0..100));
    }
}

/// Returns the number of objects and ranges that a node has downloaded.
async fn downloads(node: &quorate_chaos_tests::harness::Node) -> u64 {
    let mut stream = tokio::net::TcpStream::connect(node.http_address().unwrap()).await.unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.unwrap();
    let mut metrics = String::new();
    stream.read_to_string(&mut metrics).await.unwrap();
    let count =
        metrics.lines().find_map(|line| line.strip_prefix(r#"quorate_archive_requests_total{operation="get"} "#));
    count.unwrap().parse::<f64>().unwrap() as u64
}

#[tokio::test(flavor = "multi_thread")]
async fn the_downloads_for_a_key_follow_its_events_and_a_new_replica_reads_them_all() {
    let mut source = Source::with(4, &[], HOUR, &[]).await;
    let client = &source.client.clone();
    let topic = name(TOPIC);
    let config = TopicConfig { partitions: 1, replication_factor: 1, segment_bytes: SEGMENT, ..TopicConfig::default() };
    let options = TopicOptionChanges::new().tiered(None, Some(1)).index_keys().set("protected", true);
    client.create_topic_with_options(&topic, config, options).await.unwrap();
    // Each event has a chunk of its own.
    for number in 0..40 {
        for key in ["many"].into_iter().chain((number % 20 == 0).then_some("few")) {
            client.key(&topic, key).append([Record::new("event", 1)]).await.unwrap();
            fill(client, 0..1).await;
        }
    }
    fill(client, 0..30).await;
    let id = PartitionId { topic: client.topic(&topic).await.unwrap().id, index: 0 };
    let is_archived =
        async || (client.tiers(id).await.unwrap().local_start_offset > 82).then_some(()).ok_or(String::new());
    until("all events have left the disk", WITHIN, is_archived).await;
    source.point(ArchiveRequest::Now).await;
    let leader = async || client.topic(&topic).await.unwrap().partitions[0].leader;
    let first = leader().await.unwrap();
    // A restart empties the cache.
    let node = &mut source.cluster.nodes[first.0 as usize - 1];
    node.stop().await;
    node.start();
    client.key(&topic, "none").read().await.unwrap();
    for (key, events) in [("none", 0), ("few", 2), ("many", 40)] {
        let before = downloads(node).await;
        assert_eq!(client.key(&topic, key).read().await.unwrap().records.len() as u64, events);
        // The header of its chunk, and its block. The backup adds a few.
        let count = downloads(node).await - before;
        assert!((events..=2 * events + 8).contains(&count), "{count} downloads for {events} events");
    }

    client.remove_node(first, Some(quorate::Departure::Serving)).await.unwrap();
    let has_moved = async || leader().await.filter(|leader| *leader != first).ok_or(String::new());
    until("a new replica leads", WITHIN, has_moved).await;
    let history = client.key(&topic, "many").read().await.unwrap().records;
    assert_eq!(history.len(), 40);
    client.key(&topic, "many").append([Record::new("event", 1)]).if_last(Some(history[39].offset)).await.unwrap();
}
