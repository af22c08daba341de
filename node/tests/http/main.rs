//! The HTTP port of real nodes: access control, and the capacity reserved for probes.

#![expect(clippy::unwrap_used, reason = "tests")]

mod connection_limits;
mod exchange;
mod lagging;
mod nodes;
mod protocol;
mod restores;
#[path = "../support/mod.rs"]
mod support;
mod upgrades;
mod users;
