//! A chaos run: a cluster of real processes behind proxies, clients that record their operations, faults planned from a
//! seed, and a verdict.
//!
//! The seed determines the time, kind and target role of each fault. It does not determine how the processes are
//! scheduled, so two runs with the same seed are similar but not identical.
//!
//! Out of scope: anything that needs more than one machine.

pub mod archive;
mod cluster;
mod control_plane;
pub mod crowd;
mod defects;
mod drain;
pub mod failover;
pub mod flood;
pub mod grow;
mod healed;
mod mirror;
pub mod nemesis;
pub mod one_node;
mod options;
pub mod overload;
pub mod pipelining;
pub mod power_cuts;
pub mod repair;
mod replica_logs;
mod report;
mod results;
pub mod retries;
mod run;
mod tally;
mod timing;
mod verdict;
mod workload;

pub use cluster::{ChaosCluster, Network, Shape};
pub use control_plane::{LastingFault, Procedure};
pub use options::{NODES, NODES_MAX, Profile, RunOptions, Simulated, TOPICS};
pub use replica_logs::{log_directory, segment_files};
pub use results::Results;
pub use run::run;
pub use tally::Tally;
pub use timing::Latencies;
pub use verdict::{Outcome, Verdict};
