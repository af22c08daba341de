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

/// The time without a ping response after which a node is suspected.
const SUSPECT_AFTER: Duration = Duration::from_millis(500);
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
    /// True if one of its connections broke, or it refused one, since it was last heard from.
    doubted: bool,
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
    /// Wakes the ping task to ping a node early.
    pub(crate) ping_now: Notify,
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
            doubted: false,
            suspects,
            reported: now,
        }
    }

    fn was_heard(&mut self, now: Instant) {
        (self.responded, self.refused_pings, self.doubted) = (now, 0, false);
        self.responses = self.responses.saturating_add(1);
    }

    fn is_silent(&self, now: Instant) -> bool {
        let after = if self.refused_pings >= REFUSED_PINGS_MIN { SUSPECT_REFUSING_AFTER } else { SUSPECT_AFTER };
        now.duration_since(self.responded) >= after
    }

    fn is_suspect(&self, now: Instant, before: bool) -> bool {
        self.is_silent(now) || before && self.responses < TRUSTED_AFTER
    }
}

impl FailureDetector {
    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, Peer>> {
        self.peers.lock()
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
        let is_expected = |peer: &Peer| peer.connected.is_some_and(|at| now.duration_since(at) < EXPECTED_FOR);
        self.peers().iter().filter(|(_, peer)| is_expected(peer)).map(|(node, _)| *node).collect()
    }

    /// Returns true if a node is silent, or has not responded since one of its connections broke. This is known seconds
    /// before the node counts as down.
    pub(crate) fn misses(&self, node: NodeId, now: Instant) -> bool {
        self.peers().get(&node).is_some_and(|peer| peer.doubted || peer.is_silent(now))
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
        let (suspects, mut peers) = (suspects.into_iter().collect::<BTreeSet<_>>(), self.peers());
        let is_new = !peers.contains_key(&from);
        let peer = peers.entry(from).or_insert_with(|| Peer::new(now));
        let news = is_new || peer.suspects != suspects;
        (peer.suspects, peer.reported) = (suspects, now);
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
        let peers = self.peers();
        let agrees = |voter: &&NodeId| {
            **voter == us
                || !ours.contains(*voter)
                    && peers.get(*voter).is_some_and(|peer| {
                        peer.suspects.contains(&node) && now.duration_since(peer.reported) < REPORT_AGE_MAX
                    })
        };
        let majority = |voters: &Members| {
            voters.values().filter(|voter| **voter != node).filter(agrees).count() * 2 > voters.len()
        };
        !quorums.is_empty() && quorums.iter().all(majority)
    }

    /// Returns a suspect that another node can reach, if this node has at least as many broken links as that one. Both ends of a
    /// single broken link therefore get a result.
    pub(crate) fn cut_off_from(&self) -> Option<NodeId> {
        let (ours, peers) = (self.suspects(), self.peers());
        let witnesses: Vec<&Peer> =
            peers.iter().filter(|(node, _)| !ours.contains(node)).map(|(_, peer)| peer).collect();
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
        let (suspects, peers) = (self.suspects(), self.peers());
        let reached = |node: &&NodeId| **node == us || !suspects.contains(*node) && peers.contains_key(*node);
        quorums.iter().all(|voters| voters.values().filter(reached).count() * 2 > voters.len())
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
            let known = before.contains(node);
            let suspect = peer.is_suspect(now, known);
            if suspect && !known || peer.is_silent(now) {
                peer.responses = 0;
            }
            suspect.then_some(*node)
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
            peer.doubted || in_time && (us < node || now.duration_since(peer.pinged) >= PING_OVERDUE)
        };
        let due = peers.iter_mut().filter(|(node, peer)| peer.waiting < PINGS_MAX && ours(**node, peer));
        due.map(|(node, peer)| {
            peer.waiting += 1;
            (*node, now.duration_since(peer.responded) < SUSPECT_AFTER)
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
                drop(peers);
                self.record_suspects(node, suspects, now);
            }
            PingOutcome::Refused => (peer.refused_pings, peer.doubted) = (peer.refused_pings.saturating_add(1), true),
            PingOutcome::None => peer.refused_pings = 0,
        }
    }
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
mod tests {
    use quorate_cluster_config::ReplicaId;

    use super::*;

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn voters(ids: &[u64]) -> Vec<Members> {
        vec![ids.iter().map(|id| (ReplicaId(id + 10), NodeId(*id))).collect()]
    }

    /// A detector of node 1 at a time when nodes 2 and 3 have just answered.
    fn detector() -> (FailureDetector, Instant) {
        let detector = FailureDetector::default();
        let now = Instant::now();
        detector.update(&nodes(&[2, 3]), now, false);
        (detector, now)
    }

    #[test]
    fn a_silent_node_is_suspected_and_trusted_again_after_some_answers() {
        let (detector, now) = detector();
        assert!(!detector.update(&nodes(&[2, 3]), now + SUSPECT_AFTER / 2, false));
        let now = now + SUSPECT_AFTER;
        detector.record_outcome(NodeId(2), PingOutcome::Suspects(vec![]), now);
        assert!(detector.update(&nodes(&[2, 3]), now, false));
        assert_eq!(*detector.suspects(), nodes(&[3]));
        for outcome in 1..=TRUSTED_AFTER {
            assert_eq!(*detector.suspects(), nodes(&[3]), "{outcome}");
            detector.record_outcome(NodeId(3), PingOutcome::Suspects(vec![]), now);
            detector.update(&nodes(&[2, 3]), now, false);
        }
        assert!(detector.suspects().is_empty());
    }

    #[test]
    fn a_node_whose_process_is_gone_is_suspected_sooner() {
        let (detector, now) = detector();
        let soon = now + SUSPECT_REFUSING_AFTER;
        detector.record_outcome(NodeId(3), PingOutcome::Refused, now);
        assert!(!detector.update(&nodes(&[2, 3]), soon, false), "a connection may break for another reason");
        detector.record_outcome(NodeId(3), PingOutcome::Refused, now);
        assert!(!detector.update(&nodes(&[2, 3]), now, false));
        assert!(detector.update(&nodes(&[2, 3]), soon, false));
        assert_eq!(*detector.suspects(), nodes(&[3]));
    }

    #[test]
    fn a_node_of_which_a_connection_broke_is_pinged_before_its_time_until_it_answers() {
        let detector = FailureDetector::default();
        let now = Instant::now();
        detector.update(&nodes(&[1, 2, 4]), now, false);
        let early = || detector.to_ping(NodeId(3), now, false);
        assert!(early().is_empty());
        detector.doubt(NodeId(1));
        assert_eq!(
            (early(), early()),
            (vec![(NodeId(1), true)], vec![(NodeId(1), true)]),
            "even a node that normally sends the pings"
        );
        detector.record_outcome(NodeId(1), PingOutcome::Suspects(vec![]), now);
        assert!(early().is_empty());
        detector.doubt(NodeId(9));
        assert!(early().is_empty(), "a node outside the cluster");
    }

    #[test]
    fn a_node_is_missed_from_its_first_broken_connection_to_its_first_answer() {
        let (detector, now) = detector();
        let missed = |now| [2, 3].map(|node| detector.misses(NodeId(node), now));
        assert_eq!(missed(now), [false, false]);
        detector.doubt(NodeId(3));
        assert_eq!(missed(now), [false, true]);
        let now = now + SUSPECT_AFTER;
        detector.update(&nodes(&[2, 3]), now, false);
        detector.record_outcome(NodeId(3), PingOutcome::Suspects(vec![]), now);
        assert_eq!(missed(now), [true, false]);
    }

    #[test]
    fn one_that_was_asleep_itself_suspects_nobody() {
        let (detector, now) = detector();
        assert!(!detector.update(&nodes(&[2, 3]), now + SUSPECT_AFTER * 3, true));
        assert!(detector.suspects().is_empty());
    }

    #[test]
    fn a_leader_is_lost_when_a_majority_of_the_voters_says_so() {
        let (detector, now) = detector();
        let (us, three) = (NodeId(1), voters(&[1, 2, 3]));
        let lost = |voters: &[Members], now| detector.is_lost(NodeId(3), us, voters, now);
        detector.record_suspects(NodeId(2), vec![NodeId(3)], now);
        assert!(!lost(&three, now), "this node still hears it");
        let now = now + SUSPECT_AFTER;
        detector.record_outcome(NodeId(2), PingOutcome::Suspects(vec![]), now);
        detector.update(&nodes(&[2, 3]), now, false);
        assert!(!lost(&three, now), "the other one hears it");
        detector.record_suspects(NodeId(2), vec![NodeId(3)], now);
        assert!(lost(&three, now));
        assert!(!lost(&voters(&[1, 3]), now), "one of two is not a majority");
        assert!(detector.reaches_majority(us, &three) && !detector.reaches_majority(us, &voters(&[1, 3])));
        assert!(!lost(&three, now + REPORT_AGE_MAX), "old reports expire");
    }

    #[test]
    fn while_a_change_is_under_way_both_majorities_count_and_removed_nodes_count_as_out_of_reach() {
        let (detector, now) = detector();
        detector.update(&nodes(&[2, 3, 4]), now, false);
        let now = now + SUSPECT_AFTER;
        detector.record_outcome(NodeId(2), PingOutcome::Suspects(vec![NodeId(3), NodeId(4)]), now);
        detector.update(&nodes(&[2, 3, 4]), now, false);
        let us = NodeId(1);
        // Nodes 3 and 4 are down: {1, 2, 3} and {1, 2, 4} each have a majority, although the four nodes do not.
        let joint = [voters(&[1, 2, 3]), voters(&[1, 2, 4])].concat();
        assert!(detector.is_lost(NodeId(3), us, &joint, now) && detector.reaches_majority(us, &joint));
        let other = [voters(&[1, 2, 3]), voters(&[1, 3, 4])].concat();
        assert!(!detector.is_lost(NodeId(3), us, &other, now) && !detector.reaches_majority(us, &other));
        assert!(!detector.reaches_majority(us, &voters(&[1, 8, 9])), "8 and 9 are unknown");
        assert!(detector.knows(NodeId(4)) && !detector.knows(NodeId(8)));
    }

    #[test]
    fn nodes_that_are_suspected_have_no_say() {
        let (detector, now) = detector();
        let now = now + SUSPECT_AFTER;
        detector.update(&nodes(&[2, 3]), now, false);
        detector.record_suspects(NodeId(2), vec![NodeId(3)], now);
        assert_eq!(*detector.suspects(), nodes(&[2, 3]));
        let (us, three) = (NodeId(1), voters(&[1, 2, 3]));
        assert!(!detector.is_lost(NodeId(3), us, &three, now), "this node is the isolated one");
        assert!(!detector.reaches_majority(us, &three));
    }

    #[test]
    fn pings_without_an_answer_are_bounded() {
        let (detector, now) = detector();
        for _ in 0..PINGS_MAX {
            assert_eq!(detector.to_ping(NodeId(1), now, true), [(NodeId(2), true), (NodeId(3), true)]);
        }
        assert!(detector.to_ping(NodeId(1), now, true).is_empty());
        detector.record_outcome(NodeId(3), PingOutcome::None, now);
        assert_eq!(detector.to_ping(NodeId(1), now, true), [(NodeId(3), true)]);
    }

    #[test]
    fn the_lower_id_pings_and_the_other_one_when_that_does_not_come() {
        let detector = FailureDetector::default();
        let now = Instant::now();
        detector.update(&nodes(&[1, 2, 4]), now, false);
        assert_eq!(detector.to_ping(NodeId(3), now, true), [(NodeId(4), true)]);
        let now = now + PING_OVERDUE;
        detector.hear_ping(NodeId(1), vec![], true, now);
        assert_eq!(detector.to_ping(NodeId(3), now, true), [(NodeId(2), true), (NodeId(4), true)]);
    }

    #[test]
    fn a_node_that_does_not_hear_this_one_is_as_good_as_silent() {
        let (detector, now) = detector();
        let now = now + SUSPECT_AFTER;
        detector.hear_ping(NodeId(2), vec![], true, now);
        detector.hear_ping(NodeId(3), vec![], false, now);
        detector.update(&nodes(&[2, 3]), now, false);
        assert_eq!(*detector.suspects(), nodes(&[3]));
        assert_eq!(detector.to_ping(NodeId(1), now, true), [(NodeId(2), true), (NodeId(3), false)]);
    }
}
