//! The heartbeats of a Raft group that starts its own elections, such as the metadata group.
//!
//! They are sent at the same instants as the node's other periodic work. openraft's own timer would wake every idle
//! node once more per interval.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Acquire},
    },
    time::Duration,
};

use openraft::{Raft, ServerState, async_runtime::watch::WatchReceiver};
use tokio::task::JoinSet;

use crate::{state_machine::StateMachine, timer::every, types::TypeConfig};

/// Sends heartbeats whenever the replica leads, until it stops or the result is dropped. None are sent in the term
/// `abdicated`.
pub(crate) fn start(
    raft: Raft<TypeConfig, StateMachine>,
    interval: Duration,
    abdicated: Arc<AtomicU64>,
) -> JoinSet<()> {
    JoinSet::from_iter([async move {
        let mut ticks = every(interval);
        loop {
            ticks.tick().await;
            let (state, term) = {
                let metrics = raft.metrics();
                let metrics = metrics.borrow_watched();
                (metrics.state, metrics.current_term)
            };
            let leads = state == ServerState::Leader && abdicated.load(Acquire) != term;
            if state == ServerState::Shutdown || leads && raft.trigger().heartbeat().await.is_err() {
                return;
            }
        }
    }])
}
