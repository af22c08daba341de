//! The nodes and leaders that the fake cluster announces.

use quorate::{Address, NodeId, NodeInfo, NodeState, PartitionInfo, ReplicaId, ReplicaInfo, ReplicaRole, TopicInfo};

use crate::cluster::State;

fn replica(node: NodeId) -> ReplicaInfo {
    let role = ReplicaRole::Unknown;
    ReplicaInfo {
        id: ReplicaId(node.0),
        node,
        role,
        log_start_offset: 0,
        log_end_offset: 0,
        log_bytes: 0,
        detail: None,
    }
}

impl State {
    pub(crate) fn topic_info(&self) -> Option<TopicInfo> {
        self.topic.clone().map(|topic| self.with_leaders(topic))
    }

    pub(crate) fn with_leaders(&self, mut topic: TopicInfo) -> TopicInfo {
        let leader = self.announced_leader.filter(|_| self.looks_without_leader == 0);
        topic.partitions = (0..topic.config.partitions)
            .map(|index| PartitionInfo {
                index,
                leader: leader.map(|(node, _)| node),
                leader_epoch: leader.map_or(0, |(_, epoch)| epoch),
                high_watermark: 0,
                replicas: (1..=self.nodes.len() as u64).map(|node| replica(NodeId(node))).collect(),
            })
            .collect();
        topic
    }

    pub(crate) fn node_infos(&self) -> Vec<NodeInfo> {
        let node = |(index, address): (usize, &Address)| NodeInfo {
            id: NodeId(index as u64 + 1),
            client_address: address.clone(),
            peer_address: address.clone(),
            state: NodeState::Up,
            rack: None,
            drained: false,
            leaving: None,
            metadata_voter: true,
            replica_count: 0,
            leader_count: 0,
            failed_replica_count: 0,
        };
        self.nodes.iter().enumerate().map(node).collect()
    }
}
