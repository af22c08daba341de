//! Balances leadership: each node hands over the partitions that another node should lead, a few at a time.
//!
//! Which node should lead a partition is a pure function of the metadata and of which nodes are up ([`prefer_leaders`]), so nodes
//! with the same view agree without messages. Only a node that is drained or leaves hands over without waiting for a calm cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::join_all;
use quorate_cluster_config::{GroupId, NodeId, PartitionId, ReplicaId};
use quorate_metadata::prefer_leaders;
use quorate_protocol::ReplicaRole;
use quorate_raft::PartitionReplica;

use super::transfer::{LAG_MAX, Resignation, STILL_LEADS};
use crate::{Member, timer::every};

/// The interval of the loop.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long the set of live nodes and the metadata must not have changed before leadership is balanced.
const CALM: Duration = Duration::from_secs(5);
/// How long a node leads a partition before it hands it over for balance. Otherwise nodes with different views could pass it back
/// and forth without end.
const HELD_MIN: Duration = Duration::from_secs(10);
/// Partitions handed over for balance at each look.
const EVENED_AT_ONCE: usize = 2;

/// The live nodes and the end of the applied metadata. While both stay the same, the cluster is calm.
type Outlook = (BTreeSet<NodeId>, u64);

/// Hands over partitions that other nodes should lead, until this node stops.
pub(crate) async fn balance_leadership(member: Arc<Member>) {
    let mut seen: Option<(Outlook, Instant)> = None;
    let mut preferred_before: Option<(Outlook, BTreeMap<PartitionId, NodeId>)> = None;
    let mut led_since: BTreeMap<ReplicaId, Instant> = BTreeMap::new();
    let mut resignation: Option<Resignation> = None;
    let mut turn = 0_usize;
    let mut ticks = every(INTERVAL);
    loop {
        ticks.tick().await;
        let outlook = (member.live_nodes().into_iter().collect(), *member.metadata.applied_end().borrow());
        let since = match seen.take() {
            Some((before, since)) if before == outlook => since,
            _ => Instant::now(),
        };
        seen = Some((outlook.clone(), since));
        let led = member.replicas.leading();
        let led_before = std::mem::take(&mut led_since);
        let since_when = |replica: ReplicaId| led_before.get(&replica).copied().unwrap_or_else(Instant::now);
        led_since.extend(led.iter().map(|replica| replica.raft().id()).map(|replica| (replica, since_when(replica))));
        let state = member.metadata.state();
        let Some(us) = state.node(member.identity.node) else { continue };
        let to_lead_nothing = us.drained || us.leaving.is_some();
        if !to_lead_nothing {
            resignation = None;
            member.noted.set(STILL_LEADS, None);
            if since.elapsed() < CALM {
                continue;
            }
        }
        let preferred = match preferred_before.take() {
            Some((before, preferred)) if before == outlook => preferred,
            _ => prefer(&member).await,
        };
        if to_lead_nothing {
            resignation.get_or_insert_default().go_on(&member, us.drained, &led, &preferred).await;
            preferred_before = Some((outlook, preferred));
            continue;
        }
        let settled = |replica: &Arc<PartitionReplica>| {
            led_since.get(&replica.raft().id()).is_some_and(|since| since.elapsed() >= HELD_MIN)
        };
        let mut moves = better_led_elsewhere(&member, led.into_iter().filter(settled), &preferred);
        // Start elsewhere each time, so that followers that always lag do not block the others.
        let from = turn % moves.len().max(1);
        moves.rotate_left(from);
        moves.truncate(EVENED_AT_ONCE);
        turn = turn.wrapping_add(EVENED_AT_ONCE);
        join_all(moves.iter().map(|(replica, to)| async move {
            let moved = replica.raft().hand_over_if_it_keeps_up(*to).await;
            tracing::debug!(group = %replica.raft().group_id(), %to, moved, "handed over leadership");
        }))
        .await;
        preferred_before = Some((outlook, preferred));
    }
}

/// The node that should lead each partition. With many partitions that takes a while, so it runs on a blocking thread.
async fn prefer(member: &Arc<Member>) -> BTreeMap<PartitionId, NodeId> {
    let member = member.clone();
    let prefer = move || {
        let state = member.metadata.state();
        let placed = state.placed();
        let leaders = prefer_leaders(&placed, &state.loads(&member.live_nodes()));
        placed.iter().zip(leaders).filter_map(|(placed, leader)| Some((placed.partition, leader?))).collect()
    };
    tokio::task::spawn_blocking(prefer).await.unwrap_or_default()
}

/// The replicas of `led` that another node should lead instead, each with its successor, if that is ready.
fn better_led_elsewhere(
    member: &Member,
    led: impl Iterator<Item = Arc<PartitionReplica>>,
    preferred: &BTreeMap<PartitionId, NodeId>,
) -> Vec<(Arc<PartitionReplica>, ReplicaId)> {
    let state = member.metadata.state();
    let statuses = member.peer_statuses.up();
    let ready = |node: NodeId, replica: ReplicaId| {
        let fit = statuses.iter().filter(|status| status.node == node && !status.low_on_disk);
        fit.flat_map(|status| status.replicas.iter())
            .any(|status| status.replica == replica && status.role == ReplicaRole::Follower && status.failure.is_none())
    };
    let better = led.filter_map(|replica| {
        let GroupId::Partition(id) = replica.raft().group_id() else { return None };
        let node = preferred.get(&id).copied().filter(|node| *node != member.identity.node)?;
        let assignments = state.topic(id.topic)?.partitions.get(id.index as usize)?;
        let follower = assignments.iter().find(|assignment| assignment.node == node)?.replica;
        let keeps_up = replica.raft().lag_of(follower).is_some_and(|lag| lag <= LAG_MAX);
        (keeps_up && ready(node, follower)).then_some((replica, follower))
    });
    better.collect()
}
