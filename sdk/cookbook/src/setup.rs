//! Cluster setup for the examples.

use std::time::{SystemTime, UNIX_EPOCH};

use quorate::{Client, ErrorCode, TopicConfig, TopicInfo, TopicName};
use quorate_testing::Cluster;

use crate::Error;

/// A client, and its cluster if we started one.
#[derive(Debug)]
pub struct Setup {
    /// The client.
    pub client: Client,
    /// The in-process cluster, unless `QUORATE_SERVER` is set. Dropping it shuts it down.
    pub cluster: Option<Cluster>,
}

/// Connects to the cluster in `QUORATE_SERVER`, or starts a three-node cluster in this process.
///
/// # Errors
/// Fails if the cluster cannot be reached or started.
pub async fn setup() -> Result<Setup, Error> {
    if let Ok(servers) = std::env::var("QUORATE_SERVER") {
        return Ok(Setup { client: Client::connect(&servers).await?, cluster: None });
    }
    let cluster = Cluster::start(3).await?;
    Ok(Setup { client: cluster.client().await?, cluster: Some(cluster) })
}

/// Returns the topic with this name, creating it if it does not exist.
///
/// # Errors
/// Same as [`Client::create_topic`], except that an existing topic is not an error.
pub async fn create_topic(client: &Client, name: &TopicName, partitions: u32) -> Result<TopicInfo, quorate::Error> {
    // The examples rebuild state from all records: none may be deleted.
    let config = TopicConfig { partitions, retention_time: None, retention_bytes: None, ..TopicConfig::default() };
    match client.create_topic(name, config).await {
        Err(error) if error.code() == Some(ErrorCode::TopicExists) => client.topic(name).await,
        created => created,
    }
}

/// Returns the local time in milliseconds since the Unix epoch.
#[must_use]
pub fn unix_time_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
