//! Recipes for common tasks, each in one file and ready to copy.
//!
//! | task | module | command |
//! |---|---|---|
//! | event sourcing: aggregates with optimistic concurrency, snapshots and a projection | [`event_sourcing`] | `cargo run -p quorate-cookbook --example event_sourcing` |
//! | event sourcing with decisions across all aggregates of a partition | [`partition_event_sourcing`] | |
//! | erasing one person from an event store, by destroying their encryption key | [`erasure`] | |
//! | audit trail: append-only, with a tamper-evident hash chain | [`audit_trail`] | `… --example audit_trail` |
//! | a replayable pipeline into a database, exactly once | [`pipeline`] | `… --example pipeline` |
//! | a pipeline between topics with a dead-letter topic, exactly once in transactions | [`invoicing`] | `… --example invoicing` |
//! | fan-out to live subscribers over WebSocket | [`fan_out`] | `… --example fan_out` |
//! | a bridge between two topics, exactly once | [`bridge`] | `… --example bridge` |
//! | feature flags: a table of a compacted topic, read from memory | [`feature_flags`] | `… --example feature_flags` |
//! | a test under seeded faults, which finds the bug of a naive consumer | [`balances`] | `… --example balances` |
//!
//! The last example is a simulation. The others use the cluster in `QUORATE_SERVER`, or start an in-process cluster if
//! it is not set.

pub mod audit_trail;
pub mod balances;
pub mod bridge;
pub mod erasure;
pub mod event_sourcing;
pub mod fan_out;
pub mod feature_flags;
pub mod invoicing;
pub mod partition_event_sourcing;
pub mod pipeline;

mod setup;
mod tour;

pub use setup::{Setup, create_topic, setup, unix_time_ms};
#[doc(hidden)]
pub use tour::{addresses, tour};

/// Compiles the code examples in the README.
#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
pub struct Readme;

/// Compiles the code example in the README of the SDK.
#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
pub struct SdkReadme;

/// Compiles the code examples in `docs/guides/sdk.md`.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/sdk.md")]
pub struct SdkPage;

/// Compiles the code examples in `docs/guides/event-sourcing.md`.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/guides/event-sourcing.md")]
pub struct EventSourcingPage;

/// Runs the code examples in the SDK tour, each with its own cluster, which the SDK crate cannot start.
#[cfg(doctest)]
#[doc = include_str!("../../src/tour.md")]
pub struct Tour;

/// The error type of the examples.
pub type Error = Box<dyn std::error::Error + Send + Sync>;
