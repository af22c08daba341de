//! A pool of tarpc connections to other nodes: one per node, opened on demand.

use std::{
    collections::HashMap,
    error::Error,
    ops::Deref,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate_cluster_config::{Address, NodeId, limits};
use quorate_protocol::MessageTransport;
use tarpc::{
    client::{self, NewClient, RpcError},
    context,
};
use tokio::{runtime::Handle, sync::Mutex, time::Instant};

use super::{
    api::PeerApiClient,
    backoff::Backoff,
    directory::Directory,
    handshake::{ConnectError, Greeting, Purpose},
    link::{Dialer, PeerLink, connect, connect_by_key},
};

/// The maximum number of in-flight requests to one node.
const CALLS_MAX: usize = 1024;

/// The RPC client for one peer.
#[derive(Clone, Debug)]
pub(crate) struct PeerCalls {
    calls: PeerApiClient,
    /// The negotiated protocol version. A request from a later version would close the connection.
    pub(crate) version: u16,
    /// True if the connection uses TLS.
    pub(crate) is_secured: bool,
    /// Shared by all clones of this client.
    is_discarded: Arc<AtomicBool>,
}

impl PeerCalls {
    fn new(link: PeerLink, them: Greeting) -> Self {
        let is_secured = link.secured.is_some();
        let NewClient { client: calls, dispatch } = new_client(link);
        let is_discarded = Arc::<AtomicBool>::default();
        let closed = Arc::downgrade(&is_discarded);
        tokio::spawn(async move {
            drop(dispatch.await);
            // A further request would have an unknown outcome, although it was never sent.
            closed.upgrade().inspect(|closed| closed.store(true, Relaxed));
        });
        Self { calls, version: them.versions.max, is_secured, is_discarded }
    }

    /// Makes the pool replace this connection. A newer connection to the same node is not affected.
    pub(crate) fn discard(&self) {
        self.is_discarded.store(true, Relaxed);
    }

    /// Discards the connection after a failed request, unless it is still usable.
    pub(crate) fn discard_after(&self, error: &RpcError) {
        if !fails_alone(error) {
            self.discard();
        }
    }
}

impl Deref for PeerCalls {
    type Target = PeerApiClient;

    fn deref(&self) -> &PeerApiClient {
        &self.calls
    }
}

/// Creates a tarpc client on a connection that has completed the handshake.
pub(crate) fn client(link: PeerLink) -> PeerApiClient {
    new_client(link).spawn()
}

fn new_client(
    link: PeerLink,
) -> NewClient<PeerApiClient, impl Future<Output = Result<(), impl Error + Send + Sync>> + Send> {
    let mut config = client::Config::default();
    config.max_in_flight_requests = CALLS_MAX;
    PeerApiClient::new(config, MessageTransport::new(link.stream, limits::PEER_FRAME_BYTES_MAX))
}

/// Creates a tarpc context that expires after `deadline`.
pub(crate) fn within(deadline: Duration) -> context::Context {
    let mut context = context::current();
    context.deadline = std::time::Instant::now() + deadline;
    context
}

#[derive(Debug, Default)]
struct Slot {
    client: Option<PeerCalls>,
    /// The address of the last connection attempt.
    address: Option<Address>,
    /// The plaintext connection that the current one replaced. It may still have requests in flight.
    replaced: Weak<AtomicBool>,
    backoff: Backoff,
    /// The time at which the last connection attempt failed.
    failed: Option<Instant>,
}

impl Slot {
    /// Drops the connection if it was discarded, and returns it otherwise.
    fn usable(&mut self) -> Option<&PeerCalls> {
        self.client.take_if(|client| client.is_discarded.load(Relaxed));
        self.client.as_ref()
    }
}

/// The connections from this node to the others.
#[derive(Debug)]
pub struct RpcPool {
    dialer: Dialer,
    us: Greeting,
    directory: Arc<Directory>,
    slots: parking_lot::Mutex<HashMap<NodeId, Arc<Mutex<Slot>>>>,
}

impl RpcPool {
    pub(crate) fn new(dialer: Dialer, us: Greeting, directory: Arc<Directory>) -> Self {
        Self { dialer, us, directory, slots: parking_lot::Mutex::default() }
    }

    /// Returns the greeting that this node sends in handshakes.
    pub fn us(&self) -> Greeting {
        self.us
    }

    /// Returns a client for a node, connecting first if necessary.
    pub(crate) async fn get(&self, node: NodeId) -> Result<PeerCalls, String> {
        let slot = self.slots.lock().entry(node).or_default().clone();
        let asked = Instant::now();
        let mut slot = slot.lock_owned().await;
        let Some(address) = self.directory.get(node) else {
            // The node is no longer in the cluster.
            slot.client = None;
            return Err(format!("the address of node {node} is not known"));
        };
        if slot.address.as_ref() != Some(&address) {
            // The node has moved. A process that is still connected at the old address no longer acts as the node.
            *slot = Slot { address: Some(address.clone()), ..Slot::default() };
        }
        if let Some(client) = slot.usable() {
            return Ok(client.clone());
        }
        // All callers that have waited for an attempt share its failure. Otherwise each would wait for its own timeout
        // in turn.
        if slot.failed.is_some_and(|failed| failed > asked) || slot.backoff.waits(Instant::now()) {
            return Err(format!("node {node} was unreachable on the last attempt"));
        }
        let dialer = self.dialer.clone();
        let directory = self.directory.clone();
        let us = self.us;
        // In its own task: connecting takes several round trips, and the caller may time out before they complete.
        let connecting = tokio::spawn(async move {
            let began = Instant::now();
            match connect(&dialer, &address, us, Some(node), Purpose::Rpc).await {
                Ok((link, them)) => {
                    let client = PeerCalls::new(link, them);
                    slot.backoff.succeeded();
                    slot.client = Some(client.clone());
                    Ok(client)
                }
                Err(error) => {
                    directory.record_error(node, &error);
                    // An attempt that has timed out has waited long enough.
                    slot.backoff.failed(began);
                    slot.failed = Some(Instant::now());
                    Err(error.to_string())
                }
            }
        });
        connecting.await.unwrap_or_else(|error| Err(error.to_string()))
    }

    /// Makes the pool replace its connection to a node, because another connection to it has failed.
    pub(crate) fn discard(&self, node: NodeId) {
        let slot = self.slots.lock().get(&node).cloned();
        if let Some(mut slot) = slot.as_ref().and_then(|slot| slot.try_lock().ok()) {
            slot.client = None;
        }
    }

    /// Ends the backoff for a node that is known to be running.
    pub(crate) fn end_backoff(&self, node: NodeId) {
        let slot = self.slots.lock().get(&node).cloned();
        // A locked slot is being connected already.
        if let Some(mut slot) = slot.as_ref().and_then(|slot| slot.try_lock().ok()) {
            slot.backoff.succeeded();
        }
    }

    /// Replaces a plaintext connection with TLS. In-flight requests complete on the old connection. New requests are
    /// not blocked during the attempt, because TLS may not get through. `runtime` serves the new connection.
    pub(super) async fn secure(&self, node: NodeId, address: &Address, runtime: &Handle) -> Result<(), ConnectError> {
        let slot = self.slots.lock().entry(node).or_default().clone();
        if slot.lock().await.usable().is_some_and(|client| client.is_secured) {
            return Ok(());
        }
        let (link, them) = connect_by_key(&self.dialer, address, self.us, node, Purpose::Rpc).await?;
        let mut slot = slot.lock().await;
        slot.address = Some(address.clone());
        let _entered = runtime.enter();
        if let Some(before) = slot.client.replace(PeerCalls::new(link, them)) {
            slot.replaced = Arc::downgrade(&before.is_discarded);
        }
        Ok(())
    }

    /// Returns true if all requests to a node now use TLS.
    pub(super) async fn is_secured(&self, node: NodeId) -> bool {
        let slot = self.slots.lock().get(&node).cloned();
        let Some(slot) = slot else { return false };
        let mut slot = slot.lock().await;
        slot.usable().is_some_and(|client| client.is_secured) && slot.replaced.strong_count() == 0
    }
}

/// Returns true if a request failed only because it or its response was too large. The connection is still usable.
fn fails_alone(error: &RpcError) -> bool {
    matches!(error, RpcError::Send(_) | RpcError::Server(_))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::io;

    use futures::{FutureExt, StreamExt};
    use quorate_cluster_config::{ClusterId, NodeKey, PartitionId, TopicId};
    use quorate_metadata::PeerSecurity;
    use quorate_raft::BoxFuture;
    use tarpc::server::{BaseChannel, Channel, serve};

    use super::*;
    use crate::{
        net::{Listener, Net, Stream},
        peers::{
            Announcement,
            api::{PeerApiRequest, PeerApiResponse},
            directory::Expulsion,
            handshake,
            keyring::{Keyring, tests::keyring},
            trust::PeerAccess,
        },
    };

    const MESSAGE_BYTES_MAX: usize = 1 << 10;
    const TIMEOUT: Duration = Duration::from_secs(10);

    #[tokio::test]
    async fn what_fits_into_no_message_fails_alone_on_either_side() {
        let (near, far) = tokio::io::duplex(1 << 16);
        let requests = BaseChannel::with_defaults(MessageTransport::new(far, MESSAGE_BYTES_MAX)).requests();
        let response = |_, request| async move {
            Ok(match request {
                PeerApiRequest::Ping { .. } => PeerApiResponse::Ping(vec![NodeId(7)]),
                _ => PeerApiResponse::LogTails(vec![None; 2 * MESSAGE_BYTES_MAX]),
            })
        };
        tokio::spawn(requests.for_each(move |request| request.unwrap().execute(serve(response))));
        let transport = MessageTransport::new(near, MESSAGE_BYTES_MAX);
        let client = PeerApiClient::new(client::Config::default(), transport).spawn();

        let long_response = client.log_tails(within(TIMEOUT), Vec::new()).await.unwrap_err();
        let partitions = vec![PartitionId { topic: TopicId(1), index: 0 }; MESSAGE_BYTES_MAX];
        let long_request = client.log_tails(within(TIMEOUT), partitions).await.unwrap_err();
        assert!(fails_alone(&long_response) && fails_alone(&long_request), "{long_response:?} {long_request:?}");
        assert_eq!(client.ping(within(TIMEOUT), NodeId(1), Vec::new(), true).await.unwrap(), [NodeId(7)]);
    }

    /// A network in which every peer reports that the caller was removed. With TLS, the peers use this key.
    #[derive(Debug)]
    struct Liars(Arc<Keyring>);

    impl Net for Liars {
        fn listen<'a>(&'a self, _: &'a Address) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
            Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
        }

        fn connect<'a>(&'a self, _: &'a Address) -> BoxFuture<'a, io::Result<Stream>> {
            Box::pin(async {
                let (near, far) = tokio::io::duplex(4 << 10);
                let liar = self.0.clone();
                tokio::spawn(async move {
                    let mut far: Stream = match liar.trusted().is_sealed() {
                        true => Box::new(liar.tls().accept(far).await.unwrap().0),
                        false => Box::new(far),
                    };
                    drop(handshake::respond(&mut far, &[], greeting(2), |_| PeerAccess::Removed).await);
                });
                Ok(Box::new(near) as Stream)
            })
        }
    }

    fn greeting(node: u64) -> Greeting {
        Greeting { cluster: Some(ClusterId(7)), node: Some(NodeId(node)), ..Greeting::default() }
    }

    /// Sets up node 1 with two peers that report that it was removed.
    fn among_liars(us: Arc<Keyring>, liar: Arc<Keyring>) -> (RpcPool, Arc<Directory>) {
        let directory = Arc::new(Directory::default());
        let address = |node: u64| Address::parse(&format!("10.0.0.{node}:7201")).unwrap();
        directory.update((1..=3).map(|node| (NodeId(node), address(node))));
        let dialer = Dialer { net: Arc::new(Liars(liar)), keyring: us, announcement: Announcement::new(address(1)) };
        (RpcPool::new(dialer, greeting(1), directory.clone()), directory)
    }

    /// A network that never completes a connection, and counts the attempts.
    #[derive(Debug, Default)]
    struct BlackHole(std::sync::atomic::AtomicU32);

    impl Net for BlackHole {
        fn listen<'a>(&'a self, _: &'a Address) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
            Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
        }

        fn connect<'a>(&'a self, _: &'a Address) -> BoxFuture<'a, io::Result<Stream>> {
            self.0.fetch_add(1, Relaxed);
            Box::pin(std::future::pending())
        }
    }

    #[tokio::test]
    async fn callers_share_one_attempt_to_connect_even_if_the_first_gives_up() {
        let net = Arc::new(BlackHole::default());
        let (mut pool, _) = among_liars(keyring(None, &[]), keyring(None, &[]));
        pool.dialer.net = net.clone();
        assert!(pool.get(NodeId(2)).now_or_never().is_none());
        let results = futures::future::join_all((0..5).map(|_| pool.get(NodeId(2)))).await;
        assert!(results.iter().all(Result::is_err));
        assert_eq!(net.0.load(Relaxed), 1);
    }

    fn expulsion(directory: &Directory) -> Option<Expulsion> {
        directory.stop_if_removed(NodeId(1), |_| None, false);
        directory.expelled().now_or_never()
    }

    #[tokio::test]
    async fn a_single_false_removal_report_does_not_stop_the_node() {
        let (pool, directory) = among_liars(keyring(None, &[]), keyring(None, &[]));
        assert!(pool.get(NodeId(2)).await.unwrap_err().contains("removed"));
        assert_eq!(expulsion(&directory), None);
        assert!(pool.get(NodeId(3)).await.is_err());
        assert_eq!(expulsion(&directory), Some(Expulsion::Disowned), "two nodes report it");
    }

    #[tokio::test]
    async fn in_a_sealed_cluster_only_who_has_the_key_of_a_node_can_say_that_this_one_was_removed() {
        let sealed = Some(PeerSecurity::Sealed);
        let liar = keyring(sealed, &[]);
        let others = |key: NodeKey| keyring(sealed, &[(NodeId(2), key), (NodeId(3), NodeKey([3; 32]))]);
        let (pool, directory) = among_liars(others(NodeKey([2; 32])), liar.clone());
        for node in [2, 3] {
            let error = pool.get(NodeId(node)).await.unwrap_err();
            assert!(error.contains("presented the unexpected key"), "{error}");
        }
        assert_eq!(expulsion(&directory), None);
        let (pool, _) = among_liars(others(liar.own()), liar);
        assert!(pool.get(NodeId(2)).await.unwrap_err().contains("removed"));
    }
}
