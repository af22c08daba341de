//! The replicas that this node holds: made, started, looked after and deleted as the metadata say.

pub(crate) mod maintenance;
pub(crate) mod orphan_learners;
pub(crate) mod reconciler;
pub(crate) mod restarts;
pub(crate) mod tombstones;
