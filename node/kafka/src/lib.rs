//! The Kafka protocol layer of a node. It translates requests into calls to `quorate-node-broker`, which makes all
//! decisions.
//!
//! `connection/` reads requests in order and dispatches each to the file named after its API:
//!
//! * `records/`: Produce, Fetch and the other APIs on partitions.
//! * `groups/`: consumer groups and committed offsets.
//! * `transactions/`: transactional producers, and the description of their transactions.
//! * `admin/`: metadata, topics and configuration.
//! * `security/`: ACLs, SCRAM credentials and quotas.
//!
//! They share `session/`, the state of a connection, and `wire/`: framing, SASL, error codes and request limits.
//!
//! Messages are encoded by `quorate-kafka-protocol`, and record batches by `quorate-record`.

mod admin;
mod connection;
mod groups;
mod log;
mod records;
mod security;
mod session;
#[cfg(test)]
mod testing;
mod transactions;
mod wire;

pub use connection::serve;
pub use wire::{error::error_code, frames::is_size};
