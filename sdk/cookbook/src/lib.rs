//! Solutions to common jobs, each in one file, ready to copy.
//!
//! | job | file | run it |
//! |---|---|---|
//! | event sourcing: an aggregate rebuilt by replay, with optimistic concurrency | [`event_sourcing`] | `cargo run -p quorate-cookbook --example event_sourcing` |
//! | audit trail: append-only, with a hash chain that shows tampering | [`audit_trail`] | `… --example audit_trail` |
//! | a replayable pipeline into a database, exactly once | [`pipeline`] | `… --example pipeline` |
//! | fan-out to live subscribers over WebSocket | [`fan_out`] | `… --example fan_out` |
//! | a bridge between two topics, exactly once | [`bridge`] | `… --example bridge` |
//!
//! The examples use the cluster that `QUORATE_SERVER` names, or start one inside their own process.

pub mod audit_trail;
pub mod bridge;
pub mod event_sourcing;
pub mod fan_out;
pub mod pipeline;

mod setup;
mod tour;

pub use setup::{Setup, create_topic, setup, unix_time_ms};
#[doc(hidden)]
pub use tour::{addresses, tour};

/// The programs in the README are compiled.
#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
pub struct Readme;

/// The programs in `docs/sdk.md` are compiled.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/sdk.md")]
pub struct SdkPage;

/// The programs in the tour of the SDK are run, each with a cluster of its own: the SDK itself cannot start one.
#[cfg(doctest)]
#[doc = include_str!("../../src/tour.md")]
pub struct Tour;

/// What can go wrong in an example.
pub type Error = Box<dyn std::error::Error + Send + Sync>;
