//! The rule of one current connection, for Kafka producers whose requests do not name their transaction.
//!
//! A delayed request of such a producer could take effect in its next transaction. But a connection is ordered, and a
//! delayed request is on one that its client has given up. So a request on another connection than the current one
//! counts only if that connection was opened after the producer's last accepted request.

use std::collections::HashMap;

/// The number of producers from which on all are forgotten. Each then has to reconnect once.
const PRODUCERS_MAX: usize = 200_000;

/// The position of a request among the events of one node. These numbers are not times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// The event of accepting its connection.
    pub opened: u64,
    /// The event of its own arrival.
    pub arrived: u64,
}

/// The last accepted request of each producer. It is kept only in memory.
#[derive(Clone, Debug, Default)]
pub struct ConnectionOrder {
    /// The event from which on this coordinator has seen all accepted requests.
    since: u64,
    last: HashMap<i64, Arrival>,
}

impl ConnectionOrder {
    /// Forgets all producers, because another node may have accepted requests. Only connections that are opened after
    /// the event `now` count.
    pub fn restart(&mut self, now: u64) {
        *self = Self { since: now, last: HashMap::new() };
    }

    /// Accepts a request, unless its connection may have been given up.
    pub(crate) fn admit(&mut self, producer_id: i64, arrival: Arrival) -> bool {
        let is_current = match self.last.get(&producer_id) {
            Some(last) => arrival.opened == last.opened || arrival.opened > last.arrived,
            None => arrival.opened > self.since,
        };
        #[cfg(feature = "planted-bugs")]
        let is_current = is_current || quorate_planted_bugs::PlantedBug::StaleConnectionAccepted.is_planted();
        if is_current {
            self.accept(producer_id, arrival);
        }
        is_current
    }

    /// Makes the connection of a request the current one.
    pub(crate) fn accept(&mut self, producer_id: i64, arrival: Arrival) {
        if self.last.len() >= PRODUCERS_MAX {
            self.restart(arrival.arrived);
        }
        self.last.insert(producer_id, arrival);
    }

    /// Lets only those connections of a producer count that are opened after the event `now`.
    pub(crate) fn bar(&mut self, producer_id: i64, now: u64) {
        self.accept(producer_id, Arrival { opened: now, arrived: now });
    }
}
