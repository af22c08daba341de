//! A fault that tests whether votes are durable: a voter loses power right after its vote and is asked again in the
//! same term.

use std::time::Duration;

use tokio::time::sleep;

use super::{Held, Injector};
use crate::{
    chaos::nemesis::targets::links,
    harness::NodeKind,
    proxy::{Link, Rule},
};

/// The time that the remaining nodes have to elect a leader.
const ELECTION: Duration = Duration::from_millis(1_500);

impl Injector<'_> {
    /// Kills `leader`, and holds the syncs of `voter` during the election. Then cuts the power of `voter` and all links
    /// of the nodes that it may have elected. `leader` and `voter` restart at once: they form a majority that may have
    /// forgotten the vote.
    pub(super) async fn lose_vote(
        &mut self,
        fault: u64,
        leader: u64,
        voter: u64,
        elected: &[u64],
    ) -> Result<(), String> {
        let both = [leader, voter];
        if self.take(fault, Held::Killed, &both, |held| held.is_none())?.len() < both.len() {
            self.held.retain(|_, (by, _)| *by != fault);
            return Err(format!("one of {both:?} is affected by another fault"));
        }
        let power_loss = self.node(voter).kind != NodeKind::Shipped;
        if power_loss {
            self.node(voter).hold_sync(true);
        }
        self.node(leader).kill_9();
        self.meanwhile(sleep(ELECTION)).await;
        let members: Vec<u64> = self.members.iter().copied().collect();
        let cut: Vec<(Link, Rule)> = [links(&members, elected, true), links(&members, elected, false)]
            .into_iter()
            .flatten()
            .map(|link| (link, Rule::Drop))
            .collect();
        let broken = self.cluster.break_links(fault, cut);
        self.node(voter).kill_9();
        if power_loss {
            self.node(voter).hold_sync(false);
        }
        self.release(fault);
        broken
    }
}
