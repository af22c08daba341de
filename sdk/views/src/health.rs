//! Cluster health: a summary, the current problems and their remedies.

use quorate::{ClusterInfo, Condition, Departure, NodeInfo, NodeState, Problem};
use serde::Serialize;
use utoipa::ToSchema;

use crate::count;

/// Condition kinds under which a node rejects writes. The summary must then not report all partitions as writable.
const BLOCKS_WRITES: [&str; 8] = [
    "wrong_address",
    "shared_address",
    "disk_full",
    "disk_stalled",
    "storage_failed",
    "metadata_stopped",
    "all_replicas_failed",
    "client_connections_full",
];

/// The health of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Health {
    /// True if clients can read and write, and all replicas are in sync.
    pub healthy: bool,
    /// A one-sentence summary: either that the cluster is healthy, or its most severe problem.
    pub summary: String,
    /// All problems, most severe first.
    pub reasons: Vec<String>,
    /// The same problems, each with the cluster's automatic response and a remedy.
    pub troubles: Vec<Trouble>,
    /// All conditions that the nodes report, including those that do not affect health.
    pub conditions: Vec<ConditionView>,
}

/// A problem in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Trouble {
    /// A description of the problem.
    pub what: String,
    /// The behavior of the cluster while the problem lasts, including automatic recovery.
    pub meanwhile: Option<String>,
    /// The recommended action, which never loses data. If this is `null`, `what` includes it.
    pub remedy: Option<String>,
    /// The command for the recommended action.
    pub command: Option<String>,
    /// The irreversible action for the case that the recommended one is impossible.
    pub last_resort: Option<LastResort>,
}

/// An action that can lose data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct LastResort {
    /// The only situation in which the action is appropriate.
    pub when: String,
    /// The effect of the action, including what is lost.
    pub cost: String,
    /// The command for the action.
    pub command: String,
}

/// A problem or notice that a node reports about itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ConditionView {
    /// The node.
    pub node: u64,
    /// The kind of condition, such as `disk_full`.
    pub kind: String,
    /// True if the condition makes the cluster unhealthy.
    pub unhealthy: bool,
    /// The problem, its cause and the recommended action.
    pub message: String,
}

impl Health {
    /// Evaluates health from the cluster state and the conditions that the nodes report.
    #[must_use]
    pub fn new(info: &ClusterInfo, conditions: Vec<Condition>) -> Self {
        let conditions: Vec<_> = conditions.into_iter().map(ConditionView::from).collect();
        let problems = info.problems();
        let summary = summary(info, &problems, &conditions);
        let harmful = conditions.iter().filter(|condition| condition.unhealthy).map(ConditionView::trouble);
        let is_restoring =
            down(info).is_none() && conditions.iter().any(|condition| condition.kind == "restore_failed");
        let trouble = |problem: &Problem| match Trouble::new(info, problem) {
            // Partitions that wait for their restore have no leader either, and a recovery cannot help them.
            trouble
                if is_restoring && matches!(problem, Problem::Leaderless { .. } | Problem::UnderReplicated { .. }) =>
            {
                Trouble {
                    meanwhile: Some(
                        "restored partitions are available once a majority of their replicas has the records"
                            .to_owned(),
                    ),
                    remedy: Some("fix the failure of the restore, which the nodes report".to_owned()),
                    command: Some("quorate cluster health --watch".to_owned()),
                    last_resort: None,
                    ..trouble
                }
            }
            trouble => trouble,
        };
        let troubles = problems.iter().map(trouble).chain(harmful).collect();
        Self::of(summary, troubles, conditions)
    }

    /// Returns the health of a cluster that does not respond.
    #[must_use]
    pub fn unknown(why: String) -> Self {
        let trouble = Trouble { what: why.clone(), meanwhile: None, remedy: None, command: None, last_resort: None };
        Self::of(why, vec![trouble], Vec::new())
    }

    fn of(summary: String, troubles: Vec<Trouble>, conditions: Vec<ConditionView>) -> Self {
        let reasons: Vec<_> = troubles.iter().map(|trouble| trouble.what.clone()).collect();
        Self { healthy: reasons.is_empty(), summary, reasons, troubles, conditions }
    }

    /// Returns the conditions that do not make the cluster unhealthy.
    #[must_use]
    pub fn notes(&self) -> Vec<String> {
        self.conditions.iter().filter(|condition| !condition.unhealthy).map(ConditionView::line).collect()
    }

    /// Returns true if both have the same problems and conditions, regardless of the number of partitions and nodes.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        self.reasons == other.reasons && self.conditions == other.conditions
    }
}

impl ConditionView {
    fn line(&self) -> String {
        format!("node {}: {}", self.node, self.message)
    }

    /// Converts the condition to a problem. Its message already includes the remedy.
    fn trouble(&self) -> Trouble {
        Trouble { what: self.line(), meanwhile: None, remedy: None, command: None, last_resort: None }
    }
}

impl From<Condition> for ConditionView {
    fn from(condition: Condition) -> Self {
        let Condition { node, kind, unhealthy, message } = condition;
        Self { node: node.0, kind, unhealthy, message }
    }
}

impl Trouble {
    /// Returns the recommended action with its command, as one line.
    #[must_use]
    pub fn advice(&self) -> Option<String> {
        let command = self.command.as_ref().map_or_else(String::new, |command| format!(" (`{command}`)"));
        Some(format!("{}{command}", self.remedy.as_ref()?))
    }

    fn new(info: &ClusterInfo, problem: &Problem) -> Self {
        let all_have_leaders = info.leaderless_partition_count == 0;
        let (meanwhile, remedy, command) = match problem {
            Problem::NoMetadataLeader => (
                match all_have_leaders {
                    true => "reads and writes continue, but topics and nodes cannot be changed".to_owned(),
                    false => {
                        "partitions with a leader remain available, but topics and nodes cannot be changed".to_owned()
                    }
                },
                "start the nodes that are down: the metadata requires a majority of its voters",
                "quorate node list".to_owned(),
            ),
            Problem::NodeDown { node, .. } => {
                match info.nodes.iter().find(|info| info.id == *node).and_then(|info| info.leaving) {
                    Some(Departure::Dead) => (
                        "its replicas are rebuilt on other nodes, and then the node is removed from the cluster"
                            .to_owned(),
                        "wait for the removal to complete",
                        "quorate cluster tasks --watch".to_owned(),
                    ),
                    Some(Departure::Serving) | None => (
                        match all_have_leaders {
                            true => "other nodes lead its partitions; after a restart, it catches up automatically; \
                                 `quorate cluster healing status` shows if its replicas will be rebuilt"
                                .to_owned(),
                            false => "partitions with a majority on other nodes remain available; the others wait for \
                                 this node"
                                .to_owned(),
                        },
                        "wait if the node is restarting; otherwise check its log and its network, and start it again",
                        "quorate cluster health --watch".to_owned(),
                    ),
                }
            }
            Problem::Leaderless { .. } => (
                "they accept writes again once a majority of their replicas is up".to_owned(),
                "start the nodes that are down",
                "quorate node list".to_owned(),
            ),
            Problem::UnderReplicated { .. } => (
                match all_have_leaders {
                    true => "they accept writes; running replicas catch up automatically".to_owned(),
                    false => {
                        "partitions with a majority accept writes; running replicas catch up automatically".to_owned()
                    }
                },
                "wait, or start the nodes that are down",
                "quorate cluster tasks --watch".to_owned(),
            ),
            Problem::FailedReplicas { .. } => (
                "the other replicas continue to run, and most failed replicas are repaired or replaced automatically"
                    .to_owned(),
                "check the reason for the failure, and fix its cause",
                "quorate topic describe TOPIC".to_owned(),
            ),
        };
        let what = problem.to_string();
        let last_resort = LastResort::new(info, problem);
        Self { what, meanwhile: Some(meanwhile), remedy: Some(remedy.to_owned()), command: Some(command), last_resort }
    }
}

impl LastResort {
    fn new(info: &ClusterInfo, problem: &Problem) -> Option<Self> {
        let is_dead = |node| info.nodes.iter().any(|of| of.id == node && of.leaving == Some(Departure::Dead));
        let (when, cost, command) = match problem {
            Problem::NodeDown { node, .. } if !is_dead(*node) => (
                "the node or its disk is permanently lost",
                "the node cannot rejoin with its data, all its replicas are copied again from other nodes, and records \
                 that exist only on it are lost",
                format!("quorate node remove {node} --dead"),
            ),
            Problem::Leaderless { .. } => (
                "the nodes that are down are permanently lost",
                "a recovery loses the records that exist only on those nodes, even acknowledged ones; without \
                 --accept-data-loss, the command only shows the effect",
                "quorate topic recover TOPIC".to_owned(),
            ),
            _ => return None,
        };
        Some(Self { when: when.to_owned(), cost: cost.to_owned(), command })
    }
}

fn summary(info: &ClusterInfo, problems: &[Problem], conditions: &[ConditionView]) -> String {
    let all = info.partition_count;
    let leaderless = info.leaderless_partition_count;
    let writable = match all {
        // There may be partitions that are not visible to the user.
        0 => None,
        1 => Some("the only partition accepts writes".to_owned()),
        all => Some(format!("all {all} partitions accept writes")),
    };
    let with =
        |text: String, word: &str| writable.iter().fold(text, |text, writable| format!("{text}, {word} {writable}"));
    let harmful = |condition: &&ConditionView| condition.unhealthy;
    let blocked = conditions.iter().filter(harmful).find(|of| BLOCKS_WRITES.contains(&of.kind.as_str()));
    let sentence = if leaderless > 0 {
        let why = down(info).unwrap_or_else(|| "they have no leader".to_owned());
        format!("{leaderless} of {all} partitions are unavailable: {why}")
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
        with(
            format!("the cluster is healthy: {} {} up", count(nodes, "node"), if nodes == 1 { "is" } else { "are" }),
            "and",
        )
    };
    let mut characters = sentence.chars();
    characters.next().map_or_else(String::new, |first| format!("{}{}.", first.to_uppercase(), characters.as_str()))
}

/// Describes the nodes that are down, if any.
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
