//! Unsafe recovery of partitions that have lost a majority of their replicas: finds the surviving replicas from which
//! each could continue, and the data that would be lost.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::{join_all, try_join_all};
use quorate_cluster_config::{GroupId, NodeId, PartitionId, PartitionIndex, ReplicaId, TopicId};
use quorate_metadata::{Assignment, MetadataCommand, RecoverPartition};
use quorate_protocol::{ApiError, ErrorCode};

use crate::{
    JoinedNode,
    peers::{Findings, Survey},
};

/// The timeout for another node to list its replicas.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(2);
/// The first version of the peer protocol whose replicas may be incomplete, because it supports compaction.
const INCOMPLETE_SINCE: u16 = 14;

/// The remaining replicas of a partition, and whether it needs recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outlook {
    /// The partition.
    pub partition: PartitionId,
    /// True if it has a leader, or enough replicas to elect one. It then needs no recovery.
    pub has_majority: bool,
    /// The running replicas. The first is the best recovery candidate: intact and complete, with the longest log.
    pub survivors: Vec<Survey>,
    /// The replicas that were not found.
    pub missing: Vec<Assignment>,
}

impl Outlook {
    /// `known` lists the partition's replicas in the metadata, and `found` those that are running.
    fn new(partition: PartitionId, known: &[Assignment], found: &[Survey]) -> Self {
        // A replica that never joined the Raft group has no records.
        let has_joined = |survey: &Survey| survey.quorums.iter().any(|quorum| !quorum.is_empty());
        let is_known =
            |survey: &&Survey| has_joined(survey) && known.iter().any(|placed| placed.replica == survey.replica);
        let mut survivors: Vec<Survey> = found.iter().filter(is_known).cloned().collect();
        survivors.sort_by_key(|survey| (survey.damaged, Reverse(survey.tail), survey.replica));
        let there: BTreeSet<ReplicaId> = survivors.iter().map(|survey| survey.replica).collect();
        // A damaged replica counts only if all are damaged. Otherwise it leaves elections to the intact ones, and does
        // not vote for those with shorter logs.
        let all_damaged = survivors.iter().all(|survey| survey.damaged);
        let counts = |voter: &ReplicaId| {
            survivors.iter().any(|survey| survey.replica == *voter && (all_damaged || !survey.damaged))
        };
        let majority_of = |survey: &Survey| {
            let enough =
                |voters: &quorate_raft::Members| voters.keys().filter(|voter| counts(voter)).count() * 2 > voters.len();
            survey.quorums.iter().all(enough)
        };
        let has_majority = survivors.iter().any(|survey| survey.leader.is_some() || majority_of(survey));
        let missing = known.iter().filter(|placed| !there.contains(&placed.replica)).copied().collect();
        Self { partition, has_majority, survivors, missing }
    }

    /// Ranks the replicas that lack retained records after the complete ones, and reports them as damaged.
    fn demote(&mut self, incomplete: &BTreeSet<ReplicaId>) {
        self.survivors.iter_mut().for_each(|survey| survey.damaged |= incomplete.contains(&survey.replica));
        self.survivors.sort_by_key(|survey| survey.damaged);
    }
}

impl JoinedNode {
    /// Returns those of these replicas that lack retained records, and logs the offsets. A replica of a compacted
    /// partition does so from the installation of a snapshot until it has caught up.
    pub(crate) fn incomplete_replicas(&self, mut replicas: Vec<ReplicaId>) -> Vec<ReplicaId> {
        replicas.retain(|id| {
            let Some(replica) = self.replicas.running(*id) else { return false };
            let offsets = replica.missing_offsets();
            if !offsets.is_empty() {
                tracing::warn!(replica = %id, group = %replica.raft().group_id(), ?offsets,
                    "this replica is incomplete: a recovery from it loses the records at these offsets");
            }
            !offsets.is_empty()
        });
        replicas
    }

    /// Lists the running replicas of these partitions on this node.
    pub(crate) fn survey(&self, partitions: &[PartitionId]) -> Findings {
        let wanted: BTreeSet<PartitionId> = partitions.iter().copied().collect();
        let node = self.identity.node;
        let suspects = self.detector.suspects();
        let leader = |replica: &quorate_raft::RaftReplica| {
            let ballot = replica.ballot();
            let leads = ballot.is_elected() && ballot.node().is_some_and(|leader| !suspects.contains(&leader));
            ballot.node().filter(|_| leads && self.detector.reaches_majority(node, &ballot.quorums))
        };
        let is_wanted = |replica: &quorate_raft::RaftReplica| matches!(replica.group_id(), GroupId::Partition(partition) if wanted.contains(&partition));
        let unclear = match self.replicas.all_started() && !self.replicas.opens_any(&wanted) {
            true => {
                let running = self.replicas.all_running();
                let mut ours = running.iter().map(|replica| replica.raft()).filter(|replica| is_wanted(replica));
                let out_of_space = ours.find(|replica| replica.status().storage_full);
                out_of_space
                    .map(|replica| format!("its replica {} has stopped because it ran out of disk space", replica.id()))
            }
            false => Some("it is still opening its replicas".to_owned()),
        };
        let look = |replica: &Arc<quorate_raft::PartitionReplica>| {
            let GroupId::Partition(partition) = replica.raft().group_id() else { return None };
            let status = replica.raft().status();
            (wanted.contains(&partition) && status.failure.is_none()).then(|| Survey {
                replica: replica.raft().id(),
                partition,
                node: self.identity.node,
                tail: replica.raft().log_tail(),
                log_end_offset: replica.log_end_offset(),
                // A lost commit marker becomes an abort, so the records of open transactions are in doubt, too.
                high_watermark: replica.stable_end(),
                damaged: status.damage.is_some(),
                quorums: replica.raft().ballot().quorums,
                leader: leader(replica.raft()),
            })
        };
        let found = self.replicas.all_running().iter().filter_map(look).collect();
        Findings { node, found, unclear, suspects: suspects.iter().copied().collect() }
    }
}

/// Queries all nodes that are up for their replicas of a topic.
///
/// # Errors
/// Returns a message if a node's response is incomplete, or if a node that does not respond may still be up.
pub async fn outlook(joined: &Arc<JoinedNode>, topic: TopicId) -> Result<Vec<Outlook>, String> {
    outlook_of(joined, topic, None).await
}

async fn outlook_of(
    joined: &Arc<JoinedNode>,
    topic: TopicId,
    only: Option<PartitionIndex>,
) -> Result<Vec<Outlook>, String> {
    let state = joined.metadata.state();
    let Some(row) = state.topic(topic) else { return Ok(Vec::new()) };
    let known = |(index, placed): (u32, &Vec<Assignment>)| {
        let partition = PartitionId { topic, index };
        let joining = state.move_of(partition).and_then(|row| row.add);
        (partition, placed.iter().copied().chain(joining).collect::<Vec<_>>())
    };
    let known: BTreeMap<PartitionId, Vec<Assignment>> =
        (0..).zip(&row.partitions).filter(|(index, _)| only.is_none_or(|only| only == *index)).map(known).collect();
    let partitions: Vec<PartitionId> = known.keys().copied().collect();
    let holders: BTreeSet<NodeId> = known.values().flatten().map(|placed| placed.node).collect();
    let others = holders.into_iter().filter(|node| *node != joined.identity.node && joined.peer_statuses.is_up(*node));
    let asked = others.map(|node| {
        let partitions = partitions.clone();
        async move {
            let client = joined.rpc.get(node).await.map_err(|error| survey_error(node, &error))?;
            let response =
                client.survey(crate::peers::within(joined.delays.extended(SURVEY_TIMEOUT)), partitions).await;
            let response = response.map_err(|error| survey_error(node, &error))?;
            response.map_err(|error| survey_error(node, &error))
        }
    });
    let mut responses = vec![joined.survey(&partitions)];
    for response in join_all(asked).await {
        responses.push(response?);
    }
    check(&responses, &known.values().flatten().map(|placed| placed.node).collect(), &|node| state.is_shunned(node))?;
    let found: Vec<Survey> = responses.into_iter().flat_map(|response| response.found).collect();
    let of = |(partition, known): (&PartitionId, &Vec<Assignment>)| Outlook::new(*partition, known, &found);
    let mut outlooks: Vec<Outlook> = known.iter().map(of).collect();
    let mut candidates: BTreeMap<NodeId, Vec<ReplicaId>> = BTreeMap::new();
    for survey in outlooks.iter().filter(|outlook| !outlook.has_majority).flat_map(|outlook| &outlook.survivors) {
        candidates.entry(survey.node).or_default().push(survey.replica);
    }
    let asked = candidates.into_iter().map(|(node, replicas)| incomplete_on(joined, node, replicas));
    let incomplete = try_join_all(asked).await?.into_iter().flatten().collect();
    outlooks.iter_mut().for_each(|outlook| outlook.demote(&incomplete));
    Ok(outlooks)
}

async fn incomplete_on(joined: &JoinedNode, node: NodeId, replicas: Vec<ReplicaId>) -> Result<Vec<ReplicaId>, String> {
    if node == joined.identity.node {
        return Ok(joined.incomplete_replicas(replicas));
    }
    let client = joined.rpc.get(node).await.map_err(|error| survey_error(node, &error))?;
    if client.version < INCOMPLETE_SINCE {
        return Ok(Vec::new());
    }
    let response =
        client.incomplete_replicas(crate::peers::within(joined.delays.extended(SURVEY_TIMEOUT)), replicas).await;
    response.map_err(|error| survey_error(node, &error))?.map_err(|error| survey_error(node, &error))
}

/// Checks that all responses are complete, and that no responding node can still reach a missing one.
fn check(
    responses: &[Findings],
    holders: &BTreeSet<NodeId>,
    is_shunned: &dyn Fn(NodeId) -> bool,
) -> Result<(), String> {
    let answered: BTreeSet<NodeId> = responses.iter().map(|response| response.node).collect();
    for response in responses {
        if let Some(why) = &response.unclear {
            return Err(format!("node {}: {why}; wait and try again", response.node));
        }
        let missing = holders.iter().filter(|node| !answered.contains(node) && !is_shunned(**node));
        if let Some(heard) = missing.into_iter().find(|node| !response.suspects.contains(node)) {
            return Err(format!(
                "node {heard} is unreachable from this node, but node {} can reach it, so it is not lost; fix the \
                 network, or try again",
                response.node
            ));
        }
    }
    Ok(())
}

fn survey_error(node: NodeId, error: &dyn std::fmt::Display) -> String {
    format!("node {node} is up but did not list its replicas in time: {error}; try again")
}

/// Builds the command that recovers a partition from the replica `survivor`, whose log must end at `log_end_offset`.
///
/// # Errors
/// Fails if the partition needs no recovery, or the replica is not as described. The error is retriable if the set of
/// surviving replicas is not known yet.
pub async fn recover(
    joined: &Arc<JoinedNode>,
    partition: PartitionId,
    survivor: ReplicaId,
    log_end_offset: u64,
) -> Result<MetadataCommand, ApiError> {
    let index = partition.index;
    let invalid = |reason: String| Err(ApiError::new(ErrorCode::InvalidRequest, reason));
    let outlooks = outlook_of(joined, partition.topic, Some(index)).await;
    #[cfg(feature = "planted-bugs")]
    if let Err(reason) = &outlooks
        && quorate_planted_bugs::PlantedBug::RecoveryRejectedEarly.is_planted()
    {
        return invalid(reason.clone());
    }
    let outlooks = outlooks.map_err(|reason| ApiError::new(ErrorCode::Unavailable, reason))?;
    let Some(outlook) = outlooks.into_iter().find(|outlook| outlook.partition == partition) else {
        return invalid(format!("the topic has no partition {index}"));
    };
    if outlook.has_majority {
        return invalid(format!("partition {index} needs no recovery: a majority of its replicas is available"));
    }
    let named = outlook.survivors.iter().find(|survey| survey.replica == survivor);
    match named.filter(|named| named.log_end_offset == log_end_offset) {
        Some(named) => {
            let high_watermark = named.high_watermark;
            let decided_at_ms = joined.replicas.environment().clock.now_ms();
            let decided = RecoverPartition { partition, survivor, log_end_offset, high_watermark, decided_at_ms };
            Ok(MetadataCommand::RecoverPartition(decided))
        }
        _ => invalid(format!("the replicas of partition {index} have changed since they were listed; list them again")),
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use quorate_raft::{LogTail, Members};

    use super::*;

    const PARTITION: PartitionId = PartitionId { topic: TopicId(1), index: 0 };

    fn known(replicas: &[u64]) -> Vec<Assignment> {
        replicas.iter().map(|id| Assignment { replica: ReplicaId(*id), node: NodeId(*id) }).collect()
    }

    fn survey(replica: u64, end: u64, quorums: &[&[u64]]) -> Survey {
        let members = |ids: &&[u64]| -> Members { ids.iter().map(|id| (ReplicaId(*id), NodeId(*id))).collect() };
        Survey {
            replica: ReplicaId(replica),
            partition: PARTITION,
            node: NodeId(replica),
            tail: LogTail { term: 1, end },
            log_end_offset: end,
            high_watermark: 0,
            damaged: false,
            quorums: quorums.iter().map(members).collect(),
            leader: None,
        }
    }

    fn order(outlook: &Outlook) -> Vec<u64> {
        outlook.survivors.iter().map(|survey| survey.replica.0).collect()
    }

    #[test]
    fn a_partition_goes_on_from_the_sound_replica_with_most_of_the_log() {
        let voters: &[&[u64]] = &[&[1, 2, 3, 4, 5]];
        let newer = Survey { tail: LogTail { term: 2, end: 3 }, ..survey(1, 3, voters) };
        let damaged = Survey { damaged: true, ..survey(5, 99, voters) };
        let found = [survey(2, 9, voters), newer, survey(9, 99, voters)];
        let outlook = Outlook::new(PARTITION, &known(&[1, 2, 3, 4, 5]), &found);
        assert_eq!((outlook.has_majority, order(&outlook)), (false, vec![1, 2]), "the later term counts first");
        assert_eq!(outlook.missing, known(&[3, 4, 5]));
        let outlook = Outlook::new(PARTITION, &known(&[1, 5]), &[damaged, survey(1, 3, voters)]);
        assert_eq!(order(&outlook), [1, 5]);
    }

    #[test]
    fn a_complete_replica_is_preferred_to_a_longer_log_that_lacks_records() {
        let voters: &[&[u64]] = &[&[1, 2, 3, 4, 5, 6, 7]];
        let found = [survey(1, 3, voters), survey(2, 9, voters), survey(3, 5, voters)];
        let mut outlook = Outlook::new(PARTITION, &known(&[1, 2, 3, 4, 5, 6, 7]), &found);
        outlook.demote(&[ReplicaId(2)].into());
        let damaged: Vec<bool> = outlook.survivors.iter().map(|survey| survey.damaged).collect();
        assert_eq!((order(&outlook), damaged), (vec![3, 1, 2], vec![false, false, true]));
    }

    #[test]
    fn a_majority_of_each_set_of_voters_must_be_there() {
        let majority = |there: &[u64], quorums: &[&[u64]]| {
            let found: Vec<Survey> = there.iter().map(|id| survey(*id, 1, quorums)).collect();
            Outlook::new(PARTITION, &known(&[1, 2, 3, 4]), &found).has_majority
        };
        assert!(majority(&[1, 2], &[&[1, 2, 3]]) && !majority(&[1], &[&[1, 2, 3]]));
        assert!(!majority(&[1], &[&[1, 2]]), "one of two is not a majority");
        assert!(majority(&[1], &[&[1]]));
        assert!(!majority(&[1], &[&[1], &[2]]), "a joint configuration needs both majorities");
        assert!(majority(&[1, 2, 4], &[&[1, 2, 3], &[1, 2, 4]]) && !majority(&[2, 3], &[&[1, 2, 3], &[1, 2, 4]]));
        assert!(!majority(&[], &[]), "no replicas");
    }

    #[test]
    fn who_has_never_been_a_member_is_none_to_go_on_from_and_a_leader_or_sound_replicas_are_enough() {
        let outlook = Outlook::new(PARTITION, &known(&[1, 2]), &[survey(2, 0, &[]), survey(1, 0, &[&[]])]);
        assert!(outlook.survivors.is_empty() && !outlook.has_majority);
        let voters: &[&[u64]] = &[&[1, 2, 3]];
        let damaged = Survey { damaged: true, ..survey(2, 9, voters) };
        let found = [survey(1, 5, voters), damaged.clone()];
        assert!(!Outlook::new(PARTITION, &known(&[1, 2, 3]), &found).has_majority, "a damaged replica blocks it");
        let found = found.map(|survey| Survey { damaged: true, ..survey });
        assert!(Outlook::new(PARTITION, &known(&[1, 2, 3]), &found).has_majority, "they elect a damaged leader");
        let led = Survey { leader: Some(NodeId(2)), ..damaged };
        assert!(Outlook::new(PARTITION, &known(&[1, 2, 3]), &[led]).has_majority);
    }

    #[test]
    fn nothing_is_recovered_while_somebody_hears_the_missing_or_is_not_ready() {
        let findings = |node: u64, suspects: &[u64]| Findings {
            node: NodeId(node),
            found: Vec::new(),
            unclear: None,
            suspects: suspects.iter().copied().map(NodeId).collect(),
        };
        let holders = [1, 2, 3].map(NodeId).into();
        let shunned = |node: NodeId| node == NodeId(9);
        let check = |responses: &[Findings]| check(responses, &holders, &shunned);
        assert_eq!(check(&[findings(1, &[3]), findings(2, &[3])]), Ok(()));
        let heard = check(&[findings(1, &[3]), findings(2, &[])]).unwrap_err();
        assert!(heard.contains("node 3 is unreachable from this node, but node 2 can reach it"), "{heard}");
        let opening = Findings { unclear: Some("it is still opening".to_owned()), ..findings(2, &[3]) };
        assert!(check(&[findings(1, &[3]), opening]).unwrap_err().contains("node 2: it is still opening"));
    }
}
