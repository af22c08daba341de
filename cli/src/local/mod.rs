//! A cluster of real `quorate-node` processes on loopback: its saved state, its processes and its ports.
//!
//! Invariant: signals go only to processes that are recorded in `cluster.json`, after a check that the process with
//! that id is still the recorded one.

pub(crate) mod binary;
pub(crate) mod log_file;
pub(crate) mod log_printer;
pub(crate) mod membership;
mod owner;
pub(crate) mod ports;
pub(crate) mod process;
pub(crate) mod secure;
pub(crate) mod servers;
pub(crate) mod spawn;
pub(crate) mod state;
pub(crate) mod wait;
