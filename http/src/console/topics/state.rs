//! The health of topics and replicas.

use maud::{Markup, html};
use quorate::{NodeId, PartitionInfo, ReplicaInfo, TopicInfo};
use quorate_views::{ReplicaState, ReplicaView};

use crate::console::{display::count, text::text};

/// The health of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::console) enum ReplicaHealth<'a> {
    /// It has all committed records.
    InSync,
    /// It has this percentage of the partition's retained records.
    CatchingUp(u8),
    /// It runs, but a part of its log is damaged.
    Damaged(&'a str),
    /// It does not run.
    Failed(&'a str),
    /// Its node is not responding or has not created it yet.
    Missing,
}

impl<'a> ReplicaHealth<'a> {
    pub(in crate::console) fn of(partition: &PartitionInfo, replica: &'a ReplicaInfo) -> Self {
        match (ReplicaView::new(partition, replica).state, replica.detail.as_deref()) {
            (ReplicaState::Failed, why) => Self::Failed(why.unwrap_or("no reason reported")),
            (ReplicaState::Unknown, _) => Self::Missing,
            (_, Some(damage)) => Self::Damaged(damage),
            // While records are written, a replica that keeps up may lack the last ones.
            (ReplicaState::InSync | ReplicaState::CatchingUp { caught_up_percent: 99.. }, None) => Self::InSync,
            (ReplicaState::CatchingUp { caught_up_percent }, None) => Self::CatchingUp(caught_up_percent),
        }
    }

    /// Returns the CSS class and the label.
    fn words(self) -> (&'static str, String) {
        match self {
            Self::InSync => ("state good", "in sync".to_owned()),
            Self::CatchingUp(percent) => ("state off", format!("catching up, {percent} %")),
            Self::Damaged(_) => ("state warn", "damaged".to_owned()),
            Self::Failed(_) => ("state bad", "failed".to_owned()),
            Self::Missing => ("state warn", "missing".to_owned()),
        }
    }

    pub(in crate::console) fn show(self) -> Markup {
        let (sign, words) = self.words();
        html! { span class=(sign) { (words) } }
    }

    /// Renders the compact form for lists of replicas: the node ID, plus a label unless the replica is in sync.
    pub(in crate::console) fn show_on(self, node: NodeId) -> Markup {
        let (sign, words) = self.words();
        html! { span class=(sign) title=(words) { @if self == Self::InSync { (node) } @else { "node " (node) " " (words) } } " " }
    }
}

/// The problems of a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::console) struct Trouble {
    /// Partitions without a leader, which do not accept writes.
    pub(in crate::console) leaderless: u64,
    /// Replicas that are failed or damaged.
    pub(in crate::console) damaged: u64,
    /// Replicas that are missing.
    pub(in crate::console) missing: u64,
}

impl Trouble {
    pub(in crate::console) fn of(topic: &TopicInfo) -> Self {
        let mut trouble = Self::default();
        for partition in &topic.partitions {
            trouble.leaderless += u64::from(partition.leader.is_none());
            for replica in &partition.replicas {
                match ReplicaHealth::of(partition, replica) {
                    ReplicaHealth::InSync | ReplicaHealth::CatchingUp(_) => {}
                    ReplicaHealth::Damaged(_) | ReplicaHealth::Failed(_) => trouble.damaged += 1,
                    ReplicaHealth::Missing => trouble.missing += 1,
                }
            }
        }
        trouble
    }

    /// Returns the severity, regardless of the number of affected partitions; 0 if healthy.
    pub(in crate::console) fn rank(self) -> u8 {
        match self {
            Self { leaderless: 1.., .. } => 3,
            Self { damaged: 1.., .. } => 2,
            Self { missing: 1.., .. } => 1,
            Self { .. } => 0,
        }
    }

    pub(in crate::console) fn show(self) -> Markup {
        html! {
            @match self {
                Self { leaderless: 1.., .. } => span.state.bad { (count(self.leaderless, "partition")) " without a leader" },
                Self { damaged: 1.., .. } => span.state.warn { (count(self.damaged, "replica")) " damaged" },
                Self { missing: 1.., .. } => span.state.warn { (count(self.missing, "replica")) " missing" },
                Self { .. } => span.state.good { "healthy" },
            }
        }
    }
}

/// Renders the reported cause of a replica's damage or failure.
pub(in crate::console) fn reason(of: ReplicaHealth<'_>) -> Option<Markup> {
    match of {
        ReplicaHealth::Damaged(why) | ReplicaHealth::Failed(why) => Some(text(why)),
        ReplicaHealth::InSync | ReplicaHealth::CatchingUp(_) | ReplicaHealth::Missing => None,
    }
}

#[cfg(test)]
mod tests {
    use quorate::{ReplicaId, ReplicaRole};

    use super::*;

    fn replica(role: ReplicaRole, log_end_offset: u64, detail: Option<&str>) -> ReplicaInfo {
        let detail = detail.map(str::to_owned);
        ReplicaInfo {
            id: ReplicaId(1),
            node: NodeId(1),
            role,
            log_start_offset: 0,
            log_end_offset,
            log_bytes: 1,
            detail,
        }
    }

    #[test]
    fn each_state_of_a_replica_is_told_from_the_others() {
        let leader = replica(ReplicaRole::Leader, 2_000, None);
        let partition = PartitionInfo {
            index: 0,
            leader: Some(NodeId(1)),
            leader_epoch: 1,
            high_watermark: 2_000,
            replicas: vec![ReplicaInfo { log_start_offset: 1_000, ..leader }],
        };
        for (role, end, detail, expected) in [
            (ReplicaRole::Follower, 2_000, None, ReplicaHealth::InSync),
            (ReplicaRole::Follower, 1_999, None, ReplicaHealth::InSync),
            (ReplicaRole::Learner, 1_500, None, ReplicaHealth::CatchingUp(50)),
            (ReplicaRole::Learner, 0, None, ReplicaHealth::CatchingUp(0)),
            (ReplicaRole::Follower, 2_000, Some("a hole"), ReplicaHealth::Damaged("a hole")),
            (ReplicaRole::Failed, 0, Some("gone"), ReplicaHealth::Failed("gone")),
            (ReplicaRole::Unknown, 0, None, ReplicaHealth::Missing),
        ] {
            assert_eq!(ReplicaHealth::of(&partition, &replica(role, end, detail)), expected);
        }
    }

    #[test]
    fn what_takes_no_records_is_worst() {
        let [well, missing, damaged, leaderless] = [(0, 0, 0), (0, 0, 9), (0, 2, 0), (1, 0, 0)]
            .map(|(leaderless, damaged, missing)| Trouble { leaderless, damaged, missing });
        assert_eq!([well, missing, damaged, leaderless].map(Trouble::rank), [0, 1, 2, 3]);
        assert!(leaderless.show().into_string().contains("1 partition without a leader"));
    }
}
