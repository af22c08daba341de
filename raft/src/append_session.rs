//! The receiving side of replication: one AppendEntries session from a leader.

use std::collections::VecDeque;

use bytes::Bytes;
use futures::future::{OptionFuture, maybe_done, poll_immediate};
use openraft::{EntryPayload, Raft, raft::AppendEntriesRequest};
use quorate_cluster_config::ReplicaId;

use crate::{
    codec,
    disk_space::DiskSpace,
    environment::PAYLOAD_BYTES_MAX,
    log_store::LogStore,
    network::IN_FLIGHT_REQUESTS_MAX,
    replica::RaftReplica,
    runtime::mpsc::{Receiver, Sender, queue},
    state_machine::StateMachine,
    types::{Entry, TypeConfig},
};

/// Maximum requests of one session that wait for Raft. Equal to the leader's limit of requests in flight.
const SESSION_REQUESTS_MAX: usize = IN_FLIGHT_REQUESTS_MAX;

/// Delivers the responses of a session to the leader. It is dropped when the session ends.
pub trait Answers: Send + 'static {
    /// Sends the next response. Returns false if the leader is no longer reachable.
    fn take(&self, answer: Bytes) -> impl Future<Output = bool> + Send;
}

impl RaftReplica {
    /// Serves a peer's AppendEntries session. Requests and responses keep their order. The session ends when the sender
    /// is dropped, when responses can no longer be delivered, when a request is malformed, or when a request contains
    /// batches while the disk is full.
    ///
    /// The `C` of each request, for example a claim on a memory budget, is dropped once the response is sent.
    #[must_use]
    pub fn append_session<C: Send + 'static>(&self, answers: impl Answers) -> Sender<(Bytes, C)> {
        let (sender, receiver) = queue::<(Bytes, C)>(SESSION_REQUESTS_MAX);
        let raft = self.raft().clone();
        let space = self.space().clone();
        let store = self.store().clone();
        tokio::spawn(Follower { replica: self.id(), raft, space, store }.serve(receiver, answers));
        sender
    }
}

/// The parts of a replica that a session uses.
struct Follower {
    replica: ReplicaId,
    raft: Raft<TypeConfig, StateMachine>,
    space: DiskSpace,
    store: LogStore,
}

impl Follower {
    /// Does the work of `Raft::stream_append` in one task instead of two, which saves a queue and a wake-up per
    /// request.
    async fn serve<C: Send>(self, mut requests: Receiver<(Bytes, C)>, answers: impl Answers) {
        let mut pending = VecDeque::new();
        let mut is_open = true;
        loop {
            let has_room = is_open && pending.len() < SESSION_REQUESTS_MAX;
            let oldest = OptionFuture::from(pending.front_mut().map(|(append, _)| append));
            tokio::select! {
                biased;
                Some(()) = oldest => {}
                request = requests.next(), if has_room => {
                    match request.and_then(|(request, claim)| Some((self.admit(request)?, claim))) {
                        Some((request, claim)) => {
                            let mut append = Box::pin(maybe_done(self.raft.append_entries(request)));
                            // The first poll queues the request for Raft, behind the earlier ones. If Raft's queue is
                            // full, it may overtake one: Raft then reports a conflict, and the leader resends.
                            _ = poll_immediate(append.as_mut()).await;
                            pending.push_back((append, claim));
                        }
                        None => is_open = false,
                    }
                    continue;
                }
                else => return,
            }
            let reply = pending.pop_front().and_then(|(mut append, _)| append.as_mut().take_output());
            let Some(Ok(reply)) = reply else { return };
            if !answers.take(codec::encode_reply(&reply)).await || reply.is_err() {
                return;
            }
        }
    }

    /// Decodes a request, and claims disk space for it. Returns `None` if it ends the session.
    fn admit(&self, request: Bytes) -> Option<AppendEntriesRequest<TypeConfig>> {
        let replica = self.replica;
        let request = match codec::decode_append(request, PAYLOAD_BYTES_MAX) {
            Ok(request) => request,
            Err(error) => {
                tracing::warn!(%replica, %error, "a peer sent a malformed AppendEntries request; closing its session");
                return None;
            }
        };
        let bytes = bytes_of_batches(&request.entries);
        // A new leader may send entries that this replica already has.
        let news = |entry: &Entry| has_records(entry) && !self.store.holds(entry.log_id);
        if bytes > 0 && self.space.is_exhausted() && request.entries.iter().any(news) {
            tracing::debug!(%replica, "the disk is full: this replica is rejecting batches from the leader");
            return None;
        }
        self.space.take(bytes);
        Some(request)
    }
}

/// The bytes of the batches among these entries.
fn bytes_of_batches(entries: &[Entry]) -> u64 {
    let bytes = |entry: &Entry| match &entry.payload {
        EntryPayload::Normal(proposal) if has_records(entry) => proposal.payload.len() as u64,
        _ => 0,
    };
    entries.iter().map(bytes).sum()
}

pub(crate) fn has_records(entry: &Entry) -> bool {
    matches!(&entry.payload, EntryPayload::Normal(proposal) if proposal.kind.has_records())
}
