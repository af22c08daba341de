//! Leader hints (KIP-951). A client that sends a request to the wrong node receives the partition's current leader in
//! the response, which saves it a Metadata request.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use quorate_cluster_config::{PartitionId, TopicId};
use quorate_kafka_protocol::{
    ApiKey,
    messages::{CurrentLeader, NodeEndpoint},
};
use tokio::time::Instant;

use crate::{
    admin::describe_cluster::{brokers, cluster_view},
    session::{
        Session,
        names::{self, broker},
    },
};

/// A partition in a response that failed with `NOT_LEADER_OR_FOLLOWER` or `FENCED_LEADER_EPOCH`.
pub(super) struct MisdirectedPartition<'a> {
    pub(super) topic: &'a str,
    pub(super) topic_id: u128,
    pub(super) index: i32,
    /// True if the client has an old leader epoch. This node may be the right one.
    pub(super) is_fenced: bool,
    pub(super) current_leader: &'a mut CurrentLeader,
}

/// Records the rejections in the session. If the version of the response has hints, fills in the leaders that are known
/// to this node, and returns their endpoints for this client.
pub(super) fn fill(
    session: &Session,
    misdirected: Vec<MisdirectedPartition<'_>>,
    has_hints: bool,
) -> Vec<NodeEndpoint> {
    let Some(joined) = session.client.joined().ok().filter(|_| !misdirected.is_empty()) else { return Vec::new() };
    let state = joined.metadata.state();
    let found = misdirected.into_iter().filter_map(|requested| {
        let topic = session.names.find(&state, requested.topic, requested.topic_id, ApiKey::Metadata).ok()?.id;
        Some((PartitionId { topic, index: names::partition(requested.index).ok()? }, requested))
    });
    let found: Vec<_> = found.collect();
    session
        .misdirected
        .lock()
        .record(found.iter().filter(|(_, requested)| !requested.is_fenced).map(|(id, _)| *id), Instant::now());
    if !has_hints {
        return Vec::new();
    }
    let wanted: BTreeSet<TopicId> = found.iter().map(|(id, _)| id.topic).collect();
    let (nodes, topics) = cluster_view(session, joined, &state, wanted);
    let partitions = topics.iter().flat_map(|topic| topic.partitions.iter().map(|partition| (topic.id, partition)));
    let leaders: HashMap<PartitionId, CurrentLeader> = partitions
        .filter_map(|(topic, partition)| {
            let leader = partition.leader?;
            let leader_epoch = i32::try_from(partition.leader_epoch).ok()?;
            let current = CurrentLeader { leader_id: broker(leader)?, leader_epoch };
            Some((PartitionId { topic, index: partition.index }, current))
        })
        .collect();
    let mut addresses = BTreeMap::new();
    for (id, requested) in found {
        let Some(leader) = leaders.get(&id) else { continue };
        let Some((node, node_id)) = brokers(&nodes).find(|(_, number)| *number == leader.leader_id) else { continue };
        // If this node has just found that it is not the leader, a status that says otherwise is stale.
        if node.id == joined.identity.node && !requested.is_fenced {
            continue;
        }
        requested.current_leader.clone_from(leader);
        addresses.entry(node_id).or_insert_with(|| NodeEndpoint {
            node_id,
            host: node.client_address.host().to_owned(),
            port: node.client_address.port().into(),
            rack: node.rack.as_ref().map(ToString::to_string),
        });
    }
    addresses.into_values().collect()
}
