//! Partition leadership: elections and leadership transfers. Each node acts for its own replicas.

pub(crate) mod balance;
mod confirmation;
pub(crate) mod elections;
pub(crate) mod on_request;
mod ranking;
pub(crate) mod transfer;
