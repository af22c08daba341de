//! The replicas that this node holds: made, started, looked after and deleted as the metadata say.

pub(crate) mod due;
pub(crate) mod held;
pub(crate) mod orphan_learners;
pub(crate) mod reconciler;
pub(crate) mod serving;
pub(crate) mod shortages;
pub(crate) mod statuses;
pub(crate) mod ticks;
pub(crate) mod tombstones;
pub(crate) mod upkeep;

#[cfg(test)]
mod tests;
