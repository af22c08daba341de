//! A small Kafka client for simulated runs, in which librdkafka cannot run. It handles errors as the Java client does,
//! and reports those that are fatal to standard clients as defects.

mod batches;
mod connection;
mod consumers;
mod error;
mod ledger;
mod members;
mod membership;
mod producers;
mod reader;
mod router;
mod scan;
mod streams;
mod topics;
mod transactions;

use std::time::Duration;

use tokio::{spawn, task::JoinHandle};

use super::{CRASHING_FROM, MEMBERS, STALLING, consumer, first_member, lasting_producers};
use crate::chaos::{options::TOPICS, workload::Process};
use error::Error;
pub(in crate::chaos::workload) use {
    ledger::LedgerReader, scan::scan, streams::write_streams, transactions::TransactionalClient,
};

/// The delay before a retry.
const BACKOFF: Duration = Duration::from_millis(300);

/// Starts all producers. `process` makes a process of a number.
pub(super) fn start_producers(process: impl Fn(u32) -> Process) -> Vec<JoinHandle<()>> {
    let lasting = lasting_producers().zip(producers::LASTING);
    let lasting = lasting.map(|(number, settings)| spawn(producers::run(process(number), settings)));
    let crashing = spawn(producers::run_crashing(process(CRASHING_FROM)));
    lasting.chain([crashing, spawn(producers::run_stalling(process(STALLING)))]).collect()
}

/// Starts all consumers and members.
pub(super) fn start_readers(process: impl Fn(u32) -> Process) -> Vec<JoinHandle<()>> {
    let consumers = (0..TOPICS.len() as u32).map(|topic| spawn(consumers::run(process(consumer(topic)), topic)));
    let members = (0..MEMBERS).map(|place| spawn(members::run(process(first_member(place)), place)));
    consumers.chain(members).collect()
}

/// Reports the error with which a client has ended as a defect.
fn report(process: &Process, role: &str, result: Result<(), Error>) {
    if let Err(error) = result {
        process.defects.add(format!("Kafka {role} {} had a fatal error: {error}", process.number));
    }
}
