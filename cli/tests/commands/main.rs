//! Runs the `quorate` program, against a fake node or real ones.

#![expect(clippy::unwrap_used, clippy::expect_used, reason = "tests")]

mod compaction;
mod contexts;
mod following;
mod groups;
mod keys;
mod log_inspect;
mod nodes;
mod pipe;
mod producing;
mod retention;
mod rotation;
mod round_trip;
mod search;
mod secure;
mod support;
mod transactions;
mod untrusted_text;
mod usage;
