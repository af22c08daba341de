//! Starts the clients that use librdkafka. Its consumer API is blocking, so each consumer has its own thread.

mod consumers;
mod members;
mod producers;
mod reader;

use quorate_testing::Credentials;
use rdkafka::ClientConfig;
use tokio::task::JoinHandle;

use super::{
    COMPRESSIONS, CRASHING_FROM, GROUP, MEMBERS, consumer, first_member, lasting_producers, partition_key, record_reads,
};
use crate::chaos::{
    cluster::KafkaServers,
    options::TOPICS,
    workload::{Process, TIMEOUT},
};

/// Starts all producers. `process` makes a process of a number.
///
/// # Errors
/// If librdkafka refuses the configuration.
pub(super) fn start_producers(process: impl Fn(u32) -> Process) -> Result<Vec<JoinHandle<()>>, String> {
    let mut started = vec![producers::start_crashing(process(CRASHING_FROM))];
    for (number, compression) in lasting_producers().zip(COMPRESSIONS) {
        started.push(producers::start(process(number), compression)?);
    }
    Ok(started)
}

/// Starts all consumers and members.
///
/// # Errors
/// If librdkafka refuses the configuration.
pub(super) fn start_readers(process: impl Fn(u32) -> Process) -> Result<Vec<JoinHandle<()>>, String> {
    let mut started = Vec::new();
    for topic in 0..TOPICS.len() as u32 {
        started.push(consumers::start(process(consumer(topic)), topic)?);
    }
    for member in 0..MEMBERS {
        started.push(members::start(process(first_member(member)), member));
    }
    Ok(started)
}

/// The settings that all clients share. Their timeouts match those of Quorate's own clients: by default, a response
/// lost to a fault would block a connection for a minute, long after all faults have ended.
fn config(process: &Process) -> ClientConfig {
    let timeout = TIMEOUT.as_millis().to_string();
    let mut config = ClientConfig::new();
    let KafkaServers { addresses, login } = &process.kafka;
    config.set("bootstrap.servers", addresses).set("client.id", format!("chaos-{}", process.number));
    if let Some(Credentials { login, secret, .. }) = login {
        // As it is built here, librdkafka has neither TLS nor SCRAM. Nodes accept this login over loopback addresses
        // only.
        config.set("security.protocol", "sasl_plaintext").set("sasl.mechanism", "PLAIN");
        config.set("sasl.username", login.to_string()).set("sasl.password", secret.expose());
    }
    for name in ["socket.timeout.ms", "socket.connection.setup.timeout.ms", "api.version.request.timeout.ms"] {
        config.set(name, &timeout);
    }
    config.set("reconnect.backoff.max.ms", "1000");
    config
}
