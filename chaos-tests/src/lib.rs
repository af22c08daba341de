//! Runs nodes under faults, and checks afterwards that nothing was lost.
//!
//! * [`chaos`]: seeded runs, each with a cluster, a workload, faults and a verdict.
//! * [`simulation`]: the same runs in virtual time, inside one process, with options that the seed chooses.
//! * [`lifetime`]: one simulated cluster through dozens of events in sequence.
//! * [`proxy`]: the network between the nodes. Each directed link can be cut, delayed and reset.
//! * [`netns`]: the same with kernel network namespaces, where the system lets users create them.
//! * [`history`] and [`checker`]: the operations of all clients, and pure functions that check them.
//! * [`lines`]: checks a consumed stream independently of a run. [`power_loss`]: a disk that loses unsynced writes.
//! * [`harness`]: clusters for the tests in `tests/process` and `tests/simulated`.
//!
//! No shipped binary contains this code. Faults are injected only through the test hooks of `quorate-node`, its
//! processes and its network.

pub mod chaos;
pub mod checker;
pub mod harness;
pub mod history;
pub mod lifetime;
pub mod lines;
pub mod netns;
pub mod node_faults;
pub mod power_loss;
pub mod proxy;
pub mod simulation;
