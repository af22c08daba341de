//! Tests of the HTTP interface against an in-process cluster.

#![expect(clippy::unwrap_used, clippy::expect_used, reason = "tests")]

mod admin;
mod bodies;
mod compaction;
mod conditions;
mod console;
mod console_records;
mod draining;
mod group_names;
mod keys;
mod limits;
mod mirrors;
mod outages;
mod protocol;
mod proxy;
mod read_memory;
mod records;
mod search;
mod sockets;
mod support;
mod topic_options;
mod transactions;
mod unreadable;
