//! When a node that closed clusters turn away gives up. Time is an argument.

use std::time::Duration;

use quorate_cluster_config::Address;
use tokio::time::Instant;

/// A node that has just started does not know of invitations yet, and turns everybody away.
const PATIENCE: Duration = Duration::from_secs(10);

/// Since when this node is turned away, round after round.
#[derive(Debug, Default)]
pub(super) struct TurnedAway(Option<Instant>);

impl TurnedAway {
    /// Notes a round, and the node that has turned this one away in it, if one has. Returns that node once it is time to give up.
    pub(super) fn note(&mut self, by: Option<&Address>, now: Instant) -> Option<Address> {
        let Some(by) = by else {
            self.0 = None;
            return None;
        };
        let since = *self.0.get_or_insert(now);
        (now - since >= PATIENCE).then(|| by.clone())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_node_gives_up_once_nobody_has_let_it_in_for_long() {
        let (mut turned_away, began, by) = (TurnedAway::default(), Instant::now(), Address::parse("node1:1").unwrap());
        let after = |seconds| began + Duration::from_secs(seconds);
        assert_eq!(turned_away.note(Some(&by), began), None);
        assert_eq!(turned_away.note(Some(&by), after(9)), None);
        assert_eq!(turned_away.note(None, after(10)), None, "it answered");
        assert_eq!(turned_away.note(Some(&by), after(11)), None);
        assert_eq!(turned_away.note(Some(&by), after(21)), Some(by));
    }
}
