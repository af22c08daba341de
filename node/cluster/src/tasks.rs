//! All background loops of a member of a cluster, and where each may act. `node.rs` starts the servers.
//!
//! | loop | acts on | may change |
//! |---|---|---|
//! | `begin_metadata_group` | the first seed, once | begins the metadata group |
//! | `register`, `register_key`, `keep_directory` | every node | its own row and key in the metadata; where its peers are |
//! | `move_links` | every node | its own connections to the others: to TLS, while the cluster moves |
//! | `close_new_cluster` | **the metadata leader only** | raises the level and takes the rights of strangers in a cluster that formed with a secret, once |
//! | `watch_nodes`, `ask_peers`, `compare_clocks` | every node | only what this node knows; `ask_peers` stops one that was removed |
//! | `reconcile` | every node | creates, recovers and deletes its own replicas, as the metadata say; begins new Raft groups |
//! | `delete_old_records` | every node | finishes old segments; as leader: log start (*trim* entry), producers (*expiry* entry) |
//! | `watch_space`, `restart_after_shortages`, `repair_damage` | every node | its own replicas: restarts them, mends their files |
//! | `forget_tombstones` | every node | tombstones of its own deleted replicas |
//! | `remove_orphan_learners` | leaders of partitions | learners that belong to no move |
//! | `write_committed_marks` | every node | its own marks and trimmed segments; stops a build that is too old for the metadata |
//! | `elect_leaders`, `balance_leadership` | every node | who leads its partitions; the metadata leader, if drained or leaving |
//! | `plan_moves`, `drive_moves` | **the metadata leader only** | moves, leaving nodes, metadata level, the cluster's own topics |
//! | `keep_certificate`, `keep_client_authorities` | every node | the certificate that it shows to clients, and whose it takes |
//! | `keep_authority` | **the metadata leader only** | the cluster's certificate authority, once |
//! | `seal_peers` | **the metadata leader only** | that the nodes speak only with those whose keys are known |
//! | `send_noted` | every node | the topic of the audit: what clients of this node did |
//! | `move_changes` | **the metadata leader only** | the same topic: records of changes, which the metadata then forget |
//! | `keep_metadata_voters` | **the metadata leader only** | members of the metadata group |

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use quorate_raft::Role;
use tokio::{
    task::JoinSet,
    time::{Instant, Interval, MissedTickBehavior, interval_at},
};

use super::{
    Cluster, Member,
    entry::{closing, forming},
    leadership, member, planner, replicas,
    watch::{clocks, detector, peer_status},
};
use crate::{audit, certificates, peers};

/// Starts all loops of the table above. They end when `tasks` is shut down.
pub(crate) fn start_all(tasks: &mut JoinSet<()>, cluster: &Arc<Cluster>, member: &Arc<Member>) {
    tasks.spawn(forming::begin_metadata_group(cluster.clone(), member.rpc.clone()));
    tasks.spawn(closing::close_new_cluster(member.clone()));
    tasks.spawn(member::register(member.clone()));
    tasks.spawn(member::register_key(member.clone()));
    tasks.spawn(peers::move_links(member.clone()));
    tasks.spawn(member::keep_directory(member.clone()));
    tasks.spawn(detector::watch_nodes(member.clone()));
    tasks.spawn(peer_status::ask_peers(member.clone()));
    tasks.spawn(clocks::compare_clocks(member.clone()));
    tasks.spawn(replicas::reconciler::reconcile(member.clone()));
    tasks.spawn(replicas::upkeep::delete_old_records(member.clone()));
    tasks.spawn(replicas::upkeep::watch_space(member.clone()));
    tasks.spawn(replicas::shortages::restart_after_shortages(member.clone()));
    tasks.spawn(replicas::upkeep::repair_damage(member.clone()));
    tasks.spawn(replicas::tombstones::forget_tombstones(member.clone()));
    tasks.spawn(replicas::orphan_learners::remove_orphan_learners(member.clone()));
    tasks.spawn(member::write_committed_marks(member.clone()));
    tasks.spawn(leadership::elections::elect_leaders(member.clone()));
    tasks.spawn(leadership::balance::balance_leadership(member.clone()));
    tasks.spawn(planner::plan::plan_moves(member.clone()));
    tasks.spawn(planner::mover::drive_moves(member.clone()));
    tasks.spawn(planner::voters::keep_metadata_voters(member.clone()));
    tasks.spawn(planner::sealing::seal_peers(member.clone()));
    tasks.spawn(certificates::keep_certificate(member.clone()));
    tasks.spawn(certificates::keep_client_authorities(member.clone()));
    tasks.spawn(certificates::keep_authority(member.clone()));
    tasks.spawn(audit::send_noted(member.clone()));
    tasks.spawn(audit::move_changes(member.clone()));
}

/// A timer for a loop. It ticks at once, then with each period. Ticks that were missed are left out, so that a slow turn is not
/// followed by a burst.
///
/// The timers of all loops tick at the same moments, as far as their periods allow. An idle node then wakes up once for many of them,
/// and a wake-up costs more than what most loops do.
pub(crate) fn every(period: Duration) -> Interval {
    let mut ticks = interval_at(last_tick(period), period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

/// The last moment at which timers with this period have ticked.
pub(crate) fn last_tick(period: Duration) -> Instant {
    static BEGUN: OnceLock<Instant> = OnceLock::new();
    let begun = *BEGUN.get_or_init(Instant::now);
    let periods = begun.elapsed().as_nanos() / period.as_nanos().max(1);
    begun + period * u32::try_from(periods).unwrap_or(0)
}

/// A timer that ticks only while this node leads the metadata group.
#[derive(Debug)]
pub(crate) struct LeaderTicks {
    ticks: Interval,
    led: bool,
}

/// Whether this node led at the previous tick of [`LeaderTicks`], too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leadership {
    /// The node has become the leader since the last tick: what a loop remembers may be outdated.
    Begun,
    /// The node still leads.
    Continued,
}

impl LeaderTicks {
    pub(crate) fn new(period: Duration) -> Self {
        Self { ticks: every(period), led: false }
    }

    /// Waits for the next tick at which this node leads the metadata group.
    pub(crate) async fn tick(&mut self, member: &Member) -> Leadership {
        loop {
            self.ticks.tick().await;
            let leads = member.metadata.raft().status().role == Role::Leader;
            let led = std::mem::replace(&mut self.led, leads);
            if leads {
                return if led { Leadership::Continued } else { Leadership::Begun };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn loops_that_began_at_different_times_tick_at_the_same_moments() {
        let (short, long) = (Duration::from_millis(10), Duration::from_millis(40));
        let mut often = every(short);
        tokio::time::sleep(short / 2).await;
        let mut rarely = every(long);
        rarely.tick().await;
        let together = rarely.tick().await;
        let mut last = often.tick().await;
        while last < together {
            last = often.tick().await;
        }
        assert_eq!((last - together).as_nanos() % short.as_nanos(), 0);
    }
}
