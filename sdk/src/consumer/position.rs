//! Read positions, and the policy for deleted records.

use std::time::Duration;

use quorate_cluster_config::PartitionId;
use quorate_protocol::{Isolation, OffsetQuery};

use super::FetchSettings;
use crate::{client::Client, error::Error, time::unix_time_ms};

/// A position in a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Position {
    /// The first retained record.
    #[default]
    First,
    /// The end of the partition: only records appended from now on. For a reader of committed records, the end is the
    /// last stable offset.
    Last,
    /// A specific offset.
    Offset(u64),
    /// The first record at or after this time, or the end if there is none. By default, this is the time at which the
    /// leader received the record's batch; [`seek_by`](crate::ConsumerBuilder::seek_by) selects record timestamps.
    AtTime {
        /// Milliseconds since the Unix epoch.
        ms: i64,
    },
    /// Like [`Position::AtTime`], with a time this far in the past by the local clock.
    Ago(Duration),
}

/// The policy for a consumer whose next records were deleted before it read them. It also applies when an unsafe
/// recovery (`quorate topic recover`) lost records that the consumer had already read, because different records may
/// now have those offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnTruncated {
    /// Returns an error with the code [`OffsetOutOfRange`](crate::ErrorCode::OffsetOutOfRange), so that no records are
    /// skipped silently. This is the default.
    #[default]
    Error,
    /// Logs a warning and resumes at the first available record. After an unsafe recovery, resumes at the first record
    /// that may differ from the one that was read.
    First,
    /// Logs a warning and resumes at the end, with new records only.
    Last,
}

impl Position {
    /// Resolves this position to an offset.
    pub(crate) async fn resolve(
        self,
        client: &Client,
        partition: PartitionId,
        fetch: FetchSettings,
    ) -> Result<u64, Error> {
        let query = match self {
            Self::Offset(offset) => return Ok(offset),
            Self::First => return client.partition_offset(partition, OffsetQuery::First).await,
            Self::Last => return client.end_offset(partition, fetch.isolation).await,
            Self::AtTime { ms } => OffsetQuery::AtTime { ms },
            Self::Ago(ago) => {
                let ago_ms = i64::try_from(ago.as_millis()).unwrap_or(i64::MAX);
                OffsetQuery::AtTime { ms: unix_time_ms().saturating_sub(ago_ms) }
            }
        };
        let offset = client.partition_offset_by(partition, query, fetch.seek_by).await?;
        match fetch.isolation {
            Isolation::Committed => Ok(offset.min(client.end_offset(partition, fetch.isolation).await?)),
            Isolation::Uncommitted => Ok(offset),
        }
    }
}
