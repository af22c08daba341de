//! Detects which nodes are up, with one ping per pair of nodes, whatever the number of partitions.
//!
//! Of two nodes the one with the lower id pings, and says whether it hears the answers of the other. So both notice if a link is
//! cut, even in one direction only. When its pings fail to come, the other node pings as well.
//!
//! A node is *suspected* if this node has not heard it, or it has not heard this node, for [`SUSPECT_AFTER`]. A node that refuses
//! connections is suspected sooner: when one of its connections breaks, it is pinged at once. Each ping lists the nodes that its
//! sender suspects. If a majority of a partition's voters suspects the node of the leader, they elect another one: see `elections`.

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

/// A node that has answered no ping for so long is suspected.
const SUSPECT_AFTER: Duration = Duration::from_millis(500);
/// A node to which so many pings in a row could not even be sent is suspected sooner: its process is gone.
const REFUSALS: u32 = 2;
const SUSPECT_REFUSING_AFTER: Duration = Duration::from_millis(170);
/// A node that should ping and has not done so for so long is pinged.
const PING_OVERDUE: Duration = Duration::from_millis(220);
/// The most unanswered pings to a node. No further ping is sent until one of them has failed.
const PINGS_MAX: u32 = 5;
/// How long the list of suspects of another node counts.
const HEARSAY_MAX: Duration = Duration::from_millis(400);
/// A node that was suspected is trusted again after so many answers.
const TRUSTED_AFTER: u32 = 4;

/// What is known of one other node.
#[derive(Clone, Debug)]
struct Peer {
    /// When it last answered, or reported that it hears this node.
    answered: Instant,
    /// When it last pinged this node.
    pinged: Instant,
    /// Answers since it was suspected.
    answers: u32,
    /// Pings without an answer.
    waiting: u32,
    /// Pings in a row that were refused.
    refusals: u32,
    /// Whether one of its connections broke, or it refused one, since it was last heard.
    doubted: bool,
    /// The nodes it suspects, and when it reported them.
    suspects: BTreeSet<NodeId>,
    said: Instant,
}

/// The nodes that this node suspects, and those that the others suspect.
#[derive(Debug, Default)]
pub struct FailureDetector {
    peers: Mutex<BTreeMap<NodeId, Peer>>,
    suspects: RwLock<Arc<BTreeSet<NodeId>>>,
    /// Changes whenever the suspects of this node or of another one change, or the other nodes themselves.
    changed: watch::Sender<u64>,
    /// Wakes the loop to ping a node before its time.
    pub(crate) hurry: Notify,
}

impl Peer {
    fn new(now: Instant) -> Self {
        let suspects = BTreeSet::new();
        Self { answered: now, pinged: now, answers: 0, waiting: 0, refusals: 0, doubted: false, suspects, said: now }
    }

    fn was_heard(&mut self, now: Instant) {
        (self.answered, self.refusals, self.doubted) = (now, 0, false);
        self.answers = self.answers.saturating_add(1);
    }

    fn is_silent(&self, now: Instant) -> bool {
        let after = if self.refusals >= REFUSALS { SUSPECT_REFUSING_AFTER } else { SUSPECT_AFTER };
        now.duration_since(self.answered) >= after
    }

    fn is_suspect(&self, now: Instant, before: bool) -> bool {
        self.is_silent(now) || before && self.answers < TRUSTED_AFTER
    }
}

impl FailureDetector {
    fn peers(&self) -> MutexGuard<'_, BTreeMap<NodeId, Peer>> {
        self.peers.lock()
    }

    /// The nodes that this node suspects.
    pub fn suspects(&self) -> Arc<BTreeSet<NodeId>> {
        self.suspects.read().clone()
    }

    /// Changes whenever the known nodes change, the suspects of this node, or those another one reports.
    pub(crate) fn changed(&self) -> watch::Receiver<u64> {
        self.changed.subscribe()
    }

    /// Pings a node at once, since one of its connections broke.
    pub(crate) fn doubt(&self, node: NodeId) {
        if let Some(peer) = self.peers().get_mut(&node) {
            peer.doubted = true;
            self.hurry.notify_one();
        }
    }

    /// Whether a node is silent, or has not answered since one of its connections broke. That is known seconds before it counts as down.
    pub(crate) fn misses(&self, node: NodeId, now: Instant) -> bool {
        self.peers().get(&node).is_some_and(|peer| peer.doubted || peer.is_silent(now))
    }

    /// Handles a ping of another node, with the nodes it suspects and whether it hears this node; returns the suspects of this
    /// node.
    pub(crate) fn hear_ping(&self, from: NodeId, suspects: Vec<NodeId>, heard: bool, now: Instant) -> Vec<NodeId> {
        if let Some(peer) = self.peers().get_mut(&from) {
            peer.pinged = now;
            if heard {
                peer.was_heard(now);
            }
        }
        self.hear(from, suspects, now);
        self.suspects().iter().copied().collect()
    }

    /// Saves the suspects of another node.
    fn hear(&self, from: NodeId, suspects: Vec<NodeId>, now: Instant) {
        let (suspects, mut peers) = (suspects.into_iter().collect::<BTreeSet<_>>(), self.peers());
        let is_new = !peers.contains_key(&from);
        let peer = peers.entry(from).or_insert_with(|| Peer::new(now));
        let news = is_new || peer.suspects != suspects;
        (peer.suspects, peer.said) = (suspects, now);
        drop(peers);
        if news {
            self.changed.send_modify(|count| *count += 1);
        }
    }

    /// Whether a majority of each of these sets of voters suspects the node. Voters that this node suspects have no say.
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
                        peer.suspects.contains(&node) && now.duration_since(peer.said) < HEARSAY_MAX
                    })
        };
        let majority = |voters: &Members| {
            voters.values().filter(|voter| **voter != node).filter(agrees).count() * 2 > voters.len()
        };
        !quorums.is_empty() && quorums.iter().all(majority)
    }

    /// Whether a node is another member of the cluster. Removed nodes are not.
    pub(crate) fn knows(&self, node: NodeId) -> bool {
        self.peers().contains_key(&node)
    }

    /// Whether this node can reach a majority of each of these sets of voters.
    pub(crate) fn reaches_majority(&self, us: NodeId, quorums: &[Members]) -> bool {
        let (suspects, peers) = (self.suspects(), self.peers());
        let reached = |node: &&NodeId| **node == us || !suspects.contains(*node) && peers.contains_key(*node);
        quorums.iter().all(|voters| voters.values().filter(reached).count() * 2 > voters.len())
    }

    /// Updates the suspects from the answers since the last look; returns whether they changed.
    pub(crate) fn look(&self, nodes: &BTreeSet<NodeId>, now: Instant, asleep: bool) -> bool {
        let mut peers = self.peers();
        let others = !peers.keys().eq(nodes);
        peers.retain(|node, _| nodes.contains(node));
        for node in nodes {
            let peer = peers.entry(*node).or_insert_with(|| Peer::new(now));
            if asleep {
                peer.answered = now;
            }
        }
        let before = self.suspects();
        let suspect = |(node, peer): (&NodeId, &mut Peer)| {
            let known = before.contains(node);
            let suspect = peer.is_suspect(now, known);
            if suspect && !known || peer.is_silent(now) {
                peer.answers = 0;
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

    /// The nodes to ping now, and whether this node hears them; each counts as pinged. With `in_time`, all nodes that are due,
    /// otherwise only doubted ones.
    pub(crate) fn to_ping(&self, us: NodeId, now: Instant, in_time: bool) -> Vec<(NodeId, bool)> {
        let mut peers = self.peers();
        let ours = |node: NodeId, peer: &Peer| {
            peer.doubted || in_time && (us < node || now.duration_since(peer.pinged) >= PING_OVERDUE)
        };
        let due = peers.iter_mut().filter(|(node, peer)| peer.waiting < PINGS_MAX && ours(**node, peer));
        due.map(|(node, peer)| {
            peer.waiting += 1;
            (*node, now.duration_since(peer.answered) < SUSPECT_AFTER)
        })
        .collect()
    }

    /// Handles the outcome of a ping.
    pub(crate) fn answered(&self, node: NodeId, answer: Answer, now: Instant) {
        let mut peers = self.peers();
        let Some(peer) = peers.get_mut(&node) else { return };
        peer.waiting = peer.waiting.saturating_sub(1);
        match answer {
            Answer::Suspects(suspects) => {
                peer.was_heard(now);
                drop(peers);
                self.hear(node, suspects, now);
            }
            Answer::Refused => (peer.refusals, peer.doubted) = (peer.refusals.saturating_add(1), true),
            Answer::None => peer.refusals = 0,
        }
    }
}

/// The outcome of a ping.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// An answer, with the nodes that the other node suspects.
    Suspects(Vec<NodeId>),
    /// The ping could not be sent.
    Refused,
    /// No answer came.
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
        detector.look(&nodes(&[2, 3]), now, false);
        (detector, now)
    }

    #[test]
    fn a_silent_node_is_suspected_and_trusted_again_after_some_answers() {
        let (detector, now) = detector();
        assert!(!detector.look(&nodes(&[2, 3]), now + SUSPECT_AFTER / 2, false));
        let now = now + SUSPECT_AFTER;
        detector.answered(NodeId(2), Answer::Suspects(vec![]), now);
        assert!(detector.look(&nodes(&[2, 3]), now, false));
        assert_eq!(*detector.suspects(), nodes(&[3]));
        for answer in 1..=TRUSTED_AFTER {
            assert_eq!(*detector.suspects(), nodes(&[3]), "{answer}");
            detector.answered(NodeId(3), Answer::Suspects(vec![]), now);
            detector.look(&nodes(&[2, 3]), now, false);
        }
        assert!(detector.suspects().is_empty());
    }

    #[test]
    fn a_node_whose_process_is_gone_is_suspected_sooner() {
        let (detector, now) = detector();
        let soon = now + SUSPECT_REFUSING_AFTER;
        detector.answered(NodeId(3), Answer::Refused, now);
        assert!(!detector.look(&nodes(&[2, 3]), soon, false), "a connection may break for another reason");
        detector.answered(NodeId(3), Answer::Refused, now);
        assert!(!detector.look(&nodes(&[2, 3]), now, false));
        assert!(detector.look(&nodes(&[2, 3]), soon, false));
        assert_eq!(*detector.suspects(), nodes(&[3]));
    }

    #[test]
    fn a_node_of_which_a_connection_broke_is_pinged_before_its_time_until_it_answers() {
        let detector = FailureDetector::default();
        let now = Instant::now();
        detector.look(&nodes(&[1, 2, 4]), now, false);
        let early = || detector.to_ping(NodeId(3), now, false);
        assert!(early().is_empty());
        detector.doubt(NodeId(1));
        assert_eq!(
            (early(), early()),
            (vec![(NodeId(1), true)], vec![(NodeId(1), true)]),
            "also one that pings itself"
        );
        detector.answered(NodeId(1), Answer::Suspects(vec![]), now);
        assert!(early().is_empty());
        detector.doubt(NodeId(9));
        assert!(early().is_empty(), "one that is no member");
    }

    #[test]
    fn a_node_is_missed_from_its_first_broken_connection_to_its_first_answer() {
        let (detector, now) = detector();
        let missed = |now| [2, 3].map(|node| detector.misses(NodeId(node), now));
        assert_eq!(missed(now), [false, false]);
        detector.doubt(NodeId(3));
        assert_eq!(missed(now), [false, true]);
        let now = now + SUSPECT_AFTER;
        detector.look(&nodes(&[2, 3]), now, false);
        detector.answered(NodeId(3), Answer::Suspects(vec![]), now);
        assert_eq!(missed(now), [true, false]);
    }

    #[test]
    fn one_that_was_asleep_itself_suspects_nobody() {
        let (detector, now) = detector();
        assert!(!detector.look(&nodes(&[2, 3]), now + SUSPECT_AFTER * 3, true));
        assert!(detector.suspects().is_empty());
    }

    #[test]
    fn a_leader_is_lost_when_a_majority_of_the_voters_says_so() {
        let (detector, now) = detector();
        let (us, three) = (NodeId(1), voters(&[1, 2, 3]));
        let lost = |voters: &[Members], now| detector.is_lost(NodeId(3), us, voters, now);
        detector.hear(NodeId(2), vec![NodeId(3)], now);
        assert!(!lost(&three, now), "this node still hears it");
        let now = now + SUSPECT_AFTER;
        detector.answered(NodeId(2), Answer::Suspects(vec![]), now);
        detector.look(&nodes(&[2, 3]), now, false);
        assert!(!lost(&three, now), "the other one hears it");
        detector.hear(NodeId(2), vec![NodeId(3)], now);
        assert!(lost(&three, now));
        assert!(!lost(&voters(&[1, 3]), now), "one of two is no majority");
        assert!(detector.reaches_majority(us, &three) && !detector.reaches_majority(us, &voters(&[1, 3])));
        assert!(!lost(&three, now + HEARSAY_MAX), "what was said long ago counts no more");
    }

    #[test]
    fn while_a_change_is_under_way_both_majorities_count_and_removed_nodes_count_as_out_of_reach() {
        let (detector, now) = detector();
        detector.look(&nodes(&[2, 3, 4]), now, false);
        let now = now + SUSPECT_AFTER;
        detector.answered(NodeId(2), Answer::Suspects(vec![NodeId(3), NodeId(4)]), now);
        detector.look(&nodes(&[2, 3, 4]), now, false);
        let us = NodeId(1);
        // Nodes 3 and 4 are down: of 1, 2, 3 and of 1, 2, 4 a majority is there, although not of all four.
        let joint = [voters(&[1, 2, 3]), voters(&[1, 2, 4])].concat();
        assert!(detector.is_lost(NodeId(3), us, &joint, now) && detector.reaches_majority(us, &joint));
        let other = [voters(&[1, 2, 3]), voters(&[1, 3, 4])].concat();
        assert!(!detector.is_lost(NodeId(3), us, &other, now) && !detector.reaches_majority(us, &other));
        assert!(!detector.reaches_majority(us, &voters(&[1, 8, 9])), "nobody knows 8 and 9");
        assert!(detector.knows(NodeId(4)) && !detector.knows(NodeId(8)));
    }

    #[test]
    fn nodes_that_are_suspected_have_no_say() {
        let (detector, now) = detector();
        let now = now + SUSPECT_AFTER;
        detector.look(&nodes(&[2, 3]), now, false);
        detector.hear(NodeId(2), vec![NodeId(3)], now);
        assert_eq!(*detector.suspects(), nodes(&[2, 3]));
        let (us, three) = (NodeId(1), voters(&[1, 2, 3]));
        assert!(!detector.is_lost(NodeId(3), us, &three, now), "alone, it is this node that is cut off");
        assert!(!detector.reaches_majority(us, &three));
    }

    #[test]
    fn pings_without_an_answer_are_bounded() {
        let (detector, now) = detector();
        for _ in 0..PINGS_MAX {
            assert_eq!(detector.to_ping(NodeId(1), now, true), [(NodeId(2), true), (NodeId(3), true)]);
        }
        assert!(detector.to_ping(NodeId(1), now, true).is_empty());
        detector.answered(NodeId(3), Answer::None, now);
        assert_eq!(detector.to_ping(NodeId(1), now, true), [(NodeId(3), true)]);
    }

    #[test]
    fn the_lower_id_pings_and_the_other_one_when_that_does_not_come() {
        let detector = FailureDetector::default();
        let now = Instant::now();
        detector.look(&nodes(&[1, 2, 4]), now, false);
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
        detector.look(&nodes(&[2, 3]), now, false);
        assert_eq!(*detector.suspects(), nodes(&[3]));
        assert_eq!(detector.to_ping(NodeId(1), now, true), [(NodeId(2), true), (NodeId(3), false)]);
    }
}
