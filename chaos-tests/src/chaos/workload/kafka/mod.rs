//! Kafka clients: producers, consumers with manually assigned partitions, and group members. They run in this process,
//! so that their operations are part of the same history.
//!
//! Simulated runs use the client in `protocol`. All others use unmodified librdkafka, and require the `librdkafka`
//! feature. The compacted topic, transactions and key streams always use the former.

#[cfg(feature = "librdkafka")]
mod librdkafka;
mod protocol;
mod reads;

use quorate_testing::simulation::is_simulated;
use tokio::task::JoinHandle;

use super::{NUMBERS_EACH, Process, groups::Group};
use crate::history::KAFKA_FROM;
pub(super) use protocol::{LedgerReader, TransactionalClient, scan, write_streams};
use reads::{partition_key, record_reads};

/// Process numbers. Crashing producers and members take a new number for each life.
const STALLING: u32 = KAFKA_FROM + 50;
const CONSUMERS_FROM: u32 = KAFKA_FROM + 100;
const CRASHING_FROM: u32 = KAFKA_FROM + 1_000_000;
const MEMBERS_FROM: u32 = KAFKA_FROM + 2_000_000;
const MEMBERS: u32 = 3;
/// The compression of each producer that lives as long as the run.
const COMPRESSIONS: [&str; 2] = ["none", "lz4"];

/// The group of the members.
pub(in crate::chaos) const GROUP: Group = Group { name: "kafka-auditors", number: 1 };

/// Starts all producers. `process` makes a process of a number.
///
/// # Errors
/// If librdkafka is needed, and is missing or refuses the configuration.
pub(super) fn start_producers(process: impl Fn(u32) -> Process) -> Result<Vec<JoinHandle<()>>, String> {
    if is_simulated() { Ok(protocol::start_producers(process)) } else { librdkafka::start_producers(process) }
}

/// Starts all consumers and members.
///
/// # Errors
/// If librdkafka is needed, and is missing or refuses the configuration.
pub(super) fn start_readers(process: impl Fn(u32) -> Process) -> Result<Vec<JoinHandle<()>>, String> {
    if is_simulated() { Ok(protocol::start_readers(process)) } else { librdkafka::start_readers(process) }
}

/// The idempotent producers that live as long as the run.
pub(super) fn lasting_producers() -> impl Iterator<Item = u32> {
    (KAFKA_FROM..).take(COMPRESSIONS.len())
}

/// The process number of a topic's consumer.
pub(super) fn consumer(topic: u32) -> u32 {
    CONSUMERS_FROM + topic
}

/// The process number of the first member in one of the group's places.
fn first_member(place: u32) -> u32 {
    MEMBERS_FROM + NUMBERS_EACH * place
}

#[cfg(not(feature = "librdkafka"))]
mod librdkafka {
    pub(super) use start_producers as start_readers;

    use super::{JoinHandle, Process};

    pub(super) fn start_producers(_process: impl Fn(u32) -> Process) -> Result<Vec<JoinHandle<()>>, String> {
        Err(crate::history::WITHOUT_LIBRDKAFKA.to_owned())
    }
}
