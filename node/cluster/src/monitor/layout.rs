//! The conditions that follow from the metadata alone: addresses that nodes share, and data that one failure would make
//! unavailable. The metadata leader reports them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use quorate_cluster_config::{Name, NodeId, TopicName};
use quorate_metadata::{MetadataState, NodeRow, TopicRow};
use quorate_protocol::Condition;
use quorate_raft::{Role, every};

use crate::JoinedNode;

const INTERVAL: Duration = Duration::from_secs(2);
const SHARED_ADDRESS: &str = "shared_address";
const FEW_REPLICAS: &str = "few_replicas";
const RACK_TOLERANCE: &str = "rack_tolerance";
/// The maximum number of topics that a message names.
const NAMED_MAX: usize = 5;

/// Keeps these conditions up to date.
pub(crate) async fn report_layout(joined: Arc<JoinedNode>) {
    let mut ticks = every(INTERVAL);
    let mut examined = None;
    let mut shared_before = None;
    loop {
        ticks.tick().await;
        let leads = joined.metadata.raft().status().role == Role::Leader;
        let applied = leads.then(|| *joined.metadata.applied_end().borrow());
        let state = leads.then(|| joined.metadata.state());
        let is_up = |node| node == joined.identity.node || joined.peer_statuses.is_up(node);
        let shared = state.as_ref().and_then(|state| shared_address(state, is_up));
        // A lost node still counts as up when its successor starts.
        let lasting =
            std::mem::replace(&mut shared_before, shared.clone()).filter(|before| Some(before) == shared.as_ref());
        // All clients may be using the other listeners.
        let unhealthy = !state.as_ref().is_some_and(|state| has_distinct_listeners(&joined, state, is_up));
        joined.task_conditions.set(
            SHARED_ADDRESS,
            lasting.map(|message| Condition { unhealthy, ..joined.unhealthy(SHARED_ADDRESS, message) }),
        );
        if std::mem::replace(&mut examined, applied) != applied {
            let voters = Vec::from_iter(joined.metadata.raft().members().voters.into_values());
            joined.set_notice(FEW_REPLICAS, state.as_ref().and_then(|state| few_replicas(state)));
            joined.set_notice(RACK_TOLERANCE, state.as_ref().and_then(|state| rack_tolerance(state, &voters)));
        }
    }
}

/// Returns true if each running node has an address of its own for one of the further listeners.
fn has_distinct_listeners(joined: &JoinedNode, state: &MetadataState, is_up: impl Fn(NodeId) -> bool) -> bool {
    joined.config.listeners.iter().any(|listener| {
        let mut seen = BTreeSet::new();
        let mut up = state.nodes().filter(|row| is_up(row.id));
        up.all(|row| joined.listener_address(row.id, &listener.name).is_some_and(|address| seen.insert(address)))
    })
}

fn shared_address(state: &MetadataState, is_up: impl Fn(NodeId) -> bool) -> Option<String> {
    let mut by_address = BTreeMap::<_, Vec<String>>::new();
    for row in state.nodes().filter(|row| is_up(row.id)) {
        by_address.entry(&row.place.client_address).or_default().push(row.id.to_string());
    }
    let (address, nodes) = by_address.into_iter().find(|(_, nodes)| nodes.len() > 1)?;
    Some(format!(
        "nodes {} advertise the same client address, {address}, so clients cannot reach each of them; give each its \
         own --advertise, and restart it",
        nodes.join(", ")
    ))
}

/// Ignores topics that have a replica on every node, and internal ones, whose replication factor grows with the
/// cluster.
fn few_replicas(state: &MetadataState) -> Option<String> {
    let enough = state.staying().min(3);
    let is_exposed = |topic: &&TopicRow| (topic.config.replication_factor as usize) < enough && !topic.name.is_system();
    let names = list(state.topics().filter(is_exposed).map(|topic| &topic.name))?;
    Some(format!(
        "the loss of one node would stop {names}, and with one replica, the loss of a disk also loses records; see \
         `quorate topic alter TOPIC --replication-factor {enough}`"
    ))
}

/// With fewer than three racks, no placement survives the loss of each.
fn rack_tolerance(state: &MetadataState, voters: &[NodeId]) -> Option<String> {
    #[cfg(feature = "planted-bugs")]
    if quorate_planted_bugs::PlantedBug::RackToleranceUnreported.is_planted() {
        return None;
    }
    let domain = |row: &NodeRow| row.place.rack.clone().ok_or(row.id);
    if state.nodes().filter(|row| row.leaving.is_none()).map(domain).collect::<BTreeSet<_>>().len() < 3 {
        return None;
    }
    let mut by_rack = BTreeMap::<&Name, BTreeSet<&TopicName>>::new();
    for topic in state.topics() {
        for replicas in &topic.partitions {
            if let Some(rack) = essential_rack(state, &Vec::from_iter(replicas.iter().map(|replica| replica.node))) {
                by_rack.entry(rack).or_default().insert(&topic.name);
            }
        }
    }
    let (rack, what) = match by_rack.pop_first() {
        Some((rack, topics)) => (rack, list(topics.into_iter())?),
        None => (essential_rack(state, voters)?, "changes of the metadata".to_owned()),
    };
    Some(format!(
        "the loss of rack {rack} would stop {what}; make sure that the other racks have enough working nodes, and run \
         `quorate cluster rebalance`"
    ))
}

/// Returns the rack without which a group on three or more nodes has no majority.
fn essential_rack<'a>(state: &'a MetadataState, nodes: &[NodeId]) -> Option<&'a Name> {
    let racks = || nodes.iter().filter_map(|node| state.node(*node)?.place.rack.as_ref());
    racks().find(|rack| nodes.len() >= 3 && 2 * racks().filter(|other| other == rack).count() >= nodes.len())
}

fn list<'a>(mut topics: impl Iterator<Item = &'a TopicName>) -> Option<String> {
    let named: Vec<String> = topics.by_ref().take(NAMED_MAX).map(ToString::to_string).collect();
    match (named.len(), topics.count()) {
        (0, _) => None,
        (1, _) => Some(format!("topic {}", named[0])),
        (_, 0) => Some(format!("topics {}", named.join(", "))),
        (_, more) => Some(format!("topics {} and {more} more", named.join(", "))),
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{ReplicaId, TopicConfig};
    use quorate_metadata::{LEVELS, MetadataCommand, NodePlace};

    use super::*;

    /// One letter for each node, its rack. The topic is created on the first three.
    fn cluster(racks: &str, replication_factor: u32) -> MetadataState {
        let mut state = MetadataState::default();
        for (id, rack) in (1..).zip(racks.chars()) {
            let place = NodePlace {
                client_address: format!("{rack}:1").parse().unwrap(),
                peer_address: format!("peer:{id}").parse().unwrap(),
                rack: Some(rack.to_string().parse().unwrap()),
            };
            state.apply(
                &MetadataCommand::RegisterNode {
                    node: NodeId(id),
                    metadata_replica: ReplicaId(id),
                    place,
                    levels: LEVELS,
                },
                1,
            );
            if id == racks.len().min(3) as u64 {
                let config = TopicConfig { replication_factor, ..TopicConfig::default() };
                state.apply(
                    &MetadataCommand::CreateTopic {
                        name: "orders".parse().unwrap(),
                        config,
                        live: (1..=id).map(NodeId).collect(),
                    },
                    1,
                );
            }
        }
        state
    }

    #[test]
    fn only_running_nodes_share_an_address() {
        let state = cluster("aba", 3);
        assert!(
            shared_address(&state, |_| true).unwrap().starts_with("nodes 1, 3 advertise the same client address, a:1")
        );
        assert_eq!(shared_address(&state, |node| node.0 > 1), None);
    }

    #[test]
    fn a_topic_is_named_if_more_replicas_would_protect_it() {
        for (racks, factor, is_named) in
            [("a", 1, false), ("ab", 1, true), ("ab", 2, false), ("abc", 2, true), ("abcd", 3, false)]
        {
            let message = few_replicas(&cluster(racks, factor)).unwrap_or_default();
            assert_eq!(message.contains("topic orders"), is_named, "{racks}, {factor}");
        }
    }

    #[test]
    fn a_rack_with_a_majority_is_named_if_there_are_three() {
        let message = |racks, voters: [u64; 3]| rack_tolerance(&cluster(racks, 3), &voters.map(NodeId));
        assert!(message("aabc", [1, 3, 4]).unwrap().contains("rack a would stop topic orders"));
        assert!(message("abcb", [1, 2, 4]).unwrap().contains("rack b would stop changes of the metadata"));
        assert_eq!([message("abcb", [1, 2, 3]), message("aabb", [1, 2, 3])], [None, None]);
    }
}
