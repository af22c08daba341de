//! Where replicas should be, and the moves that bring them there. The loops run only on the node that leads the metadata
//! group; leaders of partitions take the steps that the mover asks for.
//!
//! The goal and the step of each move are rows of the metadata, so the next metadata leader goes on from there.

pub(crate) mod failed_moves;
pub(crate) mod mover;
pub(crate) mod mutual_tls;
pub(crate) mod plan;
pub(crate) mod removals;
pub(crate) mod suspect_replicas;
pub(crate) mod system_topics;
pub(crate) mod voters;
