//! Reports from other nodes that this node was removed. The caller passes in the time.
//!
//! Without mutual TLS, any process at a node's address can send such a report, so one report alone must not stop this
//! node.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::{Address, NodeId};
use tokio::time::Instant;

/// A report expires unless it is repeated within this time. Each node is contacted about once per second.
const REPEATED_WITHIN: Duration = Duration::from_secs(10);
/// Every node that is up responds at least once within this time.
const RESPONDED_WITHIN: Duration = Duration::from_secs(3);
/// The time for which all other nodes must be silent before a single report is trusted.
const SILENT_MIN: Duration = Duration::from_secs(30);

/// The nodes that report that this node was removed.
#[derive(Debug, Default)]
pub(super) struct RemovalReports(BTreeMap<NodeId, Report>);

#[derive(Debug)]
struct Report {
    address: Address,
    first: Instant,
    last: Instant,
}

impl RemovalReports {
    /// Records that a node rejected this node as removed. Returns true if the report is new.
    pub(super) fn record(&mut self, node: NodeId, address: &Address, now: Instant) -> bool {
        let mut is_new = false;
        let report = self.0.entry(node).or_insert_with(|| {
            is_new = true;
            Report { address: address.clone(), first: now, last: now }
        });
        report.last = now;
        is_new
    }

    /// Returns true if the reports confirm that this node was removed. `others` maps each other node to the time of its
    /// last normal response.
    ///
    /// * Reports from two nodes at different addresses are trusted.
    /// * A single report is trusted if there is no other node, or if no other node responds (they may have left long
    ///   ago).
    ///
    /// `leaves` is true if the local metadata schedules this node for removal, which shortens the required silence.
    pub(super) fn is_confirmed(
        &mut self,
        others: &BTreeMap<NodeId, Option<Instant>>,
        leaves: bool,
        now: Instant,
    ) -> bool {
        let responded_since = |node: &NodeId, since| others.get(node).copied().flatten().is_some_and(|at| at > since);
        self.0.retain(|node, report| now - report.last < REPEATED_WITHIN && !responded_since(node, report.last));
        let Some((node, report)) = self.0.first_key_value() else { return false };
        let addresses: BTreeSet<_> = self.0.values().map(|report| &report.address).collect();
        if addresses.len() > 1 || others.keys().all(|other| other == node) {
            return true;
        }
        let silent_min = if leaves { RESPONDED_WITHIN } else { SILENT_MIN };
        now - report.first >= silent_min && !others.keys().any(|other| responded_since(other, report.first))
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

    /// Returns the seconds until node 1 accepts its removal, if `liars` report it every second and `answering` respond
    /// normally.
    fn believes(others: &[u64], liars: &[u64], answering: &[u64], leaves: bool) -> Option<u64> {
        let mut reports = RemovalReports::default();
        let began = Instant::now();
        (0..600).find(|second| {
            let now = began + *second as u32 * SECOND;
            for node in liars {
                reports.record(NodeId(*node), &address(*node), now);
            }
            let heard = |node: &u64| (NodeId(*node), answering.contains(node).then_some(now));
            reports.is_confirmed(&others.iter().map(heard).collect(), leaves, now)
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
        let mut reports = RemovalReports::default();
        let now = Instant::now();
        let others = |heard| BTreeMap::from([(NodeId(2), None), (NodeId(3), None), (NodeId(4), heard)]);
        assert!(reports.record(NodeId(2), &address(2), now) && reports.record(NodeId(3), &address(2), now));
        assert!(!reports.record(NodeId(2), &address(2), now) && !reports.is_confirmed(&others(None), false, now));
        assert!(reports.record(NodeId(4), &address(4), now));
        assert!(!reports.is_confirmed(&others(Some(now + SECOND)), false, now + SECOND));
        reports.record(NodeId(4), &address(4), now + 2 * SECOND);
        assert!(reports.is_confirmed(&others(Some(now + SECOND)), false, now + 2 * SECOND));
        assert!(!reports.is_confirmed(&others(None), false, now + 20 * SECOND), "the reports have expired");
    }
}
