//! The receiving end of a lane: the AppendEntries sessions that one peer has with this node's replicas.

use std::{
    collections::{HashMap, hash_map::Entry},
    io,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use quorate_cluster_config::{NodeId, limits};
use quorate_raft::{Answers, NotSent, Sender};
use tokio::{sync::OwnedSemaphorePermit, task::JoinSet};

use super::PeerServer;
use crate::{
    log_limit,
    net::Stream,
    peers::{
        Purpose,
        frame::{FrameReader, LaneFrameKind, SessionKey},
        outbox::Outbox,
    },
};

/// The limit on a lane's queued response bytes, enough for a few thousand responses. Sessions wait when it is reached.
const UNSENT_RESPONSE_BYTES_MAX: usize = 512 << 10;
/// A lane without an open session is closed after this long without a frame.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// An upper bound on the size of a heartbeat.
const HEARTBEAT_BYTES_MAX: usize = 4 << 10;
/// The maximum number of bytes that one request claims from the node's budget.
const REPLICATION_CLAIM_MAX: u32 = limits::BATCH_BYTES_MAX as u32;

/// The request queue of a session. Each request holds its claim on the node's byte budget.
type Requests = Sender<(Bytes, Option<OwnedSemaphorePermit>)>;

impl PeerServer {
    /// Dispatches requests to their sessions in arrival order. A slow replica does not block the others, because its
    /// session can queue all the requests that its leader may have in flight. The lane pauses only when all sessions
    /// together have exhausted the node's byte budget.
    pub(super) async fn lane(self, stream: Stream, from: Option<NodeId>, lane: Purpose) {
        let (reader, writer) = tokio::io::split(stream);
        let responses = Arc::new(Outbox::new(UNSENT_RESPONSE_BYTES_MAX));
        // Dropping the set aborts the writer, however this lane ends.
        let mut writers = JoinSet::new();
        let unsent = responses.clone();
        writers.spawn(async move { unsent.write(writer).await });
        let mut reader = FrameReader::new(reader);
        // A closed session stays in the map until the peer also ends it, so that in-flight requests do not reopen it.
        let mut sessions: HashMap<SessionKey, Option<Requests>> = HashMap::new();
        let error = loop {
            let frame = {
                let mut next = std::pin::pin!(reader.next());
                loop {
                    match tokio::time::timeout(IDLE_MAX, &mut next).await {
                        Ok(frame) => break frame,
                        // An idle leader keeps its session open for the next append.
                        Err(_) if sessions.values().flatten().any(|session| !session.is_closed()) => {}
                        Err(_) => break Err(io::Error::new(io::ErrorKind::TimedOut, "it was idle")),
                    }
                }
            };
            let frame = match frame {
                Ok(frame) => frame,
                Err(error) => break error,
            };
            match frame.kind {
                LaneFrameKind::Request => {
                    if let Entry::Vacant(new) = sessions.entry(frame.session)
                        && new.insert(self.open_session(frame.session, &responses)).is_none()
                    {
                        drop(responses.send(LaneFrameKind::End, frame.session, &[]).await);
                    }
                    let Some(Some(session)) = sessions.get(&frame.session) else { continue };
                    // One request of the maximum size must fit, however small the budget is.
                    let size = u32::try_from(frame.body.len()).unwrap_or(u32::MAX).min(REPLICATION_CLAIM_MAX);
                    let claim = match self.cluster.replication_bytes(lane, frame.session.kind) {
                        Some(budget) => match budget.acquire_many_owned(size).await {
                            Ok(claim) => Some(claim),
                            Err(_) => return,
                        },
                        // Heartbeats are small, and need no budget.
                        None if frame.body.len() <= HEARTBEAT_BYTES_MAX => None,
                        None => break io::Error::new(io::ErrorKind::InvalidData, "entries on the heartbeat lane"),
                    };
                    match session.try_send((frame.body, claim)) {
                        Ok(()) => {}
                        Err(error) => {
                            if error == NotSent::Full {
                                log_limit::PEER_OVER_LIMIT.count(format_args!("{:?} from {from:?}", frame.session));
                            }
                            sessions.insert(frame.session, None);
                        }
                    }
                }
                LaneFrameKind::End => drop(sessions.remove(&frame.session)),
                LaneFrameKind::Response => break io::Error::new(io::ErrorKind::InvalidData, "an unexpected response"),
            }
        };
        tracing::debug!(?from, %error, "a peer's lane ended");
    }

    fn open_session(&self, key: SessionKey, responses: &Arc<Outbox>) -> Option<Requests> {
        self.cluster.with_replica(key.to, |replica| {
            let serves = replica.group_id().kind() == key.kind && replica.status().failure.is_none();
            serves.then(|| replica.append_session(SessionResponses { key, lane: responses.clone() }))
        })?
    }
}

/// Forwards the responses of a session to its lane, and sends an `End` frame on drop.
struct SessionResponses {
    key: SessionKey,
    lane: Arc<Outbox>,
}

impl Answers for SessionResponses {
    async fn take(&self, response: Bytes) -> bool {
        self.lane.send(LaneFrameKind::Response, self.key, &[response]).await.is_ok()
    }
}

impl Drop for SessionResponses {
    fn drop(&mut self) {
        self.lane.put(LaneFrameKind::End, self.key, &[], None);
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::atomic::Ordering::SeqCst;

    use quorate_cluster_config::{GroupKind, ReplicaId};

    use super::*;
    use crate::peers::counting_stream::counted;

    const GROUPS: u64 = 100;

    // Everything runs on one worker, so the set of ready tasks does not depend on other threads.
    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn small_answers_of_many_groups_share_writes() {
        let test = async {
            let (near, far, writes) = counted();
            let responses = Arc::new(Outbox::new(UNSENT_RESPONSE_BYTES_MAX));
            let unsent = responses.clone();
            tokio::spawn(async move { unsent.write(near).await });
            for group in 0..GROUPS {
                let from = ReplicaId(group);
                let to = ReplicaId(GROUPS + group);
                let key = SessionKey { kind: GroupKind::Partition, from, to, number: group };
                let session = SessionResponses { key, lane: responses.clone() };
                tokio::spawn(async move { session.take(Bytes::from(vec![7; 30])).await });
            }
            let mut reader = FrameReader::new(far);
            let mut answered = 0;
            let mut ended = 0;
            while ended < GROUPS {
                match reader.next().await.unwrap().kind {
                    LaneFrameKind::Response => answered += 1,
                    _ => ended += 1,
                }
            }
            let writes = writes.load(SeqCst);
            println!("{answered} responses and the ends of their sessions took {writes} writes");
            assert!(answered == GROUPS && writes <= 10, "{answered} responses, {writes} writes");
        };
        tokio::spawn(test).await.unwrap();
    }
}
