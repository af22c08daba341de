//! The tasks that create, start, maintain and delete this node's replicas according to the metadata. The replicas
//! themselves are in `registry/`.

pub(crate) mod compaction;
pub(crate) mod key_indexes;
mod key_placement;
pub(crate) mod maintenance;
pub(crate) mod open_transactions;
pub(crate) mod orphan_learners;
pub(crate) mod reconciler;
mod record_ends;
pub(crate) mod restarts;
pub(crate) mod tombstones;
