//! Tracks which nodes still belong to the cluster. The cluster may remove a node while no command runs here.

use quorate::ClusterInfo;
use serde::{Deserialize, Serialize};

use super::state::{LocalCluster, LocalNode};

/// The last known membership of a node in its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Membership {
    /// The node's id in the cluster, once known.
    pub(crate) id: Option<u64>,
    /// Whether the node was removed. It is not started again, unless a later response shows that it has joined
    /// under a new ID.
    pub(crate) removed: bool,
    /// The metadata index of the response that this is based on. Older responses are ignored: they may predate a new
    /// node.
    metadata_index: u64,
}

impl Membership {
    /// The membership after a response that lists the node with this id, or does not list it.
    fn after(self, metadata_index: u64, id: Option<u64>) -> Self {
        if metadata_index < self.metadata_index || (id.is_none() && self.id.is_none()) {
            return self;
        }
        Self { id: id.or(self.id), removed: id.is_none(), metadata_index }
    }
}

impl LocalCluster {
    /// The nodes that were not removed from the cluster.
    pub(crate) fn members(&self) -> impl Iterator<Item = &LocalNode> + Clone {
        self.nodes.iter().filter(|node| !node.standing.removed)
    }

    /// Updates which nodes belong to the cluster.
    pub(crate) fn learn(&mut self, info: &ClusterInfo) {
        for node in &mut self.nodes {
            let address = node.client_address();
            // A node that came back without its data is listed twice until its old id is removed. The newer id counts.
            let registered = info.nodes.iter().filter(|registered| registered.client_address == address);
            let id = registered.map(|registered| registered.id.0).max();
            node.standing = node.standing.after(info.metadata_index, id);
        }
    }

    /// Notes that a node has logged its own removal.
    pub(crate) fn note_removed(&mut self, number: u16) {
        if let Some(node) = self.nodes.iter_mut().find(|node| node.number == number) {
            node.standing.removed = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_answer_that_is_newer_than_a_node_can_say_that_it_is_gone() {
        let unknown = Membership::default();
        assert_eq!(unknown.after(7, None), unknown, "it has not joined yet");
        let joined = unknown.after(9, Some(4));
        assert_eq!(joined, Membership { id: Some(4), removed: false, metadata_index: 9 });
        assert_eq!(joined.after(8, None), joined, "the responding node lags behind");
        let removed = joined.after(12, None);
        assert_eq!(removed, Membership { id: Some(4), removed: true, metadata_index: 12 });
        assert_eq!(removed.after(11, Some(4)), removed);
        assert_eq!(removed.after(15, Some(6)), Membership { id: Some(6), removed: false, metadata_index: 15 });
    }
}
