//! Which replica leads a partition: elections, and hand-overs. Each node acts for the replicas that it holds.

pub(crate) mod balance;
pub(crate) mod elections;
pub(crate) mod transfer;
