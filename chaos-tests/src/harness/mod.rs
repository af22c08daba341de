//! Runs clusters of real or simulated nodes, sends uniquely identifiable records, and checks the records that are read
//! back.
//!
//! These are test helpers: on failure they panic with the reason and the last log lines of the nodes.

mod binaries;
mod check;
mod cli;
mod cluster;
mod consume;
mod node;
mod ports;
mod reader;
mod settled;
mod wait;
mod writers;

pub use binaries::{binary, find_binary};
pub use check::{Acknowledged, Consumed};
pub(crate) use check::{check, value};
pub use cli::{Cli, Ran, recommended};
pub use cluster::{Cluster, all_up, connect, create_topic, replicas_agree, servers, try_connect};
pub(crate) use consume::read_all;
pub use consume::{assert_exactly_once, consume_all};
pub use node::{Memory, Node, NodeKind, WayIn, children_cpu_time};
pub use ports::free_ports;
pub use reader::Reader;
pub use settled::{wait_until_assigned, wait_until_healthy};
pub use wait::{alone, eventually, until};
pub use writers::{Entry, Journal, Writers};
