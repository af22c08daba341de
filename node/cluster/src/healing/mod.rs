//! Self-healing: `docs/internals/healing.md`.
//!
//! * `verdict.rs` derives a node's fitness from evidence, which `monitor.rs` and `probe.rs` collect on every node.
//! * `nodes.rs` combines the verdicts of all nodes.
//! * `controller.rs` decides which replicas are rebuilt, and `disk_balance.rs` which ones leave a disk that is filling
//!   up. `rebuilds.rs` runs both on the metadata leader, and `disks.rs` measures the space for them.
//! * `holds.rs` has the reasons for which rebuilds and rejoins wait.
//! * `successors.rs` admits damaged nodes under new IDs. Their side is in `rejoin/`.
//! * `status.rs` describes all of this to operators.

mod controller;
mod disk_balance;
mod disks;
mod holds;
pub(crate) mod monitor;
mod nodes;
mod probe;
pub(crate) mod rebuilds;
mod status;
mod successors;
#[cfg(test)]
mod tests;
mod verdict;
