//! The broker layer of a node: all client operations, independent of the wire protocol.
//!
//! [`Broker`] is the state that all clients of a node share, and [`ClientSession`](session::ClientSession) the state of
//! one connection. The protocol layers decode a request, call this crate and encode the result.
//!
//! * `auth/`, `access/` and `audit/`: authentication, authorization and the audit log.
//! * `limits/` and `quotas/`: connection and memory limits, and per-user quotas.
//! * `load/`: the fair queues in which requests wait while the node is overloaded.
//! * `partitions/`: appends, reads, offset lookups and trims. `key_reads.rs` has the reads of one key.
//! * `admin/`: administration of topics, nodes, users and certificates.
//! * `coordinators/`: the consumer group coordinators on this node.
//! * `transactions.rs`: the requests of transactional producers. `transaction_service/` has the coordinators on this
//!   node, and their exchange with participants.
//! * `archive/`: backups and restores.
//! * `system_topic.rs`: appends to system topics.

pub mod access;
pub mod admin;
pub mod archive;
pub mod audit;
pub mod auth;
mod broker;
pub mod caller;
mod commands;
pub mod coordinators;
pub mod counters;
pub mod errors;
pub mod key_reads;
pub mod limits;
pub mod load;
mod locate;
mod metadata_refresh;
pub mod partitions;
pub mod quotas;
pub mod session;
mod system_topic;
#[cfg(test)]
mod testing;
pub mod transaction_service;
pub mod transactions;

pub use broker::Broker;
