//! Chaos runs in virtual time. The seed determines the cluster, the clients, the faults and the schedule of all
//! threads, so a failed run replays exactly.

mod affinity;
mod scenario;
mod seed;

pub use scenario::{Limits, SECONDS, scenario};
pub use seed::{Run, Simulator};
