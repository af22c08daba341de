//! An in-memory Apache Kafka, as the source in tests of the mirror and in the simulation.
//!
//! A test changes the cluster through the synchronous methods of [`FakeKafka`] and [`FakePartition`], and a client
//! reads it over in-memory connections. Nothing here is random, and only long polls and logins read the clock. There is
//! no replication: a partition has one log, whose end is its high watermark.
//!
//! The methods panic if a test names a topic, a partition or a broker that does not exist.
#![expect(clippy::expect_used, reason = "a mistake in a test should fail it")]

mod apis;
mod cleaner;
mod cluster;
mod encoding;
mod groups;
mod kafka;
mod log;
mod partition;
mod server;

pub use cleaner::Cleaning;
pub use encoding::Format;
pub use groups::GroupKind;
pub use kafka::FakeKafka;
pub use log::CommittedRecord;
pub use partition::FakePartition;
pub use quorate_kafka_protocol::ApiKey;
pub use quorate_record::Codec;
