//! Kafka clients: producers, consumers with manually assigned partitions, and group members. They use unmodified
//! librdkafka in this process, so that their operations are part of the same history.
//!
//! They require the `librdkafka` feature.

#[cfg(feature = "librdkafka")]
mod librdkafka;

#[cfg(feature = "librdkafka")]
pub(super) use librdkafka::{start_producers, start_readers};
#[cfg(not(feature = "librdkafka"))]
pub(super) use {unavailable as start_producers, unavailable as start_readers};

use super::groups::Group;
use crate::history::KAFKA_FROM;

/// The first process number of the consumers.
const CONSUMERS_FROM: u32 = KAFKA_FROM + 100;
/// The compression of each producer that lives as long as the run.
const COMPRESSIONS: [&str; 2] = ["none", "lz4"];

/// The group of the members.
pub(in crate::chaos) const GROUP: Group = Group { name: "kafka-auditors", number: 1 };

/// The idempotent producers that live as long as the run.
pub(super) fn lasting_producers() -> impl Iterator<Item = u32> {
    (KAFKA_FROM..).take(COMPRESSIONS.len())
}

/// The process number of a topic's consumer.
pub(super) fn consumer(topic: u32) -> u32 {
    CONSUMERS_FROM + topic
}

#[cfg(not(feature = "librdkafka"))]
pub(super) fn unavailable(
    _process: impl Fn(u32) -> super::Process,
) -> Result<Vec<tokio::task::JoinHandle<()>>, String> {
    Err(crate::history::WITHOUT_LIBRDKAFKA.to_owned())
}
