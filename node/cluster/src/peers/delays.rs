//! The measured delays of the network and of this node's CPU, and the timeouts that follow from them.
//!
//! The timeout constants of a node apply to near nodes with idle CPUs. A short one that waits for another
//! node must be passed through [`Delays::extended`] or [`Delays::with_round_trips`].

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use parking_lot::RwLock;
use quorate_cluster_config::NodeId;
use tokio::time::Instant;

/// A node whose tasks run later than this on average is overloaded. A request passes through about ten tasks on the two
/// nodes.
const LATENESS_TOLERATED: Duration = Duration::from_millis(25);
/// The greatest factor by which an overloaded node extends its timeouts.
pub(crate) const EXTENSION_MAX: u32 = 8;
/// The longest round trip that counts as distance. A node that responds later is slow, and timeouts do not follow it
/// further.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(500);
/// A request may take four round trips to connect with TLS, one for itself, and one for the majority that it waits for.
const ROUND_TRIPS_PER_REQUEST: u32 = 6;
/// No time is extended beyond this.
const EXTENDED_MAX: Duration = Duration::from_secs(10);
/// The current round trip of a link is the shortest of this many, so that one late response changes nothing.
const RECENT_RESPONSES: usize = 4;
/// The usual round trip of a link is the shortest in the current period of this length and in the one before it.
const USUAL_PERIOD: Duration = Duration::from_secs(5 * 60);

/// The round trips to one node.
#[derive(Debug)]
struct Link {
    recent: VecDeque<Duration>,
    period_began: Instant,
    shortest_in_period: Duration,
    shortest_before: Duration,
}

impl Link {
    fn new(now: Instant) -> Self {
        Self {
            recent: VecDeque::with_capacity(RECENT_RESPONSES),
            period_began: now,
            shortest_in_period: ROUND_TRIP_MAX,
            shortest_before: ROUND_TRIP_MAX,
        }
    }

    fn record(&mut self, time: Duration, now: Instant) {
        let time = time.min(ROUND_TRIP_MAX);
        if self.recent.len() == RECENT_RESPONSES {
            self.recent.pop_front();
        }
        self.recent.push_back(time);
        if now >= self.period_began + USUAL_PERIOD {
            self.period_began = now;
            self.shortest_before = std::mem::replace(&mut self.shortest_in_period, time);
        }
        self.shortest_in_period = self.shortest_in_period.min(time);
    }

    fn current(&self) -> Duration {
        self.recent.iter().copied().min().unwrap_or_default()
    }

    fn usual(&self) -> Duration {
        self.shortest_in_period.min(self.shortest_before)
    }
}

#[derive(Debug, Default)]
struct Measured {
    /// The moving average of the time that this node's tasks wait for a CPU.
    lateness: Duration,
    links: BTreeMap<NodeId, Link>,
    /// The longest current round trip to a node that is not suspected.
    farthest: Duration,
    /// The longest usual one.
    distance: Duration,
    /// The time by which the round trips to most of those nodes exceed their usual ones.
    congestion: Duration,
}

impl Measured {
    /// Extends a time by a delay of the network, and while this node is overloaded. The others probably are too, and
    /// retries would add to the load.
    fn extend(&self, time: Duration, network: Duration) -> Duration {
        let factor = self.lateness.div_duration_f64(LATENESS_TOLERATED).max(1.0);
        (time.min(EXTENDED_MAX).mul_f64(factor) + network).min(EXTENDED_MAX).max(time)
    }
}

/// The delays that this node has measured.
#[derive(Debug, Default)]
pub struct Delays(RwLock<Measured>);

impl Delays {
    /// Records how late a timer of this node has run.
    pub(crate) fn record_lateness(&self, late: Duration) {
        let late = late.min(LATENESS_TOLERATED * EXTENSION_MAX);
        let average = &mut self.0.write().lateness;
        // It falls more slowly than it rises, because load comes in bursts.
        let weight = if late > *average { 2 } else { 6 };
        *average = (*average * (weight - 1) + late) / weight;
    }

    /// Records the time from a request on an open connection to its response.
    pub(crate) fn record_round_trip(&self, node: NodeId, time: Duration, now: Instant) {
        self.0.write().links.entry(node).or_insert_with(|| Link::new(now)).record(time, now);
    }

    /// Forgets all but these nodes, and finds the farthest. A node that was slow before it died must not delay its own
    /// failover.
    pub(crate) fn update(&self, nodes: &BTreeSet<NodeId>, suspects: &BTreeSet<NodeId>) {
        let mut measured = self.0.write();
        measured.links.retain(|node, _| nodes.contains(node));
        let live = measured.links.iter().filter(|(node, _)| !suspects.contains(node));
        let mut excess: Vec<_> = live.clone().map(|(_, link)| link.current().saturating_sub(link.usual())).collect();
        let distance = live.clone().map(|(_, link)| link.usual()).max().unwrap_or_default();
        measured.farthest = live.map(|(_, link)| link.current()).max().unwrap_or_default();
        measured.distance = distance;
        excess.sort_unstable();
        measured.congestion = excess.get(excess.len().saturating_sub(1) / 2).copied().unwrap_or_default();
    }

    /// Returns the longest current round trip to a node that is not suspected.
    pub fn farthest(&self) -> Duration {
        self.0.read().farthest
    }

    /// Returns the part of that round trip that distance explains.
    pub fn distance(&self) -> Duration {
        self.0.read().distance
    }

    /// Returns true if this node's tasks wait long for a CPU.
    pub(crate) fn is_starved(&self) -> bool {
        self.0.read().lateness > LATENESS_TOLERATED
    }

    /// Returns the time that requests to most nodes spend in queues, of the network or of those nodes.
    pub fn peer_congestion(&self) -> Duration {
        self.0.read().congestion
    }

    /// Returns the round trip that the distance of a node explains.
    pub(crate) fn usual(&self, node: NodeId) -> Duration {
        self.0.read().links.get(&node).map(Link::usual).unwrap_or_default()
    }

    /// Extends the timeout of a request to any node, which may need a new connection and a majority.
    pub fn extended(&self, timeout: Duration) -> Duration {
        self.with_round_trips(timeout, ROUND_TRIPS_PER_REQUEST)
    }

    /// Extends a time for the load of this node, and by this many round trips to the farthest node.
    pub fn with_round_trips(&self, time: Duration, count: u32) -> Duration {
        let measured = self.0.read();
        measured.extend(time, measured.farthest * count)
    }

    /// Like [`Delays::with_round_trips`], for one node.
    pub(crate) fn with_round_trips_to(&self, node: NodeId, time: Duration, count: u32) -> Duration {
        let measured = self.0.read();
        measured.extend(time, measured.links.get(&node).map(Link::current).unwrap_or_default() * count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEAR: NodeId = NodeId(2);
    const FAR: NodeId = NodeId(3);

    fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    fn respond(delays: &Delays, node: NodeId, time: Duration, now: Instant) {
        (0..RECENT_RESPONSES).for_each(|_| delays.record_round_trip(node, time, now));
        delays.update(&[NEAR, FAR].into(), &BTreeSet::new());
    }

    #[test]
    fn timeouts_follow_the_farthest_node_until_it_is_suspected() {
        let delays = Delays::default();
        assert_eq!(delays.extended(ms(1_000)), ms(1_000));
        respond(&delays, NEAR, ms(1), Instant::now());
        respond(&delays, FAR, ms(300), Instant::now());
        assert_eq!(delays.extended(ms(1_000)), ms(2_800));
        assert_eq!(delays.with_round_trips_to(NEAR, ms(500), 2), ms(502));
        assert_eq!([9_000, 60_000].map(|time| delays.extended(ms(time))), [EXTENDED_MAX, ms(60_000)]);
        delays.update(&[NEAR, FAR].into(), &[FAR].into());
        assert_eq!(delays.extended(ms(1_000)), ms(1_006));
    }

    #[test]
    fn only_a_new_delay_to_most_nodes_is_congestion() {
        let delays = Delays::default();
        let after = |node, time| {
            respond(&delays, node, ms(time), Instant::now());
            delays.peer_congestion().as_millis()
        };
        assert_eq!([after(NEAR, 1), after(FAR, 300), after(NEAR, 51), after(FAR, 330)], [0, 0, 0, 30]);
    }

    #[test]
    fn single_late_responses_extend_nothing_and_a_slow_node_only_up_to_a_limit() {
        let delays = Delays::default();
        for time in [1, 900, 900, 900] {
            delays.record_round_trip(NEAR, ms(time), Instant::now());
        }
        assert_eq!(delays.with_round_trips_to(NEAR, ms(0), 1), ms(1));
        delays.record_round_trip(NEAR, ms(900), Instant::now());
        assert_eq!(delays.with_round_trips_to(NEAR, ms(0), 1), ROUND_TRIP_MAX);
    }

    #[test]
    fn a_new_delay_counts_as_distance_only_after_it_has_lasted_for_a_whole_period() {
        let delays = Delays::default();
        let began = Instant::now();
        respond(&delays, FAR, ms(300), began);
        assert_eq!(delays.usual(FAR), ms(300), "it was never nearer");
        respond(&delays, NEAR, ms(1), began);
        for (periods, usual) in [(0, 1), (1, 1), (2, 300)] {
            respond(&delays, NEAR, ms(300), began + USUAL_PERIOD * periods);
            assert_eq!(delays.usual(NEAR), ms(usual), "{periods}");
        }
        (3..6).for_each(|periods| respond(&delays, NEAR, ms(900), began + USUAL_PERIOD * periods));
        assert_eq!(delays.usual(NEAR), ROUND_TRIP_MAX, "no node is that far away");
    }
}
