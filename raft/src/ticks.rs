//! The timer of a Raft group that starts its own elections, such as the metadata group.
//!
//! openraft checks its timeouts five times per heartbeat interval, which would be a third of the wake-ups of an idle
//! node. Its timer therefore runs only while the replica may have to start an election. The heartbeats are sent from
//! here, at the same instants as the node's other periodic work.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use openraft::{Raft, ServerState, async_runtime::watch::WatchReceiver};
use tokio::task::JoinSet;

use crate::{state_machine::StateMachine, timer::every, types::TypeConfig};

/// The task that controls the timer of one replica. Dropping this stops it.
pub(crate) struct Ticks {
    /// Set whenever the replica accepts a request from its leader.
    pub(crate) has_leader: Arc<AtomicBool>,
    _task: JoinSet<()>,
}

impl Ticks {
    /// A follower's timer is enabled at most two intervals after the last request. Election timeouts are at least three,
    /// so only a sole remaining voter, which needs no timeout, is delayed.
    pub(crate) fn start(raft: Raft<TypeConfig, StateMachine>, heartbeat_interval: Duration) -> Self {
        let (has_leader, mut task) = (Arc::<AtomicBool>::default(), JoinSet::new());
        let (followed, mut ticks) = (has_leader.clone(), every(heartbeat_interval));
        task.spawn(async move {
            loop {
                ticks.tick().await;
                let state = raft.metrics().borrow_watched().state;
                let (leads, follows) = (state == ServerState::Leader, followed.swap(false, Relaxed));
                raft.runtime_config().tick(!leads && !follows);
                if state == ServerState::Shutdown || leads && raft.trigger().heartbeat().await.is_err() {
                    return;
                }
            }
        });
        Self { has_leader, _task: task }
    }
}
