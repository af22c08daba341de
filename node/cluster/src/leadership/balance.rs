//! Balances leadership: each node transfers the leadership of partitions that another node should lead, a few at a
//! time.
//!
//! The preferred leader of a partition is a pure function of the metadata and the set of fit nodes
//! ([`prefer_leaders`]), so nodes with the same view agree without exchanging messages. Only a drained, leaving or
//! unfit node transfers leadership without waiting for a stable cluster.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};

use futures::future::join_all;
use quorate_cluster_config::{GroupId, NodeId, PartitionId, ReplicaId, TopicName};
use quorate_metadata::{MetadataState, prefer_leaders};
use quorate_protocol::ReplicaRole;
use quorate_raft::{PartitionReplica, every};

use super::transfer::{LAG_MAX, Resignation, STILL_LEADS};
use crate::{JoinedNode, peers::Fitness};

/// The interval of the loop.
const INTERVAL: Duration = Duration::from_secs(1);
/// The time for which the nodes that may lead must be unchanged before leadership is balanced.
const STABLE_FOR: Duration = Duration::from_secs(5);
/// The minimum time that a node leads a partition before it transfers leadership for balance. Otherwise nodes with
/// different views could pass it back and forth indefinitely.
const HELD_MIN: Duration = Duration::from_secs(10);
/// The number of leadership transfers for balance per iteration, or the share of this node's replicas if that is more.
const TRANSFERS_AT_ONCE: usize = 2;
const REPLICAS_PER_TRANSFER: usize = 100;

/// The number of iterations for which a new topic is left out of the balance. Short-lived topics would keep changing
/// the preferred leaders of the others.
const YOUNG_FOR: usize = 10;
/// The time without a new topic after which coordinators move to even out other partitions. A move interrupts Kafka's
/// group members.
const COORDINATORS_STAY_FOR: Duration = Duration::from_secs(30);

/// The least time between two computations of the preferred leaders, for each partition, unless the nodes have changed.
/// While replicas move, the placement changes all the time.
const PAUSE_PER_PARTITION: Duration = Duration::from_micros(400);

/// The preferred leaders, with the inputs from which they were computed.
struct Preferred {
    state: Arc<MetadataState>,
    /// The nodes that may lead.
    eligible: Vec<NodeId>,
    /// The log index at which the newest of the included topics was created.
    newest_topic: Option<u64>,
    leaders: BTreeMap<PartitionId, NodeId>,
    computed_at: Instant,
}

impl Preferred {
    fn is_recent(&self) -> bool {
        self.computed_at.elapsed() < PAUSE_PER_PARTITION * u32::try_from(self.leaders.len()).unwrap_or(u32::MAX)
    }
}

/// A leader replica on this node.
struct Led {
    partition: PartitionId,
    since: Instant,
}

/// The leader replicas on this node. They are visited only after a change of roles or of the preferred leaders.
#[derive(Default)]
struct Leaders {
    /// The version of the statuses at the last change of a role.
    version: Option<u64>,
    all: BTreeMap<ReplicaId, Led>,
    /// Those whose preferred leader is on another node; `None` if they must be searched again.
    misplaced: Option<Vec<ReplicaId>>,
}

impl Leaders {
    fn update(&mut self, joined: &JoinedNode) {
        let (version, statuses) = joined.replicas.with_status_log(|log| (log.state_version(), log.replicas().clone()));
        if self.version.replace(version) == Some(version) {
            return;
        }
        let led = statuses.iter().filter(|status| status.role == ReplicaRole::Leader).map(|status| {
            let since = self.all.get(&status.replica).map_or_else(Instant::now, |led| led.since);
            (status.replica, Led { partition: status.partition, since })
        });
        self.all = led.collect();
        self.misplaced = None;
    }

    fn misplaced(&mut self, us: NodeId, preferred: &Preferred) -> impl Iterator<Item = (ReplicaId, &Led)> {
        let is_misplaced = |led: &Led| preferred.leaders.get(&led.partition).is_some_and(|node| *node != us);
        let search = || self.all.iter().filter(|(_, led)| is_misplaced(led)).map(|(replica, _)| *replica).collect();
        self.misplaced.get_or_insert_with(search).iter().filter_map(|replica| Some((*replica, self.all.get(replica)?)))
    }
}

/// Transfers the leadership of partitions that other nodes should lead, until this node stops.
pub(crate) async fn balance_leadership(joined: Arc<JoinedNode>) {
    let mut seen_eligible = Vec::new();
    let mut eligible_since = Instant::now();
    let mut applied_ends = VecDeque::new();
    let mut preferred_before: Option<Preferred> = None;
    let mut leaders = Leaders::default();
    let mut resignation: Option<Resignation> = None;
    let mut turn = 0_usize;
    let mut newest_topic = None;
    let mut newest_topic_seen_at = Instant::now();
    let mut ticks = every(INTERVAL);
    loop {
        ticks.tick().await;
        joined.relieve_damaged_leaders().await;
        let applied_end = *joined.metadata.applied_end().borrow();
        let state = joined.metadata.state();
        let loads = state.loads(&joined.fittest(joined.live_nodes()));
        let eligible: Vec<NodeId> =
            loads.iter().filter(|load| load.live && load.takes_leaders).map(|load| load.node).collect();
        if seen_eligible != eligible {
            seen_eligible = eligible.clone();
            eligible_since = Instant::now();
        }
        if applied_ends.front() != Some(&applied_end) {
            let created_at = state.topics().map(|topic| topic.created_at).max();
            if created_at > newest_topic {
                newest_topic = created_at;
                newest_topic_seen_at = Instant::now();
            }
        }
        applied_ends.push_front(applied_end);
        applied_ends.truncate(YOUNG_FOR);
        leaders.update(&joined);
        let Some(us) = state.node(joined.identity.node) else { continue };
        // A node whose storage does not work cannot wait for transfers: see `healing/monitor.rs`.
        let is_unfit = (Fitness::NoArchive..=Fitness::Full).contains(&joined.healing.fitness());
        let is_retiring = us.drained || us.leaving.is_some();
        if !is_retiring && joined.healing.has_just_filled_up.load(Relaxed) {
            continue;
        }
        #[cfg(feature = "planted-bugs")]
        if is_unfit && quorate_planted_bugs::PlantedBug::UnfitLeaderStays.is_planted() {
            continue;
        }
        let to_lead_nothing = is_retiring || is_unfit;
        if !us.drained {
            joined.task_conditions.set(STILL_LEADS, None);
        }
        if !to_lead_nothing {
            resignation = None;
            if eligible_since.elapsed() < STABLE_FOR {
                continue;
            }
        }
        let young_from = applied_ends.back().copied().filter(|_| !to_lead_nothing).unwrap_or(applied_end);
        let newest_included = match newest_topic {
            Some(newest) if newest >= young_from => {
                state.topics().map(|topic| topic.created_at).filter(|created_at| *created_at < young_from).max()
            }
            newest => newest,
        };
        let still_holds =
            |before: &Preferred| before.newest_topic == newest_included && state.has_same_placement(&before.state);
        let is_kept = |before: &Preferred| before.eligible == eligible && (still_holds(before) || before.is_recent());
        let preferred = match preferred_before.take().filter(is_kept) {
            Some(preferred) => preferred,
            None => {
                leaders.misplaced = None;
                let leaders = prefer(&joined, young_from).await;
                Preferred {
                    state: state.clone(),
                    eligible,
                    newest_topic: newest_included,
                    leaders,
                    computed_at: Instant::now(),
                }
            }
        };
        let preferred = &*preferred_before.insert(preferred);
        if to_lead_nothing {
            resignation
                .get_or_insert_default()
                .advance(&joined, us, &joined.replicas.leading(), &preferred.leaders)
                .await;
            continue;
        }
        // Other nodes may have a newer result, and would pass the leadership back.
        if !still_holds(preferred) {
            continue;
        }
        let groups = state
            .topic_named(&TopicName::consumer_groups())
            .filter(|_| newest_topic_seen_at.elapsed() < COORDINATORS_STAY_FOR);
        let staying = groups.filter(|topic| {
            joined.replicas.led_sizes().get(&topic.id).map_or(0, |size| size.partitions)
                <= topic.partitions.len().div_ceil(preferred.eligible.len().max(1))
        });
        let is_due = |led: &Led| {
            preferred.leaders.get(&led.partition).is_some_and(|node| {
                joined.fitness_of(*node) == Fitness::Fit
                    && !joined.is_indexing(*node, GroupId::Partition(led.partition))
            }) && state.move_of(led.partition).is_none()
                && staying.is_none_or(|topic| topic.id != led.partition.topic)
                && led.since.elapsed() >= HELD_MIN
        };
        let due = leaders.misplaced(us.id, preferred).filter(|(_, led)| is_due(led));
        let due = due.filter_map(|(replica, _)| joined.replicas.running(replica));
        let mut moves = better_led_elsewhere(&joined, due, &preferred.leaders);
        // Rotate the starting point, so that followers that always lag do not block the others.
        let from = turn % moves.len().max(1);
        moves.rotate_left(from);
        // On a starved node, many transfers at once would time out, and each would cost an election.
        let share = joined.replicas.count() / REPLICAS_PER_TRANSFER;
        let count = if joined.delays.is_starved() { TRANSFERS_AT_ONCE } else { TRANSFERS_AT_ONCE.max(share) };
        moves.truncate(count);
        turn = turn.wrapping_add(count);
        join_all(moves.iter().map(|(replica, to)| async move {
            let moved = replica.raft().hand_over_if_it_keeps_up(*to).await;
            tracing::debug!(group = %replica.raft().group_id(), %to, moved, "leadership transfer finished");
        }))
        .await;
    }
}

/// Computes the preferred leader of each partition of the topics created before a log index. This is slow with many
/// partitions, so it runs on a blocking thread.
pub(super) async fn prefer(joined: &Arc<JoinedNode>, created_before: u64) -> BTreeMap<PartitionId, NodeId> {
    let joined = joined.clone();
    let prefer = move || {
        let state = joined.metadata.state();
        let mut placed = state.placed();
        placed.retain(|placed| {
            state.topic(placed.partition.topic).is_some_and(|topic| topic.created_at < created_before)
        });
        let leaders = prefer_leaders(&placed, &state.loads(&joined.fittest(joined.live_nodes())));
        placed.iter().zip(leaders).filter_map(|(placed, leader)| Some((placed.partition, leader?))).collect()
    };
    tokio::task::spawn_blocking(prefer).await.unwrap_or_default()
}

/// Returns the replicas of `led` whose preferred leader is on another node and is ready, each with that successor.
pub(super) fn better_led_elsewhere(
    joined: &JoinedNode,
    led: impl Iterator<Item = Arc<PartitionReplica>>,
    preferred: &BTreeMap<PartitionId, NodeId>,
) -> Vec<(Arc<PartitionReplica>, ReplicaId)> {
    let state = joined.metadata.state();
    let statuses = joined.peer_statuses.up();
    let ready = |node: NodeId, replica: ReplicaId| {
        let status =
            statuses.get(&node).filter(|status| !status.low_on_disk).and_then(|status| status.replicas.get(replica));
        status.is_some_and(|status| status.role == ReplicaRole::Follower && status.failure.is_none())
    };
    let better = led.filter_map(|replica| {
        let GroupId::Partition(id) = replica.raft().group_id() else { return None };
        let node = preferred.get(&id).copied().filter(|node| *node != joined.identity.node)?;
        let assignments = state.topic(id.topic)?.partitions.get(id.index as usize)?;
        let follower = assignments.iter().find(|assignment| assignment.node == node)?.replica;
        let keeps_up = replica.raft().lag_of(follower).is_some_and(|lag| lag <= LAG_MAX);
        (keeps_up && ready(node, follower)).then_some((replica, follower))
    });
    better.collect()
}
