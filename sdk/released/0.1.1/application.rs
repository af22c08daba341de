//! An application for release 0.1.1: it embeds a node with an archive, and uses the APIs that are new in that release.

use std::{num::NonZeroUsize, time::Duration};

use quorate::{
    ArchiveRequest, Client, ErrorCode, Grant, HealingRequest, Name, Position, Record, RestoreRequest,
    RestoreTopicRequest, Timeline, TopicConfig, TopicName, TopicOptionChanges, TopicPattern, Version,
};
use quorate_cluster_config::{Address, ExtendedConfig, NodeConfig};
use quorate_cookbook::{erasure::People, unix_time_ms};
use quorate_node::{Node, Seams};

type Result<T> = std::result::Result<T, quorate_cookbook::Error>;

const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const HOUR: Duration = Duration::from_secs(3_600);

#[test]
fn the_permission_to_append_allows_no_reading() -> Result<()> {
    let topics = TopicPattern::parse("shop/*")?;
    let append = Grant::append(topics.clone());
    assert_eq!(Grant::parse("append shop/*")?, append);
    assert_eq!(append.appended_topics(), Some(topics));
    assert!(Grant::parse("write shop/*")?.holds(&append));
    assert!(!append.holds(&Grant::parse("read shop/orders")?));
    Ok(())
}

#[test]
fn stored_versions_keep_their_meaning() -> Result<()> {
    let timeline = Timeline::default().restored(0x9f3a, &[41]);
    assert_eq!(timeline.version(0, 40), Version { offset: 40, history: 0 });
    assert_eq!(timeline.version(0, 41), "41~9f3a".parse::<Version>()?);
    assert!(timeline.contains(0, 0, 41));
    assert!(!timeline.contains(0, 0, 42));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_embedded_node_keeps_and_restores_accounts() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let archive = tempfile::tempdir()?;
    let data = directory.path().join("data");
    let ports = quorate_testing::free_ports(2)?;
    let address = |port: u16| format!("127.0.0.1:{port}").parse::<Address>();
    let mut config = NodeConfig::new(data.as_path());
    config.listen = address(ports[0])?;
    config.peer_listen = address(ports[1])?;
    config.http_listen = None;
    config.log.reserve_bytes = 16 << 20;
    config.archive.url = Some(archive.path().display().to_string());
    config.validate()?;
    let mut extended = ExtendedConfig::default();
    extended.healing.rebuild_after = Some(HOUR);
    extended.required_mount = None;
    let server = config.listen.to_string();
    let seams = Seams { journal_region_bytes: 16 << 20, ..Seams::default() };
    let node = Node::start_extended(config, seams, extended).await?;
    // Spawning requires the SDK's futures to be `Send`.
    let outcome = tokio::time::timeout(TIMEOUT, tokio::spawn(run(server))).await;
    node.stop().await;
    outcome??
}

async fn run(server: String) -> Result<()> {
    let client = Client::connect(&server).await?;
    pause_healing(&client).await?;
    let topic = create(&client, "accounts", TopicOptionChanges::new().index_keys()).await?;
    keep_accounts(&client, &topic).await?;
    read_in_a_group(&client, &topic).await?;
    restore(&client, &topic).await?;
    erase_a_person(&client).await
}

async fn create(client: &Client, name: &str, options: TopicOptionChanges) -> Result<TopicName> {
    let topic = TopicName::parse(name)?;
    let config = TopicConfig { partitions: 1, replication_factor: 1, segment_bytes: 1 << 20, ..TopicConfig::default() };
    client.create_topic_with_options(&topic, config, options).await?;
    Ok(topic)
}

async fn pause_healing(client: &Client) -> Result<()> {
    let paused = client.healing(HealingRequest::Pause(HOUR)).await?;
    assert!(paused.paused_for.is_some());
    assert_eq!(client.healing(HealingRequest::Resume).await?.paused_for, None);
    Ok(())
}

async fn keep_accounts(client: &Client, topic: &TopicName) -> Result<()> {
    let alice = client.key(topic, "alice");
    let deposit = Record::new("100", unix_time_ms());
    alice.append([deposit.clone()]).if_new().await?;
    let version = alice.read().await?.version();
    assert_eq!(version, Some(Version { offset: 0, history: 0 }));
    alice.append([deposit.clone()]).if_version(version).await?;
    let conflict = alice.append([deposit.clone()]).if_version(version).await.unwrap_err();
    assert_eq!(conflict.code(), Some(ErrorCode::EndOffsetMismatch));

    client.key(topic, "bob").append([deposit]).await?;
    let info = client.topic(topic).await?;
    client.wait_until_readable(&info, &[0]).await?;
    let table = client.table(topic).key(Some("alice")).await?;
    assert_eq!(table.get("alice").map(|found| found.offset), Some(1));
    assert!(table.get("bob").is_none());
    Ok(())
}

async fn read_in_a_group(client: &Client, topic: &TopicName) -> Result<()> {
    let group = Name::parse("billing")?;
    let mut consumer = client.group_consumer(&group, [topic.clone()]).from(Position::First).build().await?;
    let mut records = Vec::new();
    while records.is_empty() {
        records = consumer.poll_at_most(TIMEOUT, NonZeroUsize::MIN).await?;
    }
    assert_eq!(records.len(), 1);
    consumer.commit().await?;
    consumer.close().await?;
    assert_eq!(client.delete_offsets(&group, topic).await?, 1);
    Ok(())
}

async fn restore(client: &Client, topic: &TopicName) -> Result<()> {
    client.archive(ArchiveRequest::Enable { interval: Duration::from_secs(10), keep: 24 * HOUR }).await?;
    let round = client.archive(ArchiveRequest::Now).await?.next_round;
    while client.archive(ArchiveRequest::Status).await?.point.is_none_or(|point| point.round < round) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    assert!(!client.restore_periods(Some(topic)).await?.is_empty());

    let copy = TopicName::parse("copy")?;
    let source =
        RestoreTopicRequest { name: topic.clone(), new_name: copy.clone(), time_ms: None, allows_partial: false };
    let mut request = RestoreRequest::from(source);
    request.is_dry_run = true;
    let plan = client.restore(request.clone()).await?;
    assert_eq!(plan.topics[0].1, [3_u64]);
    request.is_dry_run = false;
    request.point = plan.point;
    client.restore(request).await?;
    let info = client.topic(&copy).await?;
    let timeline = client.timeline(&info).await?;
    assert!(timeline.contains(0, 0, 3));
    assert!(!timeline.contains(0, 0, 4));
    Ok(())
}

async fn erase_a_person(client: &Client) -> Result<()> {
    let events = create(client, "events", TopicOptionChanges::new().index_keys()).await?;
    let keys = create(client, "keys", TopicOptionChanges::new().index_keys().compacted()).await?;
    let people = People::open(client, events, keys).await?;
    people.register("p17").await?;
    people.append("p17", b"moved").await?;
    assert_eq!(people.history("p17").await?, Some(vec![b"moved".to_vec()]));
    people.erase("p17", TIMEOUT).await?;
    assert_eq!(people.history("p17").await?, None);
    Ok(())
}
