//! Whether a cluster is well, and what helps if it is not.

use quorate::{ClusterInfo, Condition, Departure, NodeInfo, NodeState, Problem};
use serde::Serialize;
use utoipa::ToSchema;

use crate::count;

/// The kinds of conditions with which a node takes no records, so that nobody may claim that all partitions do.
const TAKES_NO_RECORDS: [&str; 4] = ["disk_full", "metadata_stopped", "all_replicas_failed", "client_connections_full"];

/// The health of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Health {
    /// Whether clients can write and read, and still could after the loss of a node.
    pub healthy: bool,
    /// One sentence: that all is well, or the worst that is not.
    pub summary: String,
    /// Everything that is wrong, worst first.
    pub reasons: Vec<String>,
    /// The same, each with what the cluster does by itself and what helps.
    pub troubles: Vec<Trouble>,
    /// The conditions that the nodes report, harmful or not.
    pub conditions: Vec<ConditionView>,
}

/// Something that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Trouble {
    /// What is wrong.
    pub what: String,
    /// What the cluster does about it by itself.
    pub meanwhile: Option<String>,
    /// What an operator can do. If this is missing, `what` says it.
    pub remedy: Option<String>,
    /// The command for that.
    pub command: Option<String>,
}

/// A problem or notice that a node reports about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ConditionView {
    /// The node.
    pub node: u64,
    /// The kind, as in `disk_full`.
    pub kind: String,
    /// Whether the cluster is unhealthy because of it.
    pub unhealthy: bool,
    /// What is wrong, why, and what to do.
    pub message: String,
}

impl Health {
    /// Judges what the nodes say.
    #[must_use]
    pub fn new(info: &ClusterInfo, conditions: Vec<Condition>) -> Self {
        let conditions: Vec<_> = conditions.into_iter().map(ConditionView::from).collect();
        let problems = info.problems();
        let summary = summary(info, &problems, &conditions);
        let harmful = conditions.iter().filter(|condition| condition.unhealthy).map(ConditionView::trouble);
        let troubles = problems.iter().map(|problem| Trouble::new(info, problem)).chain(harmful).collect();
        Self::of(summary, troubles, conditions)
    }

    /// The health of a cluster that does not answer.
    #[must_use]
    pub fn unknown(why: String) -> Self {
        let trouble = Trouble { what: why.clone(), meanwhile: None, remedy: None, command: None };
        Self::of(why, vec![trouble], Vec::new())
    }

    fn of(summary: String, troubles: Vec<Trouble>, conditions: Vec<ConditionView>) -> Self {
        let reasons: Vec<_> = troubles.iter().map(|trouble| trouble.what.clone()).collect();
        Self { healthy: reasons.is_empty(), summary, reasons, troubles, conditions }
    }

    /// Conditions that do not make the cluster unhealthy.
    #[must_use]
    pub fn notes(&self) -> Vec<String> {
        self.conditions.iter().filter(|condition| !condition.unhealthy).map(ConditionView::line).collect()
    }

    /// Whether nothing has become better or worse, however many partitions and nodes there are by now.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        self.reasons == other.reasons && self.conditions == other.conditions
    }
}

impl ConditionView {
    fn line(&self) -> String {
        format!("node {}: {}", self.node, self.message)
    }

    /// Its message says what to do.
    fn trouble(&self) -> Trouble {
        Trouble { what: self.line(), meanwhile: None, remedy: None, command: None }
    }
}

impl From<Condition> for ConditionView {
    fn from(condition: Condition) -> Self {
        let Condition { node, kind, unhealthy, message } = condition;
        Self { node: node.0, kind, unhealthy, message }
    }
}

impl Trouble {
    fn new(info: &ClusterInfo, problem: &Problem) -> Self {
        let all_have_leaders = info.leaderless_partition_count == 0;
        let (meanwhile, remedy, command) = match problem {
            Problem::NoMetadataLeader => (
                match all_have_leaders {
                    true => {
                        "records are written and read all the same, but no topic and no node can be changed".to_owned()
                    }
                    false => "partitions with a leader go on, but no topic and no node can be changed".to_owned(),
                },
                "start the nodes that are down: the metadata need a majority of their voters",
                "quorate node list".to_owned(),
            ),
            Problem::NodeDown { node, .. } => {
                match info.nodes.iter().find(|info| info.id == *node).and_then(|info| info.leaving) {
                    Some(Departure::Dead) => (
                        "its replicas are built anew on other nodes, and then the cluster forgets it".to_owned(),
                        "wait until that is done",
                        "quorate cluster tasks --watch".to_owned(),
                    ),
                    Some(Departure::Serving) | None => (
                        match all_have_leaders {
                            true => {
                                "the other nodes lead its partitions; once it runs, it catches up by itself".to_owned()
                            }
                            false => "partitions with a majority elsewhere go on; the others wait for it".to_owned(),
                        },
                        "start it again; only if it is gone for good, give it up",
                        format!("quorate node remove {node} --dead"),
                    ),
                }
            }
            Problem::Leaderless { .. } => (
                "they take records again once a majority of their replicas is up".to_owned(),
                "start the nodes that are down; if they are gone for good, see what is left of a topic",
                "quorate topic recover TOPIC".to_owned(),
            ),
            Problem::UnderReplicated { .. } => (
                match all_have_leaders {
                    true => "they take records; replicas that are up catch up by themselves".to_owned(),
                    false => {
                        "those with a majority take records; replicas that are up catch up by themselves".to_owned()
                    }
                },
                "wait, or start the nodes that are down",
                "quorate cluster tasks --watch".to_owned(),
            ),
            Problem::FailedReplicas { .. } => (
                "the other replicas of their partitions go on, and most of them are mended or replaced by themselves"
                    .to_owned(),
                "look at the reason, and restart the node once its cause is mended",
                "quorate topic describe TOPIC".to_owned(),
            ),
        };
        let what = problem.to_string();
        Self { what, meanwhile: Some(meanwhile), remedy: Some(remedy.to_owned()), command: Some(command) }
    }
}

fn summary(info: &ClusterInfo, problems: &[Problem], conditions: &[ConditionView]) -> String {
    let (all, leaderless) = (info.partition_count, info.leaderless_partition_count);
    let taking = match all {
        // There may be some that the user does not see.
        0 => None,
        1 => Some("the only partition takes records".to_owned()),
        all => Some(format!("all {all} partitions take records")),
    };
    let with = |text: String, word: &str| taking.iter().fold(text, |text, taking| format!("{text}, {word} {taking}"));
    let harmful = |condition: &&ConditionView| condition.unhealthy;
    let blocked = conditions.iter().filter(harmful).find(|of| TAKES_NO_RECORDS.contains(&of.kind.as_str()));
    let sentence = if leaderless > 0 {
        let why = down(info).unwrap_or_else(|| "they have no leader".to_owned());
        format!("{leaderless} of {all} partitions take no records: {why}")
    } else if let Some(condition) = blocked {
        condition.line()
    } else if let Some(problem) = problems.first() {
        let problem =
            down(info).filter(|_| matches!(problem, Problem::NodeDown { .. })).unwrap_or_else(|| problem.to_string());
        with(problem, "but")
    } else if let Some(condition) = conditions.iter().find(harmful) {
        condition.line()
    } else {
        let nodes = info.nodes.len() as u64;
        with(format!("all is well: {} {} up", count(nodes, "node"), if nodes == 1 { "is" } else { "are" }), "and")
    };
    let mut characters = sentence.chars();
    characters.next().map_or_else(String::new, |first| format!("{}{}.", first.to_uppercase(), characters.as_str()))
}

/// The nodes that do not answer, if any.
fn down(info: &ClusterInfo) -> Option<String> {
    let down: Vec<&NodeInfo> = info.nodes.iter().filter(|node| node.state == NodeState::Down).collect();
    match down[..] {
        [] => None,
        [node] => Some(format!("node {} at {} is down", node.id, node.client_address)),
        _ => Some(format!("{} of {} nodes are down", down.len(), info.nodes.len())),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
