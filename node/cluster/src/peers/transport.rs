//! Raft's transport over lanes and tarpc.

use std::{collections::HashMap, sync::Arc, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::{Address, GroupKind, NodeId};
use quorate_raft::{BoxFuture, Lane as LaneKind, PeerTransport, PeerUnreachable, Route, Session};
use tokio::{runtime::Handle, sync::Mutex, time::Instant};

use super::{
    backoff::Backoff,
    delays::Delays,
    directory::Directory,
    follower_reads::FollowerReads,
    handshake::{ConnectError, Greeting, Purpose},
    lane::Lane,
    link::{Dialer, connect, connect_by_key},
    rpc::{RpcPool, within},
};

/// A node has one append lane to each peer for each this many worker threads, up to the maximum. One task receives,
/// decrypts and verifies all bytes of a lane.
const WORKERS_PER_APPEND_LANE: usize = 4;
const APPEND_LANES_MAX: usize = 4;

/// One of the lanes to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum LaneId {
    Heartbeat,
    /// With its number. A replica always uses the same one.
    Append(usize),
    Bulk,
    /// The entries of the metadata group, which must not wait behind records.
    Metadata,
}

impl LaneId {
    fn of(route: Route, kind: LaneKind, append_lanes: usize) -> Self {
        match kind {
            LaneKind::Heartbeat => Self::Heartbeat,
            _ if route.kind == GroupKind::Metadata => Self::Metadata,
            LaneKind::Bulk => Self::Bulk,
            // The IDs of a node's leaders are often evenly spaced, so they are hashed.
            LaneKind::Append => {
                Self::Append((route.from.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as usize % append_lanes)
            }
        }
    }

    fn all() -> impl Iterator<Item = Self> {
        [Self::Heartbeat, Self::Bulk, Self::Metadata].into_iter().chain((0..APPEND_LANES_MAX).map(Self::Append))
    }

    fn purpose(self) -> Purpose {
        match self {
            Self::Append(_) | Self::Metadata => Purpose::Append,
            Self::Heartbeat => Purpose::Heartbeat,
            Self::Bulk => Purpose::Bulk,
        }
    }
}

#[derive(Debug, Default)]
struct Slot {
    lane: Option<Arc<Lane>>,
    /// The address of the last connection attempt.
    address: Option<Address>,
    backoff: Backoff,
}

type Slots = HashMap<(NodeId, LaneId), Arc<Mutex<Slot>>>;

/// The lanes and RPC connections from this node to its peers.
#[derive(Debug)]
pub struct NodeTransport {
    dialer: Dialer,
    us: Greeting,
    pub(crate) directory: Arc<Directory>,
    pub(crate) rpc: Arc<RpcPool>,
    /// The connections for pings, which must not wait behind votes, statuses and snapshots.
    pub(crate) pings: RpcPool,
    pub(crate) delays: Arc<Delays>,
    pub(crate) follower_reads: FollowerReads,
    lanes: parking_lot::Mutex<Slots>,
    append_lanes: usize,
}

impl NodeTransport {
    /// Creates a transport that connects to the nodes in `directory` on demand.
    pub fn new(dialer: Dialer, us: Greeting, directory: Arc<Directory>) -> Self {
        let rpc = Arc::new(RpcPool::new(dialer.clone(), us, directory.clone()));
        let pings = RpcPool::new(dialer.clone(), us, directory.clone());
        let workers = Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers());
        let append_lanes = (workers / WORKERS_PER_APPEND_LANE).clamp(1, APPEND_LANES_MAX);
        Self {
            dialer,
            us,
            directory,
            rpc,
            pings,
            delays: Arc::default(),
            follower_reads: FollowerReads::default(),
            lanes: parking_lot::Mutex::default(),
            append_lanes,
        }
    }

    async fn lane(&self, node: NodeId, kind: LaneId) -> Result<Arc<Lane>, PeerUnreachable> {
        let slot = {
            let mut lanes = self.lanes.lock();
            lanes.entry((node, kind)).or_default().clone()
        };
        let mut slot = slot.lock_owned().await;
        let Some(address) = self.directory.get(node) else {
            // The node is no longer in the cluster.
            slot.lane = None;
            return Err(PeerUnreachable(format!("the address of node {node} is not known")));
        };
        if slot.address.as_ref() != Some(&address) {
            // The node has moved. A process that is still connected at the old address no longer acts as the node.
            let before = std::mem::replace(&mut *slot, Slot { address: Some(address.clone()), ..Slot::default() });
            before.lane.inspect(|lane| lane.replace());
        }
        if let Some(lane) = slot.lane.as_ref().filter(|lane| !lane.is_broken()) {
            return Ok(lane.clone());
        }
        slot.lane = None;
        if slot.backoff.waits(Instant::now()) {
            return Err(PeerUnreachable(format!("node {node} was unreachable on the last attempt")));
        }
        let dialer = self.dialer.clone();
        let us = self.us;
        let directory = self.directory.clone();
        // In its own task: connecting takes several round trips, and a heartbeat may time out before they complete.
        let connecting = tokio::spawn(async move {
            match connect(&dialer, &address, us, Some(node), kind.purpose()).await {
                Ok((link, _)) => {
                    let lane = Lane::start(link);
                    slot.backoff.succeeded();
                    slot.lane = Some(lane.clone());
                    Ok(lane)
                }
                Err(error) => {
                    directory.record_error(node, &error);
                    slot.backoff.failed(Instant::now());
                    Err(PeerUnreachable(error.to_string()))
                }
            }
        });
        connecting.await.unwrap_or_else(|error| Err(PeerUnreachable(error.to_string())))
    }

    /// Switches all connections to a node to TLS. Each is replaced only after the new connection is established.
    /// The one for pings is served by the runtime `liveness`.
    pub(crate) async fn secure(&self, node: NodeId, liveness: &Handle) -> Result<(), ConnectError> {
        let Some(address) = self.directory.get(node) else { return Ok(()) };
        self.rpc.secure(node, &address, &Handle::current()).await?;
        self.pings.secure(node, &address, liveness).await?;
        for kind in LaneId::all() {
            if self.plain_lane(node, kind).await.is_none() {
                continue;
            }
            let (link, _) = connect_by_key(&self.dialer, &address, self.us, node, kind.purpose()).await?;
            let slot = self.lanes.lock().entry((node, kind)).or_default().clone();
            if let Some(before) = slot.lock().await.lane.replace(Lane::start(link)) {
                before.replace();
            }
        }
        Ok(())
    }

    /// Returns true if this node is connected to the given node, and only over TLS.
    pub(crate) async fn is_secured(&self, node: NodeId) -> bool {
        for kind in LaneId::all() {
            if self.plain_lane(node, kind).await.is_some() {
                return false;
            }
        }
        self.rpc.is_secured(node).await && self.pings.is_secured(node).await
    }

    /// Returns the lane of this kind if it is in use and does not use TLS.
    async fn plain_lane(&self, node: NodeId, kind: LaneId) -> Option<Arc<Lane>> {
        let slot = self.lanes.lock().get(&(node, kind)).cloned()?;
        let slot = slot.lock().await;
        slot.lane.as_ref().filter(|lane| !lane.is_secured && !lane.is_broken()).cloned()
    }
}

impl PeerTransport for NodeTransport {
    fn open_session(&self, route: Route, lane: LaneKind) -> BoxFuture<'_, Result<Session, PeerUnreachable>> {
        Box::pin(
            async move { self.lane(route.node, LaneId::of(route, lane, self.append_lanes)).await?.open_session(route) },
        )
    }

    fn call(&self, route: Route, request: Bytes, deadline: Duration) -> BoxFuture<'_, Result<Bytes, PeerUnreachable>> {
        Box::pin(async move {
            let client = self.rpc.get(route.node).await.map_err(PeerUnreachable)?;
            match client.raft_call(within(deadline), route.to, request).await {
                Ok(response) => response.map_err(|failure| PeerUnreachable(failure.to_string())),
                Err(error) => {
                    client.discard_after(&error);
                    Err(PeerUnreachable(error.to_string()))
                }
            }
        })
    }

    fn extended(&self, timeout: Duration) -> Duration {
        self.delays.extended(timeout)
    }

    fn has_follower_reads(&self, node: NodeId) -> bool {
        self.follower_reads.are_likely_on(node)
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::ReplicaId;

    use super::*;

    #[test]
    fn evenly_spaced_leaders_use_all_append_lanes() {
        for spacing in [1, 3, 4, 9, 12, 192] {
            let mut counts = HashMap::<LaneId, u32>::new();
            for from in (0..100).map(|leader| ReplicaId(leader * spacing)) {
                let route = Route { kind: GroupKind::Partition, from, to: ReplicaId(1), node: NodeId(2) };
                *counts.entry(LaneId::of(route, LaneKind::Append, APPEND_LANES_MAX)).or_default() += 1;
            }
            assert!(
                counts.len() == APPEND_LANES_MAX && counts.values().all(|count| *count >= 15),
                "{spacing}: {counts:?}"
            );
        }
    }
}
