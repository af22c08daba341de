//! The end of an append: the wait for a majority, and the response.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::{PartitionId, limits};
use quorate_log_engine::BackgroundBudget;
use quorate_node_cluster::budget::ClientBudget;
use quorate_protocol::{ApiError, ProduceResponse};
use quorate_raft::{AppendTicket, PartitionReplica};
use quorate_record::log_append_time;
use tokio::time::{Instant, timeout};

use super::WriteAudit;
use crate::{access, counters::COUNTERS, errors};

/// An append whose position in the partition's order is fixed.
pub struct Admitted {
    pub(super) partition: PartitionId,
    pub(super) ticket: AppendTicket,
    pub(super) timeout: Duration,
    pub(super) batch_bytes: u64,
    pub(super) arrived: Instant,
    pub(super) background: Arc<BackgroundBudget>,
    /// Present if the topic has log-append times.
    pub(super) append_time: Option<AppendTime>,
    pub(super) audit: WriteAudit,
}

/// The log-append time of a batch, and the means to look up that of an earlier attempt.
pub(super) struct AppendTime {
    pub(super) time_ms: i64,
    pub(super) replica: Arc<PartitionReplica>,
    pub(super) memory: ClientBudget,
}

impl Admitted {
    /// Waits until a majority has the batch on stable storage.
    pub async fn finish(mut self) -> Result<ProduceResponse, ApiError> {
        let response = match timeout(self.timeout, self.ticket.finish()).await {
            Ok(Ok(appended)) => {
                let now = Instant::now();
                COUNTERS.count_append(self.batch_bytes, now - self.arrived);
                self.background.note_append(self.batch_bytes, now - self.arrived, now.into_std());
                Ok(ProduceResponse {
                    base_offset: appended.base_offset,
                    leader_epoch: appended.leader_epoch,
                    duplicate: appended.duplicate,
                })
            }
            Ok(Err(error)) => Err(errors::of_append(self.partition, &error)),
            Err(_) => Err(errors::timeout("the append")),
        };
        self.audit.outcome = access::outcome(&response);
        response
    }

    /// As [`finish`](Self::finish). Also returns the log-append time of the records, if they have one and are retained.
    pub async fn finish_with_time(mut self) -> Result<(ProduceResponse, Option<i64>), ApiError> {
        let append_time = self.append_time.take();
        let wait = self.timeout;
        let response = self.finish().await?;
        let time_ms = match append_time {
            Some(time) if response.duplicate => {
                timeout(wait, time.stored_at(response.base_offset)).await.ok().flatten()
            }
            time => time.map(|time| time.time_ms),
        };
        Ok((response, time_ms))
    }
}

impl AppendTime {
    /// Reads the log-append time of the committed batch at this offset.
    async fn stored_at(&self, base_offset: u64) -> Option<i64> {
        let _claim = self.memory.claim(limits::BATCH_BYTES_MAX).await;
        let frames = self.replica.read(base_offset, 1).await.ok()?;
        // Compaction may have removed the first record.
        let stored = frames.first().filter(|frame| frame.stamp.is_some_and(|stamp| stamp.base_offset == base_offset));
        log_append_time(&stored?.payload)
    }
}
