//! Kafka's clients: producers, consumers that read partitions by assignment, and members of a group. They are librdkafka as it is
//! released, in this process, so that the same history has what they see.
//!
//! Without the feature `librdkafka` they cannot be started.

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
/// How each producer that lives as long as the run compresses its batches.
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
