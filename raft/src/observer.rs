//! The task that reports the changes of a replica's role, and its failure.

use openraft::{
    Raft, alias::WatchReceiverOf, async_runtime::watch::WatchReceiver, errors::Fatal, metrics::RaftServerMetrics,
};

use crate::{
    changes::{Change, Notes},
    state_machine::StateMachine,
    store::ReplicaRecord,
    types::TypeConfig,
};

/// Returns the task. It ends when the replica stops, and does not keep it running.
pub(crate) fn observe(
    raft: &Raft<TypeConfig, StateMachine>,
    record: &ReplicaRecord,
    notes: Notes,
) -> impl Future<Output = ()> + use<> {
    let server = raft.server_metrics();
    let metrics = raft.metrics();
    let ReplicaRecord { replica, group, .. } = *record;
    async move {
        note_changes(server, notes).await;
        let state = metrics.borrow_watched().running_state.clone();
        match state {
            Ok(()) | Err(Fatal::Stopped) => {}
            Err(error) => tracing::error!(%replica, %group, %error, "a replica has failed"),
        }
    }
}

/// Records each change of a replica's vote, role, leader or members, until it stops.
async fn note_changes(mut server: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>, notes: Notes) {
    // These metrics also have the time of the leader's last request. It would wake this task and one of openraft's for
    // each append.
    let mut last = None;
    server.wake_only_if(move |now| {
        let members = [&now.membership_config, &now.committed_membership_config].map(|members| *members.log_id());
        let role = (now.vote, now.state, now.current_leader, members);
        last.replace(role) != Some(role)
    });
    while server.changed().await.is_ok() {
        notes.note(Change::Role);
    }
    notes.note(Change::Role);
}
