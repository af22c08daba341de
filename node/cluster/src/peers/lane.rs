//! A lane to another node: an ordered stream that multiplexes the replication sessions of all replicas.

use std::{
    collections::HashMap,
    io,
    sync::{
        Arc,
        atomic::{
            AtomicBool, AtomicU64,
            Ordering::{AcqRel, Acquire, Relaxed},
        },
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_cluster_config::limits;
use quorate_raft::{BoxFuture, PeerUnreachable, Route, Sender, Session, SessionSender, queue};
use tokio::{io::ReadHalf, sync::Notify};

use super::{
    frame::{FrameReader, LaneFrameKind, SessionKey},
    link::PeerLink,
    outbox::Outbox,
};
use crate::net::Stream;

/// The limit on bytes queued on a lane but not yet written to its socket. Senders wait when it is reached.
const UNSENT_BYTES_MAX: usize = limits::PEER_FRAME_BYTES_MAX;
/// The capacity of a session's response queue, larger than the number of requests that a session has in flight.
const RESPONSES_MAX: usize = 512;
/// A lane is considered broken if requests are pending and nothing arrives for this long.
const SILENCE_MAX: Duration = limits::PEER_IDLE_MAX;

#[derive(Debug)]
struct OpenSession {
    responses: Sender<Bytes>,
    /// The number of requests that await a response.
    pending: usize,
}

/// A connected lane.
#[derive(Debug)]
pub(crate) struct Lane {
    requests: Outbox,
    sessions: Mutex<HashMap<u64, OpenSession>>,
    next_session: AtomicU64,
    broken: AtomicBool,
    /// True if the connection uses TLS.
    pub(super) is_secured: bool,
    replaced: Notify,
}

impl Lane {
    /// Starts a lane on a connection, after the handshake.
    pub(crate) fn start(link: PeerLink) -> Arc<Self> {
        let is_secured = link.secured.is_some();
        let (reader, writer) = tokio::io::split(link.stream);
        let lane = Arc::new(Self {
            requests: Outbox::new(UNSENT_BYTES_MAX),
            sessions: Mutex::default(),
            next_session: AtomicU64::new(1),
            broken: AtomicBool::new(false),
            is_secured,
            replaced: Notify::new(),
        });
        let writes = lane.clone();
        let reads = lane.clone();
        let writer = tokio::spawn(async move { writes.fail(&writes.requests.write(writer).await) });
        tokio::spawn(async move {
            let error = tokio::select! {
                error = reads.read(reader) => error,
                () = reads.replaced.notified() => io::Error::other("the lane was replaced"),
            };
            reads.fail(&error);
            writer.abort();
        });
        lane
    }

    /// Closes the connection. Sessions resume on the replacement lane, where replicas resend unacknowledged requests.
    pub(super) fn replace(&self) {
        self.replaced.notify_one();
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.broken.load(Acquire)
    }

    /// Opens a session. Its number has never been used on this lane.
    pub(crate) fn open_session(self: &Arc<Self>, route: Route) -> Result<Session, PeerUnreachable> {
        let number = self.next_session.fetch_add(1, Relaxed);
        let (sender, responses) = queue(RESPONSES_MAX);
        self.lock().insert(number, OpenSession { responses: sender, pending: 0 });
        if self.is_broken() {
            self.lock().remove(&number);
            return Err(broken());
        }
        let key = SessionKey { kind: route.kind, from: route.from, to: route.to, number };
        Ok(Session { requests: Box::new(LaneSession { lane: self.clone(), key }), answers: responses })
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, HashMap<u64, OpenSession>> {
        self.sessions.lock()
    }

    /// Dispatches responses to their sessions until the stream fails.
    async fn read(&self, reader: ReadHalf<Stream>) -> io::Error {
        let mut reader = FrameReader::new(reader);
        loop {
            let frame = match tokio::time::timeout(SILENCE_MAX, reader.next()).await {
                Ok(Ok(frame)) => frame,
                Ok(Err(error)) => return error,
                Err(_) if self.lock().values().any(|session| session.pending > 0) => {
                    return io::Error::new(io::ErrorKind::TimedOut, "the peer is not responding");
                }
                // Responses are small frames, so `next` is cancel-safe here.
                Err(_) => continue,
            };
            let number = frame.session.number;
            match frame.kind {
                LaneFrameKind::Response => {
                    let mut sessions = self.lock();
                    // A response for a closed session is dropped.
                    if let Some(session) = sessions.get_mut(&number) {
                        session.pending = session.pending.saturating_sub(1);
                        if session.responses.try_send(frame.body).is_err() {
                            sessions.remove(&number);
                        }
                    }
                }
                LaneFrameKind::End => drop(self.lock().remove(&number)),
                LaneFrameKind::Request => {
                    return io::Error::new(io::ErrorKind::InvalidData, "an unexpected request");
                }
            }
        }
    }

    /// Ends all sessions by closing their response queues.
    fn fail(&self, error: &io::Error) {
        if !self.broken.swap(true, AcqRel) {
            tracing::debug!(%error, "a lane to a peer broke");
        }
        self.lock().clear();
    }
}

fn broken() -> PeerUnreachable {
    PeerUnreachable("the stream to the peer is broken".to_owned())
}

struct LaneSession {
    lane: Arc<Lane>,
    key: SessionKey,
}

impl SessionSender for LaneSession {
    fn send(&self, parts: Vec<Bytes>) -> BoxFuture<'_, Result<(), PeerUnreachable>> {
        Box::pin(async move {
            let permit = self.lane.requests.reserve(&parts).await.map_err(|_| broken())?;
            match self.lane.lock().get_mut(&self.key.number) {
                Some(session) => session.pending += 1,
                None => return Err(PeerUnreachable("the peer ended the session".to_owned())),
            }
            self.lane.requests.put(LaneFrameKind::Request, self.key, &parts, Some(permit));
            Ok(())
        })
    }
}

impl Drop for LaneSession {
    fn drop(&mut self) {
        self.lane.lock().remove(&self.key.number);
        // A broken lane writes nothing, but in that case the peer has already ended the session.
        self.lane.requests.put(LaneFrameKind::End, self.key, &[], None);
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::{collections::HashSet, sync::atomic::Ordering::SeqCst};

    use quorate_cluster_config::{GroupKind, NodeId, ReplicaId};

    use super::*;
    use crate::peers::{counting_stream::counted, keyring::tests::keyring};

    const GROUPS: u64 = 100;

    /// Returns the total number of writes for small appends from many groups.
    async fn writes_of_small_appends(with_tls: bool) -> usize {
        let (near, far, writes) = counted();
        let (near, far): (Stream, Stream) = match with_tls {
            true => {
                let us = keyring(None, &[]);
                let them = keyring(None, &[]);
                let (near, far) = tokio::join!(us.tls().connect(near), them.tls().accept(far));
                (Box::new(near.unwrap().0), Box::new(far.unwrap().0))
            }
            false => (Box::new(near), Box::new(far)),
        };
        let of_handshake = writes.load(SeqCst);
        let lane = Lane::start(PeerLink { stream: near, secured: None });
        let appends: Vec<_> = (0..GROUPS)
            .map(|group| {
                let from = ReplicaId(group);
                let to = ReplicaId(GROUPS + group);
                let route = Route { kind: GroupKind::Partition, from, to, node: NodeId(2) };
                let session = lane.open_session(route).unwrap();
                tokio::spawn(async move {
                    session.requests.send(vec![Bytes::from(vec![7; 60]), Bytes::from(vec![8; 240])]).await.unwrap();
                    session
                })
            })
            .collect();
        let mut reader = FrameReader::new(far);
        let mut groups = HashSet::new();
        while groups.len() < GROUPS as usize {
            let frame = reader.next().await.unwrap();
            assert_eq!((frame.kind, frame.body.len()), (LaneFrameKind::Request, 300));
            assert!(groups.insert(frame.session.from));
        }
        drop(appends);
        writes.load(SeqCst) - of_handshake
    }

    // Everything runs on one worker, so every group is ready before the lane's first write.
    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn small_appends_of_many_groups_share_writes() {
        for with_tls in [false, true] {
            let writes = tokio::spawn(writes_of_small_appends(with_tls)).await.unwrap();
            println!("{GROUPS} requests took {writes} writes, with TLS: {with_tls}");
            assert!(writes <= 5, "{writes} writes, with TLS: {with_tls}");
        }
    }
}
