//! The division of a tiered partition between the disk and the archive.

use serde::{Deserialize, Serialize};

/// The first protocol version that reports [`Tiers`], and whose conditional appends can say that they are no retries.
pub const TIERS_SINCE: u16 = 17;

/// The part of a partition that has left its leader's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Tiers {
    /// The first retained offset on the disk.
    pub local_start_offset: u64,
    /// The size of the objects with the earlier records, or `None` if the archive cannot be read.
    pub archived_bytes: Option<u64>,
}

impl Tiers {
    /// Creates the description.
    #[must_use]
    pub fn new(local_start_offset: u64, archived_bytes: Option<u64>) -> Self {
        Self { local_start_offset, archived_bytes }
    }
}
