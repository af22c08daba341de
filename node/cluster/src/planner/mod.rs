//! Replica placement and reassignments. The tasks run only on the metadata leader; partition leaders execute the steps
//! that the mover requests.
//!
//! The target and the current step of each reassignment are stored in the metadata, so the next metadata leader resumes
//! from there.

pub(crate) mod failed_moves;
pub(crate) mod mover;
pub(crate) mod mutual_tls;
pub(crate) mod plan;
pub(crate) mod removals;
pub(crate) mod suspect_replicas;
pub(crate) mod system_topics;
pub(crate) mod voters;
