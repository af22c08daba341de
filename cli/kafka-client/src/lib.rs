//! A read-only client of the Kafka protocol, for Kafka 2.3 and later, and for Quorate.
//!
//! A [`KafkaClient`] reads metadata, configs and consumer groups, and follows partitions with a [`Subscription`]. It
//! returns batches as the source sent them. Decoding them, and retrying after an [`Error`], is left to the caller.
//!
//! Only the requests in `requests` can be sent, and none of them changes the source. The client uses tokio's clock and
//! ordered maps, and opens connections through a [`Dial`], so it also runs in the deterministic simulation.

mod brokers;
mod client;
mod coalescer;
mod config;
mod connection;
mod coordinators;
mod dial;
mod error;
mod fetch;
mod groups;
mod login;
mod members;
mod offsets;
mod pool;
mod requests;
mod topics;

pub use client::KafkaClient;
pub use config::{ClientConfig, ConfigError};
pub use coordinators::ByGroup;
pub use dial::{Dial, Stream};
pub use error::Error;
pub use fetch::{AbortedTransaction, Fetched, Subscription};
pub use groups::{GroupOffset, GroupType, StableOffsets};
pub use members::Members;
pub use offsets::Bounds;
pub use topics::{Cluster, Config, Leader, Topic};
