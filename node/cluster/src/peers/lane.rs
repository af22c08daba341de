//! One lane to another node: an ordered stream that the sessions of all replicas share.

use std::{
    collections::HashMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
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

/// Bytes handed to a lane and not yet written to its socket. Beyond it senders wait.
const UNSENT_BYTES_MAX: usize = limits::PEER_FRAME_BYTES_MAX;
/// Answers of one session that wait to be taken; more than any session has requests in flight.
const ANSWERS_MAX: usize = 512;
/// A lane counts as broken if requests wait for answers and nothing at all arrives for so long.
const SILENCE_MAX: Duration = limits::PEER_IDLE_MAX;

#[derive(Debug)]
struct OpenSession {
    answers: Sender<Bytes>,
    /// Requests without an answer.
    unanswered: usize,
}

/// A connected lane.
#[derive(Debug)]
pub(crate) struct Lane {
    requests: Outbox,
    sessions: Mutex<HashMap<u64, OpenSession>>,
    next_session: AtomicU64,
    broken: AtomicBool,
    /// Whether the connection has TLS.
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
        let (writes, reads) = (lane.clone(), lane.clone());
        let writer = tokio::spawn(async move { writes.fail(&writes.requests.write(writer).await) });
        tokio::spawn(async move {
            let error = tokio::select! {
                error = reads.read(reader) => error,
                () = reads.replaced.notified() => io::Error::other("another one has taken its place"),
            };
            reads.fail(&error);
            writer.abort();
        });
        lane
    }

    /// Closes the connection. The sessions go on at the lane that has taken its place: replicas send again what was not answered.
    pub(super) fn replace(&self) {
        self.replaced.notify_one();
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.broken.load(Relaxed)
    }

    /// Opens a session. Its number has never been used on this lane.
    pub(crate) fn open_session(self: &Arc<Self>, route: Route) -> Result<Session, PeerUnreachable> {
        let number = self.next_session.fetch_add(1, Relaxed);
        let (sender, answers) = queue(ANSWERS_MAX);
        self.lock().insert(number, OpenSession { answers: sender, unanswered: 0 });
        if self.is_broken() {
            self.lock().remove(&number);
            return Err(broken());
        }
        let key = SessionKey { kind: route.kind, from: route.from, to: route.to, number };
        Ok(Session { requests: Box::new(LaneSession { lane: self.clone(), key }), answers })
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, HashMap<u64, OpenSession>> {
        self.sessions.lock()
    }

    /// Hands answers to their sessions until the stream breaks.
    async fn read(&self, reader: ReadHalf<Stream>) -> io::Error {
        let mut reader = FrameReader::new(reader);
        loop {
            let frame = match tokio::time::timeout(SILENCE_MAX, reader.next()).await {
                Ok(Ok(frame)) => frame,
                Ok(Err(error)) => return error,
                Err(_) if self.lock().values().any(|session| session.unanswered > 0) => {
                    return io::Error::new(io::ErrorKind::TimedOut, "the peer is silent");
                }
                // Answers are small frames: `next` loses nothing when it is dropped.
                Err(_) => continue,
            };
            let number = frame.session.number;
            match frame.kind {
                LaneFrameKind::Answer => {
                    let mut sessions = self.lock();
                    // An answer to a session that has ended is dropped.
                    if let Some(session) = sessions.get_mut(&number) {
                        session.unanswered = session.unanswered.saturating_sub(1);
                        if session.answers.try_send(frame.body).is_err() {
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

    /// Ends all sessions: their answers close.
    fn fail(&self, error: &io::Error) {
        if !self.broken.swap(true, Relaxed) {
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
            let room = self.lane.requests.room(&parts).await.map_err(|_| broken())?;
            match self.lane.lock().get_mut(&self.key.number) {
                Some(session) => session.unanswered += 1,
                None => return Err(PeerUnreachable("the peer ended the session".to_owned())),
            }
            self.lane.requests.put(LaneFrameKind::Request, self.key, &parts, Some(room));
            Ok(())
        })
    }
}

impl Drop for LaneSession {
    fn drop(&mut self) {
        self.lane.lock().remove(&self.key.number);
        // A broken lane writes nothing, but then the other side has ended the session already.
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

    /// How many writes the small appends of many groups take together.
    async fn writes_of_small_appends(with_tls: bool) -> usize {
        let (near, far, writes) = counted();
        let (near, far): (Stream, Stream) = match with_tls {
            true => {
                let (us, them) = (keyring(None, &[]), keyring(None, &[]));
                let (near, far) = tokio::join!(us.tls().connect(near), them.tls().accept(far));
                (Box::new(near.unwrap().0), Box::new(far.unwrap().0))
            }
            false => (Box::new(near), Box::new(far)),
        };
        let of_handshake = writes.load(SeqCst);
        let lane = Lane::start(PeerLink { stream: near, secured: None });
        let appends: Vec<_> = (0..GROUPS)
            .map(|group| {
                let (from, to) = (ReplicaId(group), ReplicaId(GROUPS + group));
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

    // One worker, and all within it: every group is ready before the lane first writes.
    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn small_appends_of_many_groups_share_writes() {
        for with_tls in [false, true] {
            let writes = tokio::spawn(writes_of_small_appends(with_tls)).await.unwrap();
            println!("{GROUPS} requests took {writes} writes, with TLS: {with_tls}");
            assert!(writes <= 5, "{writes} writes, with TLS: {with_tls}");
        }
    }
}
