//! Cursors and entity tags across a restore.

use std::time::Duration;

use quorate::{Address, ArchiveRequest, Client, TopicConfig, TopicOptionChanges};
use quorate_cluster_config::ArchiveConfig;

use crate::{
    exchange::{ask, status},
    support::{NodeBuilder, TestNode, until},
};

const TOPIC: &str = "/v1/topics/events";

/// Returns the node, its HTTP address and a client.
async fn start(archive: ArchiveConfig) -> (TestNode, Address, Client) {
    let node = NodeBuilder::new().with_http().configure(|config| config.archive = archive).start().await;
    let http = node.http_address();
    let client = node.client().await;
    (node, http, client)
}

/// Returns the status and one header of the response.
async fn call(to: &Address, line: &str, condition: &str, header: &str) -> (u16, String) {
    let condition = if condition.is_empty() { String::new() } else { format!("If-Match: {condition}\r\n") };
    let response = ask(
        to,
        &line.replace(' ', &format!(" {TOPIC}")),
        &condition,
        if line.starts_with("POST") { "event" } else { "" },
    )
    .await;
    (status(&response), response.lines().find_map(|line| line.strip_prefix(header)).unwrap_or_default().to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn positions_in_the_lost_history_are_rejected_and_earlier_ones_stay_valid() {
    let append = async |to: &Address, tag: &str| call(to, "POST /keys/a/records", tag, "etag: ").await;
    let read =
        async |to: &Address, from: &str| call(to, &format!("GET /records?from={from}"), "", "quorate-next: ").await;
    let directory = tempfile::tempdir().unwrap();
    let hour = Duration::from_secs(3_600);
    let url = Some(directory.path().join("archive").display().to_string());
    let (mut node, http, client) = start(ArchiveConfig { url: url.clone(), ..ArchiveConfig::default() }).await;
    let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
    client
        .create_topic_with_options(&"events".parse().unwrap(), config, TopicOptionChanges::new().index_keys())
        .await
        .unwrap();
    let kept_tag = append(&http, "").await.1;
    let kept_cursor = read(&http, "first").await.1;
    client.archive(ArchiveRequest::Enable { interval: hour, keep: hour }).await.unwrap();
    until("the archive has a restore point", async || client.archive(ArchiveRequest::Status).await.unwrap().point)
        .await;
    let lost_tag = append(&http, &kept_tag).await.1;
    let lost_cursor = read(&http, "first").await.1;
    let lost_end = call(&http, "GET /partitions/0", "", "etag: ").await.1;
    assert_eq!([&kept_tag, &lost_tag, &lost_end], ["\"0\"", "\"1\"", "\"2\""]);
    node.stop().await;

    let (mut node, http, client) = start(ArchiveConfig { restore_from: url, ..ArchiveConfig::default() }).await;
    client.key(&"events".parse().unwrap(), "a").get().await.unwrap();
    let (appended, new_tag) = append(&http, &kept_tag).await;
    assert_eq!(
        (appended, append(&http, &lost_tag).await.0, call(&http, "POST /records", &lost_end, "").await.0),
        (200, 412, 412)
    );
    assert_eq!(append(&http, &kept_tag).await, (412, new_tag.clone()));
    for line in ["GET /keys/a", "GET /keys/a/records"] {
        assert_eq!(call(&http, line, "", "etag: ").await.1, new_tag);
    }
    assert_eq!((append(&http, &new_tag).await.0, append(&http, "2").await.0), (200, 200));
    let new_end = call(&http, "GET /partitions/0", "", "etag: ").await.1;
    assert_eq!(call(&http, "POST /records", &new_end, "").await.0, 200);
    let (resumed, new_cursor) = read(&http, &kept_cursor).await;
    assert_eq!((resumed, read(&http, &lost_cursor).await.0, read(&http, &new_cursor).await.0), (200, 409, 200));
    node.stop().await;
}
