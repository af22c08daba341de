//! The lookup of the times at which records arrived.

use quorate_cluster_config::PartitionId;
use serde::{Deserialize, Serialize};

/// The first protocol version with [`ArrivalTimesRequest`].
pub const ARRIVAL_TIMES_SINCE: u16 = 18;
/// The maximum number of offsets in one request.
pub const ARRIVAL_TIMES_MAX: usize = 16_384;

/// Asks the leader for the times at which records arrived.
///
/// The response has the times of the first offsets, and at least one. The client asks again for the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ArrivalTimesRequest {
    /// The partition.
    pub partition: PartitionId,
    /// The offsets of the records, in ascending order.
    pub offsets: Vec<u64>,
}

impl ArrivalTimesRequest {
    /// Creates a request.
    #[must_use]
    pub fn new(partition: PartitionId, offsets: Vec<u64>) -> Self {
        Self { partition, offsets }
    }
}
