//! What can go wrong with a cluster in a test.

use std::{io, time::Duration};

/// Why a call to the test cluster failed.
#[derive(Debug, thiserror::Error)]
pub enum TestingError {
    /// A cluster has 1 to 64 nodes.
    #[error("a cluster must have between 1 and 64 nodes, not {0}")]
    Size(u16),
    /// There is no such node.
    #[error("node {node} does not exist: nodes are numbered from 1 to {size}")]
    NoSuchNode {
        /// Its number.
        node: u16,
        /// How many there are.
        size: usize,
    },
    /// The node's state does not allow the call.
    #[error("node {node} {why}")]
    State {
        /// Its number.
        node: u16,
        /// What it is doing.
        why: &'static str,
    },
    /// There are no free ports.
    #[error("cannot find {0} free ports on the loopback interface; stop some processes")]
    NoPorts(u16),
    /// The operating system refused a directory or threads.
    #[error("cannot create a node: {0}; check the limits on open files and processes")]
    Io(#[from] io::Error),
    /// A node did not start.
    #[error("node {node} did not start: {reason}")]
    Start {
        /// Its number.
        node: u16,
        /// Why.
        reason: String,
    },
    /// It took too long.
    #[error("waited {waited:.1?} until {what}: {last}")]
    TimedOut {
        /// What was waited for.
        what: String,
        /// How long.
        waited: Duration,
        /// What was seen last.
        last: String,
    },
    /// The client could not do something.
    #[error(transparent)]
    Client(#[from] quorate::Error),
}
