//! The error type of the test cluster.

use std::{io, time::Duration};

/// An error from an operation on the test cluster.
#[derive(Debug, thiserror::Error)]
pub enum TestingError {
    /// The cluster size is not between 1 and 64 nodes.
    #[error("a cluster must have between 1 and 64 nodes, not {0}")]
    Size(u16),
    /// The node does not exist.
    #[error("node {node} does not exist: nodes are numbered from 1 to {size}")]
    NoSuchNode {
        /// The node number.
        node: u16,
        /// The number of nodes in the cluster.
        size: usize,
    },
    /// The operation is not allowed in the node's current state.
    #[error("node {node} {why}")]
    State {
        /// The node number.
        node: u16,
        /// A description of the node's state.
        why: &'static str,
    },
    /// There are no free ports.
    #[error("cannot find {0} free ports on the loopback interface; stop some processes")]
    NoPorts(u16),
    /// The operating system could not create a directory or threads.
    #[error("cannot create a node: {0}; check the limits on open files and processes")]
    Io(#[from] io::Error),
    /// A node did not start.
    #[error("node {node} did not start: {reason}")]
    Start {
        /// The node number.
        node: u16,
        /// The cause of the failure.
        reason: String,
    },
    /// A wait timed out.
    #[error("waited {waited:.1?} until {what}: {last}")]
    TimedOut {
        /// The awaited condition.
        what: String,
        /// The time waited.
        waited: Duration,
        /// The last observed state.
        last: String,
    },
    /// A client operation failed.
    #[error(transparent)]
    Client(#[from] quorate::Error),
}
