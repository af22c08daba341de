//! The two times of a record: offset lookups by either, and the lookup of arrival times.

use std::{fmt, str::FromStr};

use quorate_cluster_config::{PartitionId, PartitionIndex, TopicName};
use quorate_protocol::{
    ARRIVAL_TIMES_MAX, ARRIVAL_TIMES_SINCE, ApiError, ArrivalTimesRequest, ErrorCode, OffsetQuery, TIME_LOOKUPS_SINCE,
    TimestampRequest,
};

use crate::{admin::require_partition, client::Client, connection::NodeApi, error::Error};

/// The time of a record to which a position refers. The two differ for records that were imported, restored or delayed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TimeKind {
    /// The time at which the leader received the record's batch, by the leader's clock. It never decreases within a
    /// partition. This is the default.
    #[default]
    Arrival,
    /// The record's own timestamp, which Kafka clients also seek by. Timestamps may be out of order, so records with
    /// earlier timestamps can follow the one that is found. Records with a negative timestamp are never found.
    Timestamp,
}

impl fmt::Display for TimeKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Arrival => "arrival",
            Self::Timestamp => "timestamp",
        })
    }
}

impl FromStr for TimeKind {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        match text {
            "arrival" => Ok(Self::Arrival),
            "timestamp" => Ok(Self::Timestamp),
            _ => Err(Error::InvalidArgument(
                "expected arrival (when the leader received a record) or timestamp (the record's own)".to_owned(),
            )),
        }
    }
}

impl Client {
    /// Like [`offset`](Self::offset), but [`OffsetQuery::AtTime`] refers to the given kind of time. The result is the
    /// offset of the first record whose time is at or after it, or the end offset if there is none.
    ///
    /// The first lookup by timestamp after a node starts scans the partition. If it times out, the next one resumes.
    ///
    /// # Errors
    /// Same as [`offset`](Self::offset); [`Error::Refused`] with [`ErrorCode::NotUpgraded`] if the leader runs a build
    /// without lookups by timestamp.
    pub async fn offset_by(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
        query: OffsetQuery,
        by: TimeKind,
    ) -> Result<u64, Error> {
        let topic = self.topic(topic).await?;
        require_partition(&topic, partition)?;
        self.partition_offset_by(PartitionId { topic: topic.id, index: partition }, query, by).await
    }

    /// Returns the time at which a leader received each of these records, in milliseconds since the Unix epoch. Unlike
    /// the record's timestamp, it is not chosen by the producer. It is `None` for a record that no longer exists.
    ///
    /// The offsets must be in ascending order. The leader reads the records, so ask for many at once, such as those of
    /// a poll.
    ///
    /// # Errors
    /// Same as [`offset`](Self::offset); [`Error::Refused`] with [`ErrorCode::NotUpgraded`] if the leader runs a build
    /// without this lookup.
    pub async fn arrival_times(&self, partition: PartitionId, offsets: &[u64]) -> Result<Vec<Option<i64>>, Error> {
        let mut times = Vec::with_capacity(offsets.len());
        while let Some(next) = offsets[times.len()..].chunks(ARRIVAL_TIMES_MAX).next() {
            let call = self.call(format!("read arrival times of {}", self.router().topology().place(partition)));
            let ask = |api: NodeApi, context| async move {
                if api.version < ARRIVAL_TIMES_SINCE {
                    let message = "the leader runs an older build that does not report arrival times; upgrade it";
                    return Ok(Err(ApiError::new(ErrorCode::NotUpgraded, message)));
                }
                api.arrival_times(context, ArrivalTimesRequest::new(partition, next.to_vec())).await
            };
            let mut found = self.router().call_leader(partition.topic, partition.index, call, ask).await?;
            found.resize(found.len().clamp(1, next.len()), None);
            times.extend(found);
        }
        Ok(times)
    }

    pub(super) async fn partition_offset_by(
        &self,
        id: PartitionId,
        query: OffsetQuery,
        by: TimeKind,
    ) -> Result<u64, Error> {
        let (OffsetQuery::AtTime { ms }, TimeKind::Timestamp) = (query, by) else {
            return self.partition_offset(id, query).await;
        };
        let call = self.call(format!("find the offset at a timestamp of {}", self.router().topology().place(id)));
        let request = TimestampRequest { topic: id.topic, partition: id.index, ms };
        let ask = |api: NodeApi, context| async move {
            if api.version < TIME_LOOKUPS_SINCE {
                let message =
                    "the leader runs an older build that cannot seek by timestamp; upgrade it, or seek by arrival time";
                return Ok(Err(ApiError::new(ErrorCode::NotUpgraded, message)));
            }
            api.offset_at_timestamp(context, request).await
        };
        Ok(self.router().call_leader(id.topic, id.index, call, ask).await?.offset)
    }
}
