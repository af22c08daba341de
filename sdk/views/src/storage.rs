//! The sizes of partitions on disk and in the archive.

use std::time::Duration;

use futures::{StreamExt, stream};
use quorate::{Client, PartitionId, PartitionInfo, TopicId};
use serde::Serialize;
use tokio::time::{Instant, timeout_at};
use utoipa::ToSchema;

const TIMEOUT: Duration = Duration::from_secs(2);
const REQUESTS_MAX: usize = 64;

/// The location of the records of a partition.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[non_exhaustive]
pub struct StorageView {
    /// The partition.
    pub partition: u32,
    /// The size of its largest replica.
    pub local_bytes: u64,
    /// The first offset on the disk of its leader, or `null` if that does not respond.
    pub local_start_offset: Option<u64>,
    /// The size of the objects with the earlier records, or `null` if unknown.
    pub archived_bytes: Option<u64>,
}

/// Asks the leaders of some partitions of a topic.
pub async fn storage(client: &Client, topic: TopicId, partitions: &[PartitionInfo]) -> Vec<StorageView> {
    let deadline = Instant::now() + TIMEOUT;
    let size = |of: &PartitionInfo| (of.index, of.replicas.iter().map(|replica| replica.log_bytes).max().unwrap_or(0));
    let views = stream::iter(Vec::from_iter(partitions.iter().map(size))).map(|(index, local_bytes)| async move {
        let tiers = timeout_at(deadline, client.tiers(PartitionId { topic, index })).await.ok().and_then(Result::ok);
        let (local_start_offset, archived_bytes) =
            tiers.map(|tiers| (tiers.local_start_offset, tiers.archived_bytes)).unzip();
        StorageView { partition: index, local_bytes, local_start_offset, archived_bytes: archived_bytes.flatten() }
    });
    views.buffered(REQUESTS_MAX).collect().await
}
