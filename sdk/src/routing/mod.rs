//! Request routing and retries.

mod attempts;
mod parking;
mod recent;
mod refresh;
mod replicas;
mod router;
mod topic_identity;

pub(crate) use attempts::attempt_timeout;
pub(crate) use parking::{Found, Parking};
pub(crate) use refresh::Refreshed;
pub(crate) use replicas::{ReplicaChoice, SILENCE_MAX};
pub(crate) use router::{Call, Routed, Router};
