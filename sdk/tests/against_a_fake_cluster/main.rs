//! Tests of the client against an in-process fake cluster with fault injection.
//!
//! The fake uses the real protocol over real sockets, and its partitions enforce the sequence rules. There is no
//! replication: all nodes share one state, and the test sets the leader.

#![expect(clippy::unwrap_used, reason = "tests")]

mod any_replica;
mod appending;
mod calls;
mod cluster;
mod conditional;
mod consuming;
mod fetching;
mod gaps;
mod grouping;
mod groups;
mod growing;
mod parking;
mod partition;
mod producing;
mod reading;
mod recovered;
mod releasing;
mod tables;
mod timing;
mod topology;
mod transactions;
mod trimming;
mod unreadable;
