//! The arrival times of fetched batches.

use bytes::Bytes;
use quorate::{BatchHeader, Client, Error, PartitionId, split_batches};

/// The arrival times of the batches of one read. The default has none.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    last_offsets: Vec<u64>,
    times_ms: Vec<Option<i64>>,
}

impl Arrivals {
    pub(super) async fn look_up(client: &Client, partition: PartitionId, batches: Bytes) -> Result<Self, Error> {
        let headers = split_batches(batches).flatten().filter_map(|batch| BatchHeader::parse(&batch).ok());
        let last_offsets: Vec<u64> = headers.map(|header| header.last_offset().unsigned_abs()).collect();
        let times_ms = client.arrival_times(partition, &last_offsets).await?;
        Ok(Self { last_offsets, times_ms })
    }

    /// Returns the arrival time of a record of these batches.
    pub(crate) fn of(&self, offset: u64) -> Option<i64> {
        *self.times_ms.get(self.last_offsets.partition_point(|last| *last < offset))?
    }
}
