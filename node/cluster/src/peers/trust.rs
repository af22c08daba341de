//! Trust decisions based on the known node keys: which peers may connect to this node, and how it connects to them.

use quorate_cluster_config::{NodeId, NodeKey};
use quorate_metadata::{PeerSecurity, PeersRow};

/// The transport security of an outgoing connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectMode {
    Plain,
    Tls(Expected),
}

/// The key that the peer must present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expected {
    /// The key of a specific node.
    Key(NodeKey),
    /// The key of any node in the cluster.
    Known,
    /// Any key; the caller authenticates the peer.
    Any,
}

impl Expected {
    pub(super) fn fits(self, key: NodeKey, trusted: &PeersRow) -> bool {
        match self {
            Self::Key(expected) => key == expected,
            Self::Known => trusted.owner(key).is_some(),
            Self::Any => true,
        }
    }
}

/// Returns the connection modes to try, in order, for a node or (if `to` is `None`) for an unidentified peer.
///
/// Unless mutual TLS is enforced, the peer port is unprotected anyway, so falling back to the other mode loses nothing.
/// The fallback is needed: a node that was down while mutual TLS was disabled still accepts only TLS, and a middlebox
/// may block TLS. With mutual TLS enforced, a node whose key is unknown cannot be reached.
pub(super) fn connect_modes(trusted: &PeersRow, to: Option<NodeId>) -> Vec<ConnectMode> {
    let key = to.and_then(|node| trusted.keys.get(&node)).map(|key| ConnectMode::Tls(Expected::Key(*key)));
    match (trusted.security, to) {
        (Some(PeerSecurity::Sealed), None) => vec![ConnectMode::Tls(Expected::Known)],
        (Some(PeerSecurity::Sealed), Some(_)) => key.into_iter().collect(),
        (Some(PeerSecurity::Moving), Some(_)) => key.into_iter().chain([ConnectMode::Plain]).collect(),
        (_, Some(_)) => [ConnectMode::Plain].into_iter().chain(key).collect(),
        (_, None) => vec![ConnectMode::Plain, ConnectMode::Tls(Expected::Any)],
    }
}

/// The access level of a peer that connects to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerAccess {
    /// Full access, as a node of the cluster.
    Member,
    /// Access only to the requests that are needed to form or join the cluster.
    JoinOnly,
    /// The peer was removed from the cluster, and the response says so.
    Removed,
    /// No access. The peer gets no response.
    Untrusted,
}

/// Determines the access level of a peer from its verified key and the node ID that it claims.
///
/// `is_shunned` returns true for removed nodes. `are_welcome` is true if the cluster currently accepts new nodes with
/// unknown keys.
pub(crate) fn authorize(
    trusted: &PeersRow,
    key: Option<NodeKey>,
    claims: Option<NodeId>,
    is_shunned: impl Fn(NodeId) -> bool,
    are_welcome: bool,
) -> PeerAccess {
    if trusted.is_sealed() && key.is_none() {
        return PeerAccess::Untrusted;
    }
    if claims.is_some_and(&is_shunned) {
        return PeerAccess::Removed;
    }
    let owner = key.and_then(|key| trusted.owner(key)).filter(|owner| !is_shunned(*owner));
    match (owner, claims) {
        (Some(owner), Some(claimed)) if owner == claimed => PeerAccess::Member,
        (Some(_), Some(_)) => PeerAccess::Untrusted,
        // The node has joined, but the response was lost.
        (Some(_), None) => PeerAccess::JoinOnly,
        (None, None) if trusted.is_sealed() && are_welcome => PeerAccess::JoinOnly,
        (None, _) if trusted.is_sealed() => PeerAccess::Untrusted,
        // Over TLS, the real node would have presented its registered key.
        (None, Some(claimed)) if key.is_some() && trusted.keys.contains_key(&claimed) => PeerAccess::Untrusted,
        (None, _) => PeerAccess::Member,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REMOVED: NodeId = NodeId(9);

    fn key(number: u8) -> NodeKey {
        NodeKey([number; 32])
    }

    fn trusted(security: Option<PeerSecurity>) -> PeersRow {
        let keys = [1, 2].map(|number| (NodeId(u64::from(number)), key(number)));
        PeersRow { revision: 3, security, keys: keys.into() }
    }

    fn access(security: Option<PeerSecurity>, shown: Option<u8>, claims: Option<u64>) -> PeerAccess {
        authorize(&trusted(security), shown.map(key), claims.map(NodeId), |node| node == REMOVED, false)
    }

    #[test]
    fn a_sealed_cluster_speaks_only_with_nodes_that_have_the_key_of_their_id() {
        let sealed = |shown, claims| access(Some(PeerSecurity::Sealed), shown, claims);
        assert_eq!(sealed(Some(1), Some(1)), PeerAccess::Member);
        for (shown, claims) in
            [(None, Some(1)), (None, None), (Some(2), Some(1)), (Some(7), Some(1)), (Some(7), Some(7))]
        {
            assert_eq!(sealed(shown, claims), PeerAccess::Untrusted, "{shown:?} {claims:?}");
        }
    }

    #[test]
    fn a_removed_node_is_refused_under_every_id() {
        let mut row = trusted(Some(PeerSecurity::Sealed));
        for forgotten in [false, true] {
            if !forgotten {
                // Declared dead, but its key is still registered.
                row.keys.insert(REMOVED, key(9));
            } else {
                row.keys.remove(&REMOVED);
            }
            for claims in [None, Some(1), Some(2), Some(3), Some(9)] {
                let access = authorize(&row, Some(key(9)), claims.map(NodeId), |node| node == REMOVED, false);
                let expected = if claims == Some(9) { PeerAccess::Removed } else { PeerAccess::Untrusted };
                assert_eq!(access, expected, "{claims:?}");
            }
        }
    }

    #[test]
    fn who_wants_to_join_a_sealed_cluster_is_heard_only_while_it_takes_nodes() {
        let row = trusted(Some(PeerSecurity::Sealed));
        let access = |shown, welcome| authorize(&row, Some(key(shown)), None, |_| false, welcome);
        assert_eq!((access(7, true), access(7, false)), (PeerAccess::JoinOnly, PeerAccess::Untrusted));
        assert_eq!(access(1, false), PeerAccess::JoinOnly, "it has joined, but missed the response");
        assert_eq!(authorize(&row, None, None, |_| false, true), PeerAccess::Untrusted, "not without TLS");
    }

    #[test]
    fn before_a_cluster_is_sealed_nodes_come_as_ever_but_not_with_the_key_of_another() {
        for security in [None, Some(PeerSecurity::Open), Some(PeerSecurity::Moving)] {
            for (shown, claims) in
                [(None, Some(1)), (None, Some(3)), (None, None), (Some(1), Some(1)), (Some(7), Some(3))]
            {
                assert_eq!(access(security, shown, claims), PeerAccess::Member, "{shown:?} {claims:?}");
            }
            assert_eq!(access(security, Some(7), Some(1)), PeerAccess::Untrusted);
            assert_eq!(access(security, Some(2), Some(1)), PeerAccess::Untrusted);
            assert_eq!(access(security, None, Some(9)), PeerAccess::Removed);
        }
    }

    #[test]
    fn tls_comes_first_once_the_cluster_moves_and_is_all_there_is_in_a_sealed_one() {
        let of = |security, to: Option<u64>| connect_modes(&trusted(security), to.map(NodeId));
        let first = ConnectMode::Tls(Expected::Key(key(1)));
        assert_eq!(of(None, Some(1)), [ConnectMode::Plain, first]);
        assert_eq!(of(Some(PeerSecurity::Moving), Some(1)), [first, ConnectMode::Plain]);
        assert_eq!(of(Some(PeerSecurity::Sealed), Some(1)), [first]);
        // A node of an older build has no key.
        assert_eq!(of(Some(PeerSecurity::Moving), Some(3)), [ConnectMode::Plain]);
        assert!(of(Some(PeerSecurity::Sealed), Some(3)).is_empty());
        assert_eq!(of(Some(PeerSecurity::Sealed), None), [ConnectMode::Tls(Expected::Known)]);
    }
}
