//! The harness of the node's test suites: nodes in this process, and a polling helper.
//!
//! Each suite includes this directory with `#[path]`. It has no `main.rs`, so cargo does not build it as a suite.
//! Unlike `quorate-testing`, it gives a test access to the configuration, build, network and storage of each node.

#![allow(dead_code, unused_imports, reason = "each suite uses a different part")]

mod cluster;
mod node;
mod wait;

pub(crate) use cluster::TestCluster;
pub(crate) use node::{NodeBuilder, TestNode, free_addresses};
pub(crate) use wait::{PATIENCE, until};
