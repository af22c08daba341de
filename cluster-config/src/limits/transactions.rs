//! Limits of transactions.

use std::{ops::RangeInclusive, time::Duration};

use super::{DAY, PRODUCERS_PER_PARTITION_MAX, assert_default_time};

/// The longest transactional id, in bytes.
pub const TRANSACTIONAL_ID_BYTES_MAX: usize = 249;

/// The longest transaction timeout that a node accepts by default. It is the timeout that Flink asks for.
pub const TRANSACTION_TIMEOUT_MAX_DEFAULT: Duration = Duration::from_secs(3_600);

/// The bounds of that setting.
pub const TRANSACTION_TIMEOUT_MAX_BOUNDS: RangeInclusive<Duration> = Duration::from_secs(1)..=DAY;

/// The maximum number of partitions in a transaction. The offsets of a consumer group count as one.
pub const PARTICIPANTS_PER_TRANSACTION_MAX: usize = 10_000;

/// The maximum number of offsets that a transaction commits for one consumer group.
pub const OFFSETS_PER_TRANSACTION_MAX: usize = 10_000;

/// The maximum number of open transactions in a partition, and in a consumer group. Further ones have to retry.
pub const OPEN_TRANSACTIONS_MAX: usize = 1_000;

/// The maximum number of transactional ids of one coordinator. A new id replaces the one that has been idle longest.
pub const TRANSACTIONAL_IDS_PER_COORDINATOR_MAX: usize = 100_000;

/// The time after which a coordinator forgets an idle transactional id.
pub const TRANSACTIONAL_ID_EXPIRY: Duration = Duration::from_secs(7 * DAY.as_secs());

const _: () = {
    assert_default_time(TRANSACTION_TIMEOUT_MAX_DEFAULT, &TRANSACTION_TIMEOUT_MAX_BOUNDS);
    assert!(OPEN_TRANSACTIONS_MAX < PRODUCERS_PER_PARTITION_MAX, "producers with open transactions are not evicted");
};
