//! The Kafka APIs that write, read, look up and delete records.

pub(crate) mod delete_records;
pub(crate) mod fetch;
pub(crate) mod init_producer_id;
mod leader_hints;
pub(crate) mod list_offsets;
pub(crate) mod offset_for_leader_epoch;
pub(crate) mod produce;
mod producer_order;

use quorate_protocol::Isolation;

/// Converts the `isolation_level` of a request.
fn isolation(level: i8) -> Isolation {
    if level == 0 { Isolation::Uncommitted } else { Isolation::Committed }
}
