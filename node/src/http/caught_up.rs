//! `/readyz?caught-up`: fails until every replica on this node has caught up with its leader once since startup.
//!
//! A rolling restart waits for this probe before it restarts the next node. Otherwise two replicas of a partition could
//! lag at the same time, and no majority would have the newest records. A replica that lags later does not fail the
//! probe, because that is no reason to keep clients away. Neither does a partition that remains leaderless: it has no
//! majority for the next restart to break.
//!
//! Once the probe has passed, the failure of another node does not change it. Kubernetes would take all pods out of
//! service.
//!
//! A node that has lost its disk returns with a new ID and no replicas, so nothing lags. It counts as caught up once
//! the previous node at its address has been removed from the cluster, or its replicas have been rebuilt
//! automatically. A new node may also replace one at another address, so it waits for each node that is down and has
//! replicas. Neither the removal nor the rebuild depends on readiness.

use std::time::Duration;

use quorate_cluster_config::NodeId;
use quorate_metadata::{Leaving, MetadataState};
use quorate_node_cluster::{JoinedNode, peers::ReplicaStatus};
use quorate_protocol::ReplicaRole;
use quorate_raft::GroupMembers;

/// The time after startup during which the node waits for its partitions to have leaders. It lets the other nodes
/// return after a power failure.
const LEADERS_WAIT: Duration = Duration::from_secs(120);
/// The time after startup during which a leader's settled offset may be older than this process, and so proves nothing.
const SETTLING_TIME: Duration = Duration::from_secs(5);

/// Returns the reason that a rolling restart must still wait for this node, if any.
pub(super) async fn missing(joined: &JoinedNode) -> Option<String> {
    if joined.startup.has_caught_up() {
        return None;
    }
    if !joined.replicas.all_started() || !joined.startup.has_current_metadata() {
        return unreached(joined)
            .or_else(|| Some("the node has not synchronized with its cluster since it started".to_owned()));
    }
    if let Some(why) =
        predecessor_remains(&joined.metadata.state(), joined.identity.node).or_else(|| replaced_remains(joined))
    {
        return Some(why);
    }
    // Nothing lags in a quiet cluster, even if no leader can send entries to this node.
    if let Some(why) = unreached(joined) {
        return Some(why);
    }
    let stays = joined.metadata.state().node(joined.identity.node).is_some_and(|row| row.leaving.is_none());
    if stays
        && lacks_a_vote(&joined.metadata.raft().members(), joined.identity.node, |node| {
            joined.peer_statuses.is_up(node)
        })
    {
        return Some("a change of the metadata voters is still in progress".to_owned());
    }
    // After a power failure that a node has not survived, some node must still become ready for clients.
    if let Some(why) = majority_at_risk(joined)
        && joined.has_peer_that_caught_up().await
    {
        return Some(why);
    }
    let own = joined.replicas.statuses();
    let view = joined.view();
    let uptime = joined.startup.began().elapsed();
    let lags = |own: &&ReplicaStatus| lags(own, view.replicas(own.partition).map(|(_, other)| other), uptime);
    match own.iter().filter(lags).count() {
        0 => {
            joined.startup.note_caught_up();
            None
        }
        count => Some(format!("{count} of {} replicas have not caught up with a leader yet", own.count())),
    }
}

/// Describes a node without which the next restart would cost the metadata or a partition its majority, if there is
/// any.
fn majority_at_risk(joined: &JoinedNode) -> Option<String> {
    let state = joined.metadata.state();
    let missing = Vec::from_iter(state.nodes().map(|row| row.id).filter(|node| !joined.stores_records(*node)));
    if missing.is_empty() {
        return None;
    }
    let voters = Vec::from_iter(joined.metadata.raft().members().voters.into_values());
    let partitions = state.topics().flat_map(|topic| &topic.partitions);
    let groups = partitions.map(|replicas| replicas.iter().map(|replica| replica.node));
    let at_risk = groups.filter(|group| has_bare_majority(group.clone(), &missing)).flatten();
    let voters_at_risk = if has_bare_majority(voters.iter().copied(), &missing) { voters } else { Vec::new() };
    let node = at_risk.chain(voters_at_risk).find(|node| missing.contains(node))?;
    Some(format!(
        "node {node} is down or cannot store records, so stopping another node would cost a majority: repair or remove \
         it first"
    ))
}

/// Returns true if a group has a majority without the missing nodes, but would lose it with one more.
fn has_bare_majority(group: impl ExactSizeIterator<Item = NodeId>, missing: &[NodeId]) -> bool {
    let majority = group.len() / 2 + 1;
    group.filter(|node| !missing.contains(node)).count() == majority
}

/// Describes a working node that cannot send entries to this one, if there is any.
fn unreached(joined: &JoinedNode) -> Option<String> {
    let other = joined.unreached_by()?;
    Some(format!(
        "node {other} has not connected to this node yet; if this lasts, check that it can resolve and reach the \
         advertised peer address"
    ))
}

/// Returns the remaining step for removing a previous node with the same address as `node`, if there is one.
fn predecessor_remains(state: &MetadataState, node: NodeId) -> Option<String> {
    let is_rebuilt =
        |old: NodeId| state.healing().rebuilds.contains_key(&old) && !state.is_shunned(old) && !state.carries(old);
    let predecessor = state.at_address_of(node).find(|row| !is_rebuilt(row.id))?;
    let old = predecessor.id;
    let next = if predecessor.leaving == Some(Leaving::Dead) {
        "`quorate cluster tasks` shows the progress".to_owned()
    } else {
        format!(
            "if its disk is only not mounted, mount it and restart this node; if its data is permanently lost, run \
             `quorate node remove {old} --dead`, after which that data cannot be used"
        )
    };
    Some(format!("node {old} previously had this address, and its replicas are not rebuilt yet: {next}"))
}

/// Returns the same for a node at another address that this node may replace.
fn replaced_remains(joined: &JoinedNode) -> Option<String> {
    let state = joined.metadata.state();
    let mut older =
        state.nodes().map(|row| row.id).filter(|node| joined.startup.is_new() && *node < joined.identity.node);
    let old = older.find(|node| !joined.peer_statuses.is_up(*node) && state.carries(*node))?;
    Some(format!(
        "this node is new, and node {old} is down with replicas that are not rebuilt yet: start it; if its data is \
         permanently lost, run `quorate node remove {old} --dead`, after which that data cannot be used"
    ))
}

/// Returns true if the next restart would cost the metadata group its majority only because `node` is not a voter yet.
/// A dead voter is removed before its replacement is added.
fn lacks_a_vote(members: &GroupMembers, node: NodeId, is_up: impl Fn(NodeId) -> bool) -> bool {
    #[cfg(feature = "planted-bugs")]
    if quorate_planted_bugs::PlantedBug::CaughtUpBeforeVoting.is_planted() {
        return false;
    }
    let live = members.voters.values().filter(|voter| is_up(**voter)).count();
    let is_at_risk = members.voters.len() >= 2 && 2 * live.saturating_sub(1) <= members.voters.len();
    members.joint || (is_at_risk && !members.voters.values().any(|voter| *voter == node))
}

/// Returns true if the query string contains `caught-up` or `caught-up=true`.
pub(super) fn is_requested(query: Option<&str>) -> bool {
    let asks = |parameter: &str| match parameter.split_once('=') {
        Some((name, value)) => name == "caught-up" && value != "false",
        None => parameter == "caught-up",
    };
    query.is_some_and(|query| query.split('&').any(asks))
}

/// Returns true if a replica is behind its leader's recent commit position. For a while after startup, a replica
/// without a leader also lags. `others` are the known replicas of its partition.
fn lags<'a>(replica: &'a ReplicaStatus, others: impl Iterator<Item = &'a ReplicaStatus>, uptime: Duration) -> bool {
    let leaders = others.chain([replica]).filter(|other| other.role == ReplicaRole::Leader);
    let required =
        |leader: &ReplicaStatus| if uptime < SETTLING_TIME { leader.high_watermark } else { leader.settled_offset };
    match replica.role {
        ReplicaRole::Failed | ReplicaRole::Unknown => true,
        // The replica is still being added, so no majority depends on it yet.
        ReplicaRole::Learner => false,
        ReplicaRole::Leader | ReplicaRole::Follower | ReplicaRole::Candidate => {
            let leader = leaders.max_by_key(|leader| leader.term);
            leader.map_or(uptime < LEADERS_WAIT, |leader| replica.log_end_offset < required(leader))
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_cluster_config::{PartitionId, ReplicaId, TopicId};

    use super::*;

    fn replica(index: u32, role: ReplicaRole, term: u64, offset: u64) -> ReplicaStatus {
        ReplicaStatus {
            replica: ReplicaId(u64::from(index)),
            partition: PartitionId { topic: TopicId(1), index },
            role,
            term,
            leader: None,
            high_watermark: offset,
            log_end_offset: offset,
            settled_offset: offset,
            log_start_offset: 0,
            log_bytes: 0,
            failure: None,
            in_doubt: false,
        }
    }

    fn lagging(own: &[ReplicaStatus], others: &[ReplicaStatus], uptime: Duration) -> usize {
        own.iter()
            .filter(|own| lags(own, others.iter().filter(|other| other.partition == own.partition), uptime))
            .count()
    }

    #[test]
    fn a_replica_has_caught_up_if_it_has_what_its_newest_leader_had_committed() {
        use ReplicaRole::{Candidate, Failed, Follower, Leader, Learner};
        let others = [replica(1, Leader, 3, 10), replica(1, Leader, 2, 20)];
        let lags = |own| lagging(&[own], &others, SETTLING_TIME) == 1;
        assert!(!lags(replica(1, Follower, 3, 10)) && lags(replica(1, Follower, 3, 9)));
        assert!(lags(replica(1, Failed, 3, 10)), "it has failed");
        assert!(!lags(replica(2, Leader, 1, 0)), "it leads itself");
        assert!(lags(replica(2, Candidate, 1, 0)), "nobody leads");
        assert!(!lags(replica(1, Learner, 3, 0)), "it is being added");
        assert_eq!(lagging(&[], &others, SETTLING_TIME), 0);
    }

    #[test]
    fn after_a_quick_restart_a_replica_needs_the_records_that_it_has_missed() {
        let leader = ReplicaStatus { settled_offset: 8, ..replica(1, ReplicaRole::Leader, 3, 10) };
        let others = [leader];
        let own = [replica(1, ReplicaRole::Follower, 3, 8)];
        assert_eq!([Duration::ZERO, SETTLING_TIME].map(|uptime| lagging(&own, &others, uptime)), [1, 0]);
    }

    #[test]
    fn a_partition_that_gets_no_leader_keeps_the_node_from_being_ready_only_for_a_while() {
        use ReplicaRole::{Candidate, Failed, Follower, Leader};
        let others = [replica(1, Leader, 3, 10)];
        let own = [replica(1, Follower, 3, 9), replica(2, Candidate, 1, 0), replica(3, Failed, 1, 0)];
        assert_eq!([SETTLING_TIME, LEADERS_WAIT].map(|uptime| lagging(&own, &others, uptime)), [3, 2]);
    }

    #[test]
    fn the_third_node_has_not_caught_up_before_it_votes_on_the_metadata() {
        let lacks = |voters: &[u64], joint| {
            let voters = voters.iter().map(|id| (ReplicaId(*id), NodeId(*id))).collect();
            lacks_a_vote(&GroupMembers { voters, joint, ..GroupMembers::default() }, NodeId(4), |node| {
                node != NodeId(9)
            })
        };
        assert!(lacks(&[1, 2], false) && lacks(&[1, 2, 4], true));
        assert!(lacks(&[1, 2, 9], false) && !lacks(&[1, 2, 3, 5, 9], false), "node 9 is down");
        assert!(!lacks(&[1, 2, 4], false) && !lacks(&[1, 2, 3], false) && !lacks(&[1, 4], false));
    }

    #[test]
    fn a_missing_node_matters_only_to_a_group_with_a_bare_majority() {
        let is_bare = |size, missing: u64| {
            has_bare_majority(
                Vec::from_iter((1..=size).map(NodeId)).into_iter(),
                &Vec::from_iter((1..=missing).map(NodeId)),
            )
        };
        assert!(is_bare(3, 1) && is_bare(4, 1) && is_bare(5, 2));
        assert!(!is_bare(3, 0) && !is_bare(5, 1), "it tolerates another failure");
        assert!(!is_bare(2, 1) && !is_bare(3, 2), "it has no majority to lose");
    }

    #[test]
    fn the_query_parameter_may_have_a_value() {
        let asked = ["caught-up", "a=b&caught-up=true", "caught-up="];
        assert!(asked.iter().all(|query| is_requested(Some(query))));
        assert!(!is_requested(None) && !is_requested(Some("caught-up=false")) && !is_requested(Some("caught-upon")));
    }
}
