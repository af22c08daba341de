//! Chaos runs in virtual time. The seed determines the cluster, the clients, the faults and the schedule of all
//! threads, so a failed run replays exactly.

mod affinity;
mod scenario;
mod seeds;
mod simulator;

pub use scenario::{Limits, SECONDS, scenario};
pub use seeds::Seeds;
pub use simulator::{Run, Simulator};
