//! The rules of all directed links. Several faults may set rules for the same link.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};

use super::{MemoryStream, Rule, connection::Connection};

/// Stands for all clients, in place of a node's number.
pub const CLIENTS: u64 = 0;

/// A direction between two nodes, or between a node and the clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    /// The sender.
    pub from: u64,
    /// The receiver.
    pub to: u64,
}

impl Link {
    /// Returns the opposite direction.
    #[must_use]
    pub fn reversed(self) -> Self {
        Self { from: self.to, to: self.from }
    }
}

/// The links of a cluster. Without rules, all bytes pass at once.
#[derive(Debug, Default)]
pub struct Links {
    state: Mutex<State>,
    changed: Notify,
    /// The node that listens or last listened on each port, and the queue of its new connections.
    pub(super) ports: Mutex<BTreeMap<u16, (u64, mpsc::Sender<MemoryStream>)>>,
}

#[derive(Debug, Default)]
struct State {
    /// The rules of each fault.
    faults: BTreeMap<u64, Vec<(Link, Rule)>>,
    /// The most severe rule of each link that has any.
    rules: BTreeMap<Link, Rule>,
    /// The directions in which no connection can be opened.
    blocked: Vec<Link>,
    connections: Vec<Weak<Connection>>,
    opened_count: u64,
}

impl Links {
    /// Applies rules until [`heal`](Self::heal) is called with the same number.
    pub fn install(&self, fault: u64, rules: Vec<(Link, Rule)>) {
        self.change(|faults| faults.entry(fault).or_default().extend(rules));
    }

    /// Ends the rules of a fault. Rules of other faults stay.
    pub fn heal(&self, fault: u64) {
        self.change(|faults| drop(faults.remove(&fault)));
    }

    /// Returns true if a fault has rules.
    #[must_use]
    pub fn is_installed(&self, fault: u64) -> bool {
        self.state.lock().faults.contains_key(&fault)
    }

    /// Resets every connection that uses one of these links in either direction.
    pub fn reset(&self, links: &[Link]) {
        let uses = |link: Link| links.contains(&link) || links.contains(&link.reversed());
        self.connections().iter().filter(|connection| uses(connection.link)).for_each(|connection| connection.reset());
    }

    /// Drops the attempts to connect in exactly these directions, as a firewall does. Resets the existing connections.
    pub fn set_firewall(&self, blocked: &[Link]) {
        self.state.lock().blocked = blocked.to_vec();
        self.reset(blocked);
        self.changed.notify_waiters();
    }

    /// Returns the current rule of a link.
    #[must_use]
    pub fn rule(&self, link: Link) -> Rule {
        self.state.lock().rules.get(&link).copied().unwrap_or_default()
    }

    /// Waits while either direction holds or drops bytes.
    ///
    /// # Errors
    /// If a direction has dropped the connection attempt.
    pub async fn until_open(&self, link: Link) -> io::Result<()> {
        let mut is_lost = false;
        loop {
            let changed = self.changed.notified();
            let is_blocked = self.state.lock().blocked.contains(&link);
            match self.rule(link).max(self.rule(link.reversed())) {
                _ if is_blocked => is_lost = true,
                Rule::Drop => is_lost = true,
                Rule::Hold => {}
                _ if is_lost => return Err(io::ErrorKind::ConnectionReset.into()),
                _ => return Ok(()),
            }
            changed.await;
        }
    }

    /// Opens a connection. Returns the end of `link.from`, and that of `link.to`.
    #[must_use]
    pub fn open(&self, link: Link) -> (MemoryStream, MemoryStream) {
        let mut state = self.state.lock();
        state.opened_count += 1;
        let rules = [link, link.reversed()].map(|link| state.rules.get(&link).copied().unwrap_or_default());
        let connection = Arc::new(Connection::new(link, rules, state.opened_count));
        state.connections.retain(|connection| connection.strong_count() > 0);
        state.connections.push(Arc::downgrade(&connection));
        connection.ends()
    }

    /// Closes the ends that a node holds, as when its machine goes down.
    pub(super) fn disconnect(&self, node: u64) {
        self.connections().iter().for_each(|connection| connection.close_ends_of(node));
    }

    fn connections(&self) -> Vec<Arc<Connection>> {
        self.state.lock().connections.iter().filter_map(Weak::upgrade).collect()
    }

    fn change(&self, change: impl FnOnce(&mut BTreeMap<u64, Vec<(Link, Rule)>>)) {
        {
            let State { faults, rules, .. } = &mut *self.state.lock();
            change(faults);
            rules.clear();
            for (link, rule) in faults.values().flatten() {
                let current = rules.entry(*link).or_default();
                *current = (*current).max(*rule);
            }
        }
        for connection in self.connections() {
            connection.set_rules(|link| self.rule(link));
        }
        self.changed.notify_waiters();
    }
}
