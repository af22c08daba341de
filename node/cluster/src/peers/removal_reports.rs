//! What other nodes say about the removal of this one. Time is an argument.
//!
//! In an open cluster, whoever answers at the address of a node can say so. So one answer alone must not stop this node.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::{Address, NodeId};
use tokio::time::Instant;

/// A node that has not repeated it for so long says so no more. It is asked about once a second.
const REPEATED_WITHIN: Duration = Duration::from_secs(10);
/// By then, each node that is up has answered at least once.
const ANSWERED_WITHIN: Duration = Duration::from_secs(3);
/// How long all other nodes must be silent before a single one is believed.
const SILENT_MIN: Duration = Duration::from_secs(30);

/// The nodes that say that this one was removed.
#[derive(Debug, Default)]
pub(super) struct Hearsay(BTreeMap<NodeId, Said>);

#[derive(Debug)]
struct Said {
    address: Address,
    first: Instant,
    last: Instant,
}

impl Hearsay {
    /// Notes that this node was refused as a removed one; returns whether that is new.
    pub(super) fn note(&mut self, node: NodeId, address: &Address, now: Instant) -> bool {
        let mut is_new = false;
        let said = self.0.entry(node).or_insert_with(|| {
            is_new = true;
            Said { address: address.clone(), first: now, last: now }
        });
        said.last = now;
        is_new
    }

    /// Whether this node was removed. `others` are the other nodes, and when each of them last answered as if it was not.
    ///
    /// * Two nodes with two addresses are believed.
    /// * One is believed if there is no other, or if none of the others answers: they may have left long ago.
    ///
    /// `leaves` tells whether the metadata of this node say that it is to be removed. Then nobody has to be silent for long.
    pub(super) fn is_believed(
        &mut self,
        others: &BTreeMap<NodeId, Option<Instant>>,
        leaves: bool,
        now: Instant,
    ) -> bool {
        let answered_since = |node: &NodeId, since| others.get(node).copied().flatten().is_some_and(|at| at > since);
        self.0.retain(|node, said| now - said.last < REPEATED_WITHIN && !answered_since(node, said.last));
        let Some((node, said)) = self.0.first_key_value() else { return false };
        let addresses: BTreeSet<_> = self.0.values().map(|said| &said.address).collect();
        if addresses.len() > 1 || others.keys().all(|other| other == node) {
            return true;
        }
        let silent_min = if leaves { ANSWERED_WITHIN } else { SILENT_MIN };
        now - said.first >= silent_min && !others.keys().any(|other| answered_since(other, said.first))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn address(node: u64) -> Address {
        Address::parse(&format!("10.0.0.{node}:7201")).unwrap()
    }

    /// After how many seconds node 1 believes that it was removed, if `liars` say so each second, and `answering` answer.
    fn believes(others: &[u64], liars: &[u64], answering: &[u64], leaves: bool) -> Option<u64> {
        let (mut hearsay, began) = (Hearsay::default(), Instant::now());
        (0..600).find(|second| {
            let now = began + *second as u32 * SECOND;
            for node in liars {
                hearsay.note(NodeId(*node), &address(*node), now);
            }
            let heard = |node: &u64| (NodeId(*node), answering.contains(node).then_some(now));
            hearsay.is_believed(&others.iter().map(heard).collect(), leaves, now)
        })
    }

    #[test]
    fn one_that_lies_stops_no_node_as_long_as_another_answers() {
        for leaves in [false, true] {
            assert_eq!(believes(&[2, 3], &[2], &[3], leaves), None);
            assert_eq!(believes(&[2, 3, 4, 5], &[4], &[5], leaves), None);
        }
    }

    #[test]
    fn two_are_believed_at_once_and_the_only_one_too() {
        assert_eq!(believes(&[2, 3], &[2, 3], &[], false), Some(0));
        assert_eq!(believes(&[2, 3, 4], &[2, 4], &[3], false), Some(0), "node 3 has not heard of it yet");
        assert_eq!(believes(&[2], &[2], &[], false), Some(0));
    }

    #[test]
    fn one_is_believed_if_the_others_are_gone() {
        assert_eq!(believes(&[2, 3], &[2], &[], false), Some(30));
        assert_eq!(believes(&[2, 3], &[2], &[], true), Some(3));
    }

    #[test]
    fn two_nodes_at_one_address_count_as_one_and_who_answers_again_takes_it_back() {
        let (mut hearsay, now) = (Hearsay::default(), Instant::now());
        let others = |heard| BTreeMap::from([(NodeId(2), None), (NodeId(3), None), (NodeId(4), heard)]);
        assert!(hearsay.note(NodeId(2), &address(2), now) && hearsay.note(NodeId(3), &address(2), now));
        assert!(!hearsay.note(NodeId(2), &address(2), now) && !hearsay.is_believed(&others(None), false, now));
        assert!(hearsay.note(NodeId(4), &address(4), now));
        assert!(!hearsay.is_believed(&others(Some(now + SECOND)), false, now + SECOND));
        hearsay.note(NodeId(4), &address(4), now + 2 * SECOND);
        assert!(hearsay.is_believed(&others(Some(now + SECOND)), false, now + 2 * SECOND));
        assert!(!hearsay.is_believed(&others(None), false, now + 20 * SECOND), "nobody says so any more");
    }
}
