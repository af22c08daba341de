//! The failure detector. It uses one ping per pair of nodes, regardless of the number of partitions.
//!
//! In each pair, the node with the lower id sends the pings, and includes whether it receives the responses. Both nodes
//! therefore notice a broken link, even if only one direction is affected. If the pings stop arriving, the other node
//! starts pinging too.
//!
//! A node is *suspected* if this node has not heard from it, or it has not heard from this node, for [`SUSPECT_AFTER`].
//! A node that refuses connections is suspected sooner: when one of its connections breaks, it is pinged immediately.
//! Each ping lists the nodes that its sender suspects. If a majority of a partition's voters suspects the leader's
//! node, they elect a new leader: see `leadership/elections.rs`.
//!
//! Only *watched* nodes are pinged: the [partners](super::partners), and any node that is in doubt, or that this node
//! or a watched one suspects. While the watched nodes do not confirm a suspicion, all are watched, to find whose links
//! are broken.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard, RwLock};
use quorate_cluster_config::NodeId;
use quorate_raft::Members;
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

use crate::peers::Delays;

/// The time without a ping response after which a node is suspected.
const SUSPECT_AFTER: Duration = Duration::from_millis(500);
/// The round trips that are added to it. If a packet is lost, TCP delays all later ones for about that long.
const SUSPECT_ROUND_TRIPS: u32 = 2;
/// The number of consecutive refused pings after which a node is suspected sooner, because its process has exited.
const REFUSED_PINGS_MIN: u32 = 2;
const SUSPECT_REFUSING_AFTER: Duration = Duration::from_millis(170);
/// The time without an expected ping from a node after which this node pings it instead.
const PING_OVERDUE: Duration = Duration::from_millis(220);
/// The maximum number of in-flight pings to a node. No further ping is sent until one of them has failed.
const PINGS_MAX: u32 = 5;
/// The time for which another node's list of suspects remains valid.
const REPORT_AGE_MAX: Duration = Duration::from_millis(400);
/// The time for which a node that has opened a connection is expected to respond to pings.
const EXPECTED_FOR: Duration = Duration::from_secs(2);
/// The number of responses after which a suspected node is trusted again.
const TRUSTED_AFTER: u32 = 4;
/// The number of pings that are accepted from a node while no request of this node reaches it.
const ONE_WAY_PINGS_MAX: u32 = 10;

/// The time after which a suspicion that the watched nodes have not confirmed makes this node watch all.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(2);

/// The failure detector's state for one other node.
#[derive(Clone, Debug)]
struct Peer {
    /// The time at which it last responded, or reported that it receives this node's responses.
    responded: Instant,
    /// The time at which it last pinged this node.
    pinged: Instant,
    /// The time at which it last opened a connection to this node.
    connected: Option<Instant>,
    /// The number of responses since it was suspected.
    responses: u32,
    /// The number of in-flight pings.
    waiting: u32,
    /// The number of consecutive refused pings.
    refused_pings: u32,
    /// The number of its pings since it has responded to a request of this node.
    one_way_pings: u32,
    /// The time of its last ping.
    pinged_at: Instant,
    /// True if one of its connections broke, or it refused one, since it was last heard from.
    doubted: bool,
    /// False if it is not pinged, and is trusted without that.
    is_watched: bool,
    /// The nodes it suspects, and when it reported them.
    suspects: BTreeSet<NodeId>,
    reported: Instant,
}

/// The nodes that this node suspects, and those that the others suspect.
#[derive(Debug, Default)]
pub struct FailureDetector {
    peers: Mutex<BTreeMap<NodeId, Peer>>,
    suspects: RwLock<Arc<BTreeSet<NodeId>>>,
    /// Changes whenever the set of nodes changes, or the suspects of this node or another one.
    changed: watch::Sender<u64>,
    /// The time since which the watched nodes have not confirmed all suspicions of this one.
    unconfirmed_since: Mutex<Option<Instant>>,
    /// Wakes the ping task to ping a node early.
    pub(crate) ping_now: Notify,
    delays: Arc<Delays>,
}

impl Peer {
    fn new(now: Instant) -> Self {
        let suspects = BTreeSet::new();
        Self {
            responded: now,
            pinged: now,
            connected: None,
            responses: 0,
            waiting: 0,
            refused_pings: 0,
            one_way_pings: 0,
            pinged_at: now,
            doubted: false,
            is_watched: true,
            suspects,
            reported: now,
        }
    }

    fn was_heard(&mut self, now: Instant) {
        self.responded = now;
        self.refused_pings = 0;
        self.doubted = false;
        self.responses = self.responses.saturating_add(1);
    }

    fn is_silent(&self, now: Instant, timeout: Duration) -> bool {
        let after = if self.refused_pings >= REFUSED_PINGS_MIN { SUSPECT_REFUSING_AFTER } else { timeout };
        self.is_watched && now.duration_since(self.responded) >= after
    }
}

impl FailureDetector {
    pub(crate) fn new(delays: Arc<Delays>) -> Self {
        Self { delays, ..Self::default() }
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, Peer>> {
        self.peers.lock()
    }

    /// Returns the time without a response after which a node is suspected.
    fn timeout(&self, node: NodeId) -> Duration {
        self.delays.with_round_trips_to(node, SUSPECT_AFTER, SUSPECT_ROUND_TRIPS)
    }

    /// Returns the nodes that this node suspects.
    pub fn suspects(&self) -> Arc<BTreeSet<NodeId>> {
        self.suspects.read().clone()
    }

    /// Subscribes to changes of the set of nodes, of this node's suspects, and of those that other nodes report.
    pub(crate) fn changed(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// Triggers an immediate ping to a node, because one of its connections broke.
    pub(crate) fn doubt(&self, node: NodeId) {
        if let Some(peer) = self.peers().get_mut(&node) {
            peer.doubted = true;
            self.ping_now.notify_one();
        }
    }

    /// Records that a node has opened a connection to this one, as it does when it starts.
    pub(crate) fn hear_connection(&self, node: NodeId, now: Instant) {
        if let Some(peer) = self.peers().get_mut(&node) {
            peer.connected = Some(now);
        }
    }

    /// Returns the nodes that have just opened a connection. They are running, even if they still count as down.
    pub(crate) fn expected(&self, now: Instant) -> Vec<NodeId> {
        let expected_for = self.delays.extended(EXPECTED_FOR);
        let is_expected = |peer: &Peer| peer.connected.is_some_and(|at| now.duration_since(at) < expected_for);
        self.peers().iter().filter(|(_, peer)| is_expected(peer)).map(|(node, _)| *node).collect()
    }

    /// Returns true if a node is silent, or has not responded since one of its connections broke. This is known seconds
    /// before the node counts as down.
    pub(crate) fn misses(&self, node: NodeId, now: Instant) -> bool {
        self.peers().get(&node).is_some_and(|peer| peer.doubted || peer.is_silent(now, self.timeout(node)))
    }

    /// Returns false if a ping must be ignored, because this node cannot open a connection to its sender. Both nodes
    /// then suspect each other, as on a broken link. `responds` is true if the sender's status reports arrive.
    pub(crate) fn accepts_ping(&self, from: NodeId, responds: bool, now: Instant) -> bool {
        self.peers().get_mut(&from).is_none_or(|peer| {
            peer.one_way_pings = if responds { 0 } else { peer.one_way_pings.saturating_add(1) };
            peer.pinged_at = now;
            // Two overloaded nodes may ignore each other. An occasional response ends that, but is too rare to restore
            // trust.
            peer.one_way_pings <= ONE_WAY_PINGS_MAX || peer.one_way_pings.is_multiple_of(ONE_WAY_PINGS_MAX)
        })
    }

    /// Returns true if most other nodes are suspected although they run: they respond to other requests, or their pings
    /// are ignored.
    pub(crate) fn is_behind_firewall(&self, responds: impl Fn(NodeId) -> bool, now: Instant) -> bool {
        let suspects = self.suspects();
        let peers = self.peers();
        let is_ignored = |peer: &Peer| peer.one_way_pings > ONE_WAY_PINGS_MAX && now < peer.pinged_at + EXPECTED_FOR;
        let running = suspects.iter().filter(|node| responds(**node) || peers.get(node).is_some_and(is_ignored));
        2 * running.count() > peers.len()
    }

    /// Handles a ping from another node, with the nodes that it suspects and whether it receives this node's responses.
    /// Returns the suspects of this node.
    pub(crate) fn hear_ping(&self, from: NodeId, suspects: Vec<NodeId>, heard: bool, now: Instant) -> Vec<NodeId> {
        if let Some(peer) = self.peers().get_mut(&from) {
            peer.pinged = now;
            if heard {
                peer.was_heard(now);
            }
        }
        self.record_suspects(from, suspects, now);
        self.suspects().iter().copied().collect()
    }

    /// Saves the suspects of another node.
    fn record_suspects(&self, from: NodeId, suspects: Vec<NodeId>, now: Instant) {
        let suspects = suspects.into_iter().collect::<BTreeSet<_>>();
        let mut peers = self.peers();
        let is_new = !peers.contains_key(&from);
        let peer = peers.entry(from).or_insert_with(|| Peer::new(now));
        let news = is_new || peer.suspects != suspects;
        peer.suspects = suspects;
        peer.reported = now;
        drop(peers);
        if news {
            self.changed.send_modify(|count| *count += 1);
        }
    }

    /// Returns true if a majority of each of these voter sets suspects the node. Reports from voters that this node
    /// suspects are ignored.
    pub(crate) fn is_lost(&self, node: NodeId, us: NodeId, quorums: &[Members], now: Instant) -> bool {
        let ours = self.suspects();
        if !ours.contains(&node) {
            return false;
        }
        let report_age_max = self.delays.with_round_trips(REPORT_AGE_MAX, 1);
        let peers = self.peers();
        let agrees = |voter: &&NodeId| {
            **voter == us
                || !ours.contains(*voter)
                    && peers.get(*voter).is_some_and(|peer| {
                        peer.suspects.contains(&node) && now.duration_since(peer.reported) < report_age_max
                    })
        };
        let majority = |voters: &Members| {
            voters.values().filter(|voter| **voter != node).filter(agrees).count() * 2 > voters.len()
        };
        !quorums.is_empty() && quorums.iter().all(majority)
    }

    /// Returns a suspect that another node can reach, if this node has at least as many broken links as that one. Both
    /// ends of a single broken link therefore get a result.
    pub(crate) fn cut_off_from(&self) -> Option<NodeId> {
        let ours = self.suspects();
        let peers = self.peers();
        let witnesses = witnesses(&peers, &ours);
        let agreeing = |node: &NodeId| (*node, witnesses.iter().filter(|peer| peer.suspects.contains(node)).count());
        let running: Vec<_> = ours.iter().map(agreeing).filter(|(_, agreeing)| *agreeing < witnesses.len()).collect();
        running.iter().find(|(_, agreeing)| *agreeing < running.len()).map(|(node, _)| *node)
    }

    /// Returns true if `node` is another node of the cluster. Removed nodes are not.
    pub(crate) fn knows(&self, node: NodeId) -> bool {
        self.peers().contains_key(&node)
    }

    /// Returns true if this node can reach a majority of each of these voter sets.
    pub(crate) fn reaches_majority(&self, us: NodeId, quorums: &[Members]) -> bool {
        let suspects = self.suspects();
        let peers = self.peers();
        let reached = |node: &&NodeId| **node == us || !suspects.contains(*node) && peers.contains_key(*node);
        quorums.iter().all(|voters| voters.values().filter(reached).count() * 2 > voters.len())
    }

    /// Chooses the nodes to watch. One that was not watched so far gets the whole timeout to respond.
    pub(crate) fn choose_watched(&self, is_partner: impl Fn(NodeId) -> bool, now: Instant) {
        let ours = self.suspects();
        let mut peers = self.peers();
        let witnesses = witnesses(&peers, &ours);
        let reported: BTreeSet<NodeId> = witnesses.iter().flat_map(|peer| &peer.suspects).copied().collect();
        let is_confirmed =
            ours.is_empty() || !witnesses.is_empty() && witnesses.iter().all(|peer| ours.is_subset(&peer.suspects));
        let mut since = self.unconfirmed_since.lock();
        *since = if is_confirmed { None } else { since.or(Some(now)) };
        let watches_all = since.is_some_and(|since| now >= since + CONFIRMED_WITHIN);
        for (node, peer) in peers.iter_mut() {
            if !peer.is_watched {
                peer.responded = now;
            }
            peer.is_watched =
                watches_all || peer.doubted || is_partner(*node) || ours.contains(node) || reported.contains(node);
        }
    }

    /// Returns true unless a node is trusted without pings.
    pub(crate) fn watches(&self, node: NodeId) -> bool {
        self.peers().get(&node).is_none_or(|peer| peer.is_watched || peer.doubted)
    }

    /// Updates the suspects from the responses since the last update. Returns true if they changed.
    pub(crate) fn update(&self, nodes: &BTreeSet<NodeId>, now: Instant, stalled: bool) -> bool {
        let mut peers = self.peers();
        let others = !peers.keys().eq(nodes);
        peers.retain(|node, _| nodes.contains(node));
        for node in nodes {
            let peer = peers.entry(*node).or_insert_with(|| Peer::new(now));
            if stalled {
                peer.responded = now;
            }
        }
        let before = self.suspects();
        let suspect = |(node, peer): (&NodeId, &mut Peer)| {
            let is_silent = peer.is_silent(now, self.timeout(*node));
            if is_silent {
                peer.responses = 0;
            }
            (is_silent || before.contains(node) && peer.responses < TRUSTED_AFTER).then_some(*node)
        };
        let suspects: BTreeSet<NodeId> = peers.iter_mut().filter_map(suspect).collect();
        drop(peers);
        if suspects == *before {
            if others {
                self.changed.send_modify(|count| *count += 1);
            }
            return false;
        }
        tracing::info!(?suspects, "the set of nodes suspected to be down has changed");
        *self.suspects.write() = Arc::new(suspects);
        self.changed.send_modify(|count| *count += 1);
        true
    }

    /// Returns the nodes to ping now, each with whether this node hears from it, and counts the pings as in flight.
    /// With `in_time`, these are all nodes that are due; otherwise only those with a broken connection.
    pub(crate) fn to_ping(&self, us: NodeId, now: Instant, in_time: bool) -> Vec<(NodeId, bool)> {
        let mut peers = self.peers();
        let ours = |node: NodeId, peer: &Peer| {
            let is_our_turn = us < node || now.duration_since(peer.pinged) >= PING_OVERDUE;
            peer.doubted || in_time && peer.is_watched && is_our_turn
        };
        let due = peers.iter_mut().filter(|(node, peer)| peer.waiting < PINGS_MAX && ours(**node, peer));
        due.map(|(node, peer)| {
            peer.waiting += 1;
            (*node, now.duration_since(peer.responded) < self.timeout(*node))
        })
        .collect()
    }

    /// Handles the outcome of a ping.
    pub(crate) fn record_outcome(&self, node: NodeId, outcome: PingOutcome, now: Instant) {
        let mut peers = self.peers();
        let Some(peer) = peers.get_mut(&node) else { return };
        peer.waiting = peer.waiting.saturating_sub(1);
        match outcome {
            PingOutcome::Suspects(suspects) => {
                peer.was_heard(now);
                peer.one_way_pings = 0;
                drop(peers);
                self.record_suspects(node, suspects, now);
            }
            PingOutcome::Refused => {
                peer.refused_pings = peer.refused_pings.saturating_add(1);
                peer.doubted = true;
            }
            PingOutcome::None => peer.refused_pings = 0,
        }
    }
}

/// Returns the nodes whose reports of their suspects are current.
fn witnesses<'a>(peers: &'a BTreeMap<NodeId, Peer>, suspects: &BTreeSet<NodeId>) -> Vec<&'a Peer> {
    peers.iter().filter(|(node, peer)| peer.is_watched && !suspects.contains(node)).map(|(_, peer)| peer).collect()
}

/// The outcome of a ping.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PingOutcome {
    /// A response, with the nodes that the other node suspects.
    Suspects(Vec<NodeId>),
    /// The ping could not be sent.
    Refused,
    /// No response arrived.
    None,
}

#[cfg(test)]
mod tests;
