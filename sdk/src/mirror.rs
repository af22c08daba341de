//! The requests of `quorate mirror`. They are not a stable API.

use bytes::Bytes;
use quorate_cluster_config::{Name, PartitionId, PartitionIndex, TopicId};
pub use quorate_protocol::mirror::*;
use quorate_protocol::{ApiError, ErrorCode, coordinator_of};
use tarpc::client::RpcError;

use crate::{client::Client, connection::NodeApi, error::Error};

/// The mirrors of a cluster.
#[derive(Clone, Debug)]
pub struct Mirrors {
    client: Client,
}

/// The committed records that a source has in a range of offsets. See [`MirroredAppend`].
#[derive(Clone, Debug)]
pub struct CopiedRange {
    /// The offsets, beginning at the end of the partition.
    pub offsets: std::ops::Range<u64>,
    /// The batches.
    pub batches: Bytes,
    /// The leader epoch that the last offset has in the source, or -1.
    pub source_epoch: i32,
    /// The first offset that the source retains, at most the end of `offsets`.
    pub log_start_offset: u64,
}

impl Mirrors {
    /// Uses the connections and the login of a client.
    #[must_use]
    pub fn of(client: &Client) -> Self {
        Self { client: client.clone() }
    }

    /// Returns the topics that are mirrors, by name. It reflects all earlier changes.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::NotUpgraded`] if a node does not support mirrors.
    pub async fn list(&self) -> Result<Vec<MirrorInfo>, Error> {
        let call = self.client.call("list the mirrors");
        let ask = |api: NodeApi, context| async move { if_supported(&api, api.mirrors(context)).await };
        let mut mirrors = self.client.router().call_any(call, ask).await?;
        mirrors.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(mirrors)
    }

    /// Returns the position of a partition. It reflects all earlier appends.
    ///
    /// # Errors
    /// [`Error::TimedOut`] if the partition has no leader before the timeout.
    pub async fn position(&self, partition: PartitionId) -> Result<MirrorPosition, Error> {
        let call = self.client.call("read the position of the mirror");
        let ask =
            |api: NodeApi, context| async move { if_supported(&api, api.mirror_position(context, partition)).await };
        self.client.router().call_leader(partition.topic, partition.index, call, ask).await
    }

    /// Appends to a mirror, and returns its log start offset.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::EndOffsetMismatch`] if another copier or an earlier attempt has appended.
    /// After any error, the [position](Self::position) tells where to continue.
    pub async fn append(&self, partition: PartitionId, range: CopiedRange) -> Result<u64, Error> {
        let CopiedRange { offsets, batches, source_epoch, log_start_offset } = range;
        let call = self.client.call("append to the mirror");
        let ask = |api: NodeApi, context: tarpc::context::Context| {
            let timeout = context.deadline.saturating_duration_since(std::time::Instant::now());
            let offsets = offsets.clone();
            let batches = batches.clone();
            let request = MirroredAppend { partition, offsets, batches, source_epoch, log_start_offset, timeout };
            async move { if_supported(&api, api.append_mirrored(context, request)).await }
        };
        self.client.router().change_at_leader(partition.topic, partition.index, call, ask).await
    }

    /// Stores the reports of a copier, if any, and returns the progress of all partitions.
    ///
    /// # Errors
    /// [`Error::TimedOut`] if the coordinator has no leader before the timeout.
    pub async fn progress(
        &self,
        topic: TopicId,
        reports: Vec<(PartitionIndex, MirrorProgress)>,
    ) -> Result<ProgressResponse, Error> {
        let coordinator = PartitionId { topic: self.client.coordinators().await?, index: coordinator_of_mirror(topic) };
        let action =
            if reports.is_empty() { "read the progress of the mirror" } else { "store the progress of the mirror" };
        let call = self.client.call(action).about(Box::default());
        let request = ProgressRequest { coordinator, topic, reports };
        let ask = |api: NodeApi, context| {
            let request = request.clone();
            async move { if_supported(&api, api.mirror_progress(context, request)).await }
        };
        self.client.router().call_leader(coordinator.topic, coordinator.index, call, ask).await
    }

    /// Copies at most `OFFSETS_PER_COMMIT_MAX` offsets of a group, and returns the result for each.
    ///
    /// # Errors
    /// [`Error::TimedOut`] if the coordinator has no leader before the timeout.
    pub async fn copy_offsets(&self, group: &Name, offsets: Vec<OffsetCopy>) -> Result<Vec<TargetOffset>, Error> {
        let coordinator = PartitionId { topic: self.client.coordinators().await?, index: coordinator_of(group) };
        let call = self.client.call(format!("copy the offsets of consumer group {group}")).about(Box::default());
        let request = CopyOffsetsRequest { coordinator, group: group.clone(), offsets };
        let ask = |api: NodeApi, context| {
            let request = request.clone();
            async move { if_supported(&api, api.copy_offsets(context, request)).await }
        };
        self.client.router().change_at_leader(coordinator.topic, coordinator.index, call, ask).await
    }

    /// Makes all of these mirrors writable, or none.
    ///
    /// # Errors
    /// [`Error::TimedOut`] if no node responds in time. They may then have been promoted, and it is safe to retry.
    pub async fn promote(&self, topics: Vec<MirrorPromotion>) -> Result<(), Error> {
        let ask = |api: NodeApi, context| {
            let topics = topics.clone();
            async move { if_supported(&api, api.promote_mirrors(context, topics)).await }
        };
        self.client.change(self.client.call("promote the mirrors"), ask).await
    }
}

/// Sends `request` unless the node's build does not know it.
async fn if_supported<T>(
    api: &NodeApi,
    request: impl Future<Output = Result<Result<T, ApiError>, RpcError>>,
) -> Result<Result<T, ApiError>, RpcError> {
    if api.version < MIRRORS_SINCE {
        let message = "the node runs an older build that does not support mirrors; upgrade all nodes";
        return Ok(Err(ApiError::new(ErrorCode::NotUpgraded, message)));
    }
    request.await
}
