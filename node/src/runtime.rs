//! The Tokio runtime of a node.

use tokio::runtime::Builder;

/// A saturated worker thread polls its sockets and timers, and resumes the tasks that have yielded, after this many
/// tasks. More than Tokio's default of 61 combines more messages into one write, which saves CPU time. Much more would
/// delay the pings of the failure detector, which wait for several such intervals.
const TASKS_BETWEEN_POLLS: u32 = 255;

/// Returns a builder for the runtime on which [`Node::start`](crate::Node::start) should be called.
#[must_use]
pub fn runtime_builder() -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.event_interval(TASKS_BETWEEN_POLLS).enable_all();
    builder
}
