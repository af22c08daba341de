//! The state that a node keeps about its own health and that of the other nodes. The tasks in `monitor/` update it.

pub(crate) mod checked_keys;
pub(crate) mod clocks;
pub(crate) mod cluster_view;
pub(crate) mod conditions;
pub(crate) mod counts;
pub(crate) mod failure_detector;
pub(crate) mod fitness;
pub(crate) mod liveness;
pub(crate) mod node_status;
pub(crate) mod partition_changes;
pub(crate) mod partners;
pub(crate) mod peer_details;
pub(crate) mod peer_status;
pub(crate) mod startup;
pub(crate) mod status_log;
#[cfg(test)]
mod tests;
