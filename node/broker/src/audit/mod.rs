//! The audit log: changes, logins and denied requests. Its records are stored in the topic `_quorate/audit`.
//!
//! A metadata command carries its own audit record, so the two are committed atomically
//! (`quorate_node_cluster::metadata::audited_command`). All other events are recorded on the client's node.
//!
//! * `buffer`: holds those events until they are written.
//! * `dedup`: aggregates repeated events, such as those that unauthenticated clients can cause.
//! * `writer`: writes both kinds of records to the topic.
//! * `json`: the record format.
//!
//! In a cluster without users, auditing is disabled and has no cost.

mod buffer;
mod dedup;
mod json;
mod writer;

pub(crate) use buffer::{Audit, Event};
pub use writer::{append_here, write_last_events};
pub(crate) use writer::{write_events, write_metadata_changes};
