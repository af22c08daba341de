//! Access to the metadata group from any node: commands, linearizable reads, and a timer for its leader.

pub mod audited_command;
pub(crate) mod execute;
pub(crate) mod leader_ticks;
pub(crate) mod progress;
pub(crate) mod sync;
