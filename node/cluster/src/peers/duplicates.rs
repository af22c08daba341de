//! The evidence that a second process is running under the ID of this node. Pure: time is an argument.

use std::{collections::BTreeMap, time::Duration};

use quorate_cluster_config::{Address, NodeId};
use tokio::time::Instant;

/// The time for which a peer must keep rejecting this process. A copy that only one peer accepts exits sooner.
const REJECTED_FOR: Duration = Duration::from_secs(5);
/// Older responses and rejections do not count. A peer that rejects this process is dialed every second.
const RECENT: Duration = Duration::from_secs(3);
/// The time for which a copy is reported after its last attempt.
const REPORTED_FOR: Duration = Duration::from_secs(600);

/// The consecutive rejections by one peer.
#[derive(Debug)]
struct Rejections {
    first: Instant,
    last: Instant,
    /// The address of the process that the peer accepts instead.
    other: Address,
}

/// The copies that this process has seen, and the peers that reject it in favor of another process.
#[derive(Debug, Default)]
pub(super) struct Duplicates {
    rejections: BTreeMap<NodeId, Rejections>,
    copy: Option<(Address, Instant)>,
}

impl Duplicates {
    pub(super) fn record_copy(&mut self, address: Address, now: Instant) {
        self.copy = Some((address, now));
    }

    /// Returns the address of the last copy, if it was seen recently.
    pub(super) fn copy(&self, now: Instant) -> Option<Address> {
        self.copy.as_ref().filter(|(_, at)| now.duration_since(*at) < REPORTED_FOR).map(|(address, _)| address.clone())
    }

    pub(super) fn record_rejection(&mut self, by: NodeId, other: Address, now: Instant) {
        self.rejections.retain(|_, known| now.duration_since(known.last) < RECENT);
        let first = self.rejections.get(&by).map_or(now, |known| known.first);
        self.rejections.insert(by, Rejections { first, last: now, other });
    }

    /// Returns the address of the other process if at least as many peers reject this one as accept it. In a tie both
    /// processes stop, because each could otherwise complete a majority. `heard` has each peer's last response.
    pub(super) fn displaced_by(&self, heard: &BTreeMap<NodeId, Option<Instant>>, now: Instant) -> Option<Address> {
        let is_recent = |at: Instant| now.duration_since(at) < RECENT;
        let accepting = heard.values().filter(|at| at.is_some_and(is_recent)).count();
        let rejecting = heard.iter().filter(|(_, at)| !at.is_some_and(is_recent));
        let rejecting: Vec<_> = rejecting
            .filter_map(|(node, _)| self.rejections.get(node))
            .filter(|known| is_recent(known.last) && known.last.duration_since(known.first) >= REJECTED_FOR)
            .collect();
        rejecting.first().filter(|_| rejecting.len() >= accepting).map(|known| known.other.clone())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    /// Returns true if a process stops after the first `rejecting` peers have rejected it at these seconds.
    fn stops(rejecting: u64, accepting: u64, seconds: &[u64]) -> bool {
        let mut duplicates = Duplicates::default();
        let began = Instant::now();
        let mut now = began;
        for second in seconds {
            now = began + Duration::from_secs(*second);
            for node in 0..rejecting {
                duplicates.record_rejection(NodeId(node), Address::parse("copy:7201").unwrap(), now);
            }
        }
        let heard = (0..rejecting + accepting).map(|node| (NodeId(node), (node >= rejecting).then_some(now)));
        duplicates.displaced_by(&heard.collect(), now).is_some()
    }

    #[test]
    fn a_running_process_stops_only_if_half_of_its_peers_keep_rejecting_it() {
        let lasting = [0, 2, 4, 6];
        assert!(stops(2, 0, &lasting) && stops(1, 1, &lasting));
        assert!(!stops(1, 3, &lasting) && !stops(0, 0, &lasting));
        assert!(!stops(2, 0, &[0, 2, 4]) && !stops(2, 0, &[0, 10, 20]), "a copy that is restarted again and again");
    }

    #[test]
    fn a_copy_is_reported_for_ten_minutes() {
        let mut duplicates = Duplicates::default();
        let now = Instant::now();
        duplicates.record_copy(Address::parse("copy:7201").unwrap(), now);
        assert!(duplicates.copy(now + REPORTED_FOR / 2).is_some() && duplicates.copy(now + REPORTED_FOR).is_none());
    }
}
