//! Consumer lag.

use std::{ops::Range, time::Duration};

use quorate_cluster_config::PartitionId;
use quorate_protocol::{
    ApiError, ArrivalRequest, FetchRequest, Isolation, OffsetQuery, RECORD_ENDS_SINCE, ServeFrom, TIME_LOOKUPS_SINCE,
};
use quorate_record::{BatchHeader, split_batches};
use tarpc::{client::RpcError, context::Context};

use crate::{client::Client, connection::NodeApi, error::Error, time::unix_time_ms};

/// The distance between a consumer's position and the end of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lag {
    /// The number of unread records. It is 0 exactly if there are none. Otherwise it is an upper bound, because it
    /// includes the gaps that compaction and transactions have left before the last record.
    pub records: u64,
    /// The time since the leader received the first unread record, by the local clock; zero if there is none. Record
    /// timestamps do not matter, unless the leader runs a build that cannot report arrival times.
    pub time: Duration,
}

impl Lag {
    /// Returns the number of unread records of a consumer whose next offset is `offset`, in a partition that holds the
    /// offsets in `retained`. Deleted records do not count.
    #[must_use]
    pub fn records_after(offset: u64, retained: Range<u64>) -> u64 {
        retained.end.saturating_sub(offset.max(retained.start))
    }
}

/// Returns the age of a record. Producers use zero and negative timestamps for "none".
fn age(timestamp_ms: i64, now_ms: i64) -> Duration {
    let age_ms = if timestamp_ms <= 0 { 0 } else { now_ms.saturating_sub(timestamp_ms).max(0) };
    Duration::from_millis(age_ms.unsigned_abs())
}

type RecordEnds = Vec<(PartitionId, Range<u64>)>;

/// Returns the ends of the committed records, or none if the node's build does not know them.
async fn record_ends(
    api: NodeApi,
    context: Context,
    partitions: Vec<PartitionId>,
) -> Result<Result<RecordEnds, ApiError>, RpcError> {
    if api.version < RECORD_ENDS_SINCE { Ok(Ok(Vec::new())) } else { api.record_ends(context, partitions).await }
}

impl Client {
    /// Returns the offsets after the last record that a reader of committed records gets, for each partition in which
    /// they are known. It takes one request, and needs no leaders. A range ends before its partition does if only
    /// lagging replicas have responded.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time.
    pub async fn record_ends(&self, partitions: &[PartitionId]) -> Result<Vec<(PartitionId, Range<u64>)>, Error> {
        let call = self.call("read the ends of partitions");
        self.router().call_any(call, |api, context| record_ends(api, context, partitions.to_vec())).await
    }

    /// Returns the lag of a consumer whose next offset is `offset`. If that record was deleted, the first retained
    /// offset is used. Only committed records before the last stable offset count.
    ///
    /// # Errors
    /// [`Error::TimedOut`] if the partition has no leader before the timeout; [`Error::Refused`] if the topic was
    /// deleted.
    pub async fn lag(&self, partition: PartitionId, offset: u64) -> Result<Lag, Error> {
        self.lag_isolated(partition, offset, Isolation::Committed).await
    }

    pub(super) async fn lag_isolated(
        &self,
        partition: PartitionId,
        offset: u64,
        isolation: Isolation,
    ) -> Result<Lag, Error> {
        let mut end = self.end_offset(partition, isolation).await?;
        if offset < end && isolation == Isolation::Committed {
            let call = self.call(format!("read the lag of {}", self.router().topology().place(partition)));
            let ask = |api, context| record_ends(api, context, vec![partition]);
            let found = self.router().call_leader(partition.topic, partition.index, call, ask).await?.pop();
            end = found.filter(|(_, gap)| end <= gap.end).map_or(end, |(_, gap)| gap.start);
        }
        let start = self.partition_offset(partition, OffsetQuery::First).await?;
        let records = Lag::records_after(offset, start..end);
        let since_ms = if records == 0 { None } else { self.arrival_time(partition, end - records).await? };
        Ok(Lag { records, time: since_ms.map_or(Duration::ZERO, |since_ms| age(since_ms, unix_time_ms())) })
    }

    /// Returns the time at which a record arrived. If the leader cannot tell, the newest timestamp in the record's
    /// batch is the best estimate.
    async fn arrival_time(&self, id: PartitionId, offset: u64) -> Result<Option<i64>, Error> {
        let call = self.call(format!("read the lag of {}", self.router().topology().place(id)));
        let request = ArrivalRequest { topic: id.topic, partition: id.index, offset };
        let ask = |api: NodeApi, context| async move {
            if api.version < TIME_LOOKUPS_SINCE { Ok(Ok(None)) } else { api.arrival_time(context, request).await }
        };
        match self.router().call_leader(id.topic, id.index, call, ask).await? {
            None => Ok(self.batch_at(id, offset, Isolation::Uncommitted).await?.map(|batch| batch.max_timestamp)),
            arrived => Ok(arrived),
        }
    }

    /// Returns the header of the first batch with a record at or after an offset, if there is one.
    pub(crate) async fn batch_at(
        &self,
        id: PartitionId,
        mut offset: u64,
        isolation: Isolation,
    ) -> Result<Option<BatchHeader>, Error> {
        let PartitionId { topic, index: partition } = id;
        loop {
            let call = self.call(format!("read {} at offset {offset}", self.router().topology().place(id)));
            let request = FetchRequest {
                topic,
                partition,
                offset,
                max_bytes: 1,
                min_bytes: 0,
                max_wait: Duration::ZERO,
                serve_from: ServeFrom::Leader,
            };
            let fetch = |api: NodeApi, context| api.fetch_across_gaps(context, request.clone(), isolation);
            let fetched = self.router().call_leader(topic, partition, call, fetch).await?;
            match (split_batches(fetched.response.batches.into_bytes()).next(), fetched.compacted) {
                (None, Some(gap)) if gap.end > offset => offset = gap.end,
                (first, _) => return Ok(first.and_then(Result::ok).and_then(|batch| BatchHeader::parse(&batch).ok())),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_records_are_not_lag() {
        assert_eq!([0, 40, 70, 100, 101].map(|offset| Lag::records_after(offset, 40..100)), [60, 60, 30, 0, 0]);
    }

    #[test]
    fn a_record_without_a_timestamp_or_from_the_future_has_no_age() {
        assert_eq!([900, 0, i64::MIN, 1_001].map(|timestamp_ms| age(timestamp_ms, 1_000).as_millis()), [100, 0, 0, 0]);
    }
}
