//! The receiving side of replication: one AppendEntries session from a leader.

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;
use futures::{StreamExt, stream};
use openraft::EntryPayload;
use parking_lot::Mutex;

use crate::{
    codec,
    environment::PAYLOAD_BYTES_MAX,
    network::IN_FLIGHT_REQUESTS_MAX,
    replica::RaftReplica,
    runtime::mpsc::{Sender, queue},
    types::Entry,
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
        let (replica, space, store) = (self.id(), self.space().clone(), self.store().clone());
        let claims = Arc::new(Mutex::new(VecDeque::new()));
        let unanswered = claims.clone();
        let requests = stream::unfold((receiver, unanswered, space, store), move |mut session| {
            async move {
                let (receiver, unanswered, space, store) = &mut session;
                let (request, claim) = receiver.next().await?;
                let request = match codec::decode_append(request, PAYLOAD_BYTES_MAX) {
                    Ok(request) => request,
                    Err(error) => {
                        tracing::warn!(
                            %replica,
                            %error,
                            "a peer sent a malformed AppendEntries request; closing its session"
                        );
                        return None;
                    }
                };
                let bytes = bytes_of_batches(&request.entries);
                // A new leader may send entries that this replica already has.
                let news = |entry: &Entry| has_records(entry) && !store.holds(entry.log_id);
                if bytes > 0 && space.is_exhausted() && request.entries.iter().any(news) {
                    tracing::debug!(%replica, "the disk is full: this replica is rejecting batches from the leader");
                    return None;
                }
                space.take(bytes);
                unanswered.lock().push_back(claim);
                Some((request, session))
            }
        });
        let raft = self.raft().clone();
        tokio::spawn(async move {
            let mut replies = std::pin::pin!(raft.stream_append(Box::pin(requests)));
            while let Some(Ok(reply)) = replies.next().await {
                drop(claims.lock().pop_front());
                if !answers.take(codec::encode_reply(&reply)).await {
                    return;
                }
            }
        });
        sender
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

fn has_records(entry: &Entry) -> bool {
    matches!(&entry.payload, EntryPayload::Normal(proposal) if proposal.kind.has_records())
}
