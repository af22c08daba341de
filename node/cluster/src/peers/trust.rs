//! Who may speak to this node, and how it speaks to the others: decisions about the keys that it knows.

use quorate_cluster_config::{NodeId, NodeKey};
use quorate_metadata::{PeerSecurity, PeersRow};

/// How to speak to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    Plain,
    Tls(Expected),
}

/// The key that the other side must have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expected {
    /// That of a certain node.
    Key(NodeKey),
    /// That of any node of the cluster.
    Known,
    /// Whatever it is: the caller decides.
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

/// The ways to reach a node, or whoever listens at an address. If the first one fails, the next one is tried.
///
/// A cluster that is not sealed protects nothing, so there the other way is never worse. It is needed: a node that was down while the
/// cluster was opened again takes only TLS, and something between two nodes may let no TLS through. In a sealed cluster, a node whose
/// key is not known cannot be reached.
pub(super) fn ways(trusted: &PeersRow, to: Option<NodeId>) -> Vec<Way> {
    let key = to.and_then(|node| trusted.keys.get(&node)).map(|key| Way::Tls(Expected::Key(*key)));
    match (trusted.security, to) {
        (Some(PeerSecurity::Sealed), None) => vec![Way::Tls(Expected::Known)],
        (Some(PeerSecurity::Sealed), Some(_)) => key.into_iter().collect(),
        (Some(PeerSecurity::Moving), Some(_)) => key.into_iter().chain([Way::Plain]).collect(),
        (_, Some(_)) => [Way::Plain].into_iter().chain(key).collect(),
        (_, None) => vec![Way::Plain, Way::Tls(Expected::Any)],
    }
}

/// What somebody who connects to this node may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// Everything, as a node of the cluster.
    Member,
    /// Only what it takes to become one.
    Guest,
    /// It was removed from the cluster, and is told so.
    Removed,
    /// Nothing. It gets no answer.
    Stranger,
}

/// Judges a caller by the key that it has proved to have, and by the id that it claims.
///
/// `is_shunned` tells which nodes were removed. `are_welcome` is whether the cluster takes new nodes with unknown keys now.
pub(crate) fn judge(
    trusted: &PeersRow,
    key: Option<NodeKey>,
    claims: Option<NodeId>,
    is_shunned: impl Fn(NodeId) -> bool,
    are_welcome: bool,
) -> Standing {
    if trusted.is_sealed() && key.is_none() {
        return Standing::Stranger;
    }
    if claims.is_some_and(&is_shunned) {
        return Standing::Removed;
    }
    let owner = key.and_then(|key| trusted.owner(key)).filter(|owner| !is_shunned(*owner));
    match (owner, claims) {
        (Some(owner), Some(claimed)) if owner == claimed => Standing::Member,
        (Some(_), Some(_)) => Standing::Stranger,
        // Its answer was lost when it joined.
        (Some(_), None) => Standing::Guest,
        (None, None) if trusted.is_sealed() && are_welcome => Standing::Guest,
        (None, _) if trusted.is_sealed() => Standing::Stranger,
        // With TLS, it would have shown the key of that node.
        (None, Some(claimed)) if key.is_some() && trusted.keys.contains_key(&claimed) => Standing::Stranger,
        (None, _) => Standing::Member,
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

    fn standing(security: Option<PeerSecurity>, shown: Option<u8>, claims: Option<u64>) -> Standing {
        judge(&trusted(security), shown.map(key), claims.map(NodeId), |node| node == REMOVED, false)
    }

    #[test]
    fn a_sealed_cluster_speaks_only_with_nodes_that_have_the_key_of_their_id() {
        let sealed = |shown, claims| standing(Some(PeerSecurity::Sealed), shown, claims);
        assert_eq!(sealed(Some(1), Some(1)), Standing::Member);
        for (shown, claims) in
            [(None, Some(1)), (None, None), (Some(2), Some(1)), (Some(7), Some(1)), (Some(7), Some(7))]
        {
            assert_eq!(sealed(shown, claims), Standing::Stranger, "{shown:?} {claims:?}");
        }
    }

    #[test]
    fn a_removed_node_is_refused_under_every_id() {
        let mut row = trusted(Some(PeerSecurity::Sealed));
        for forgotten in [false, true] {
            if !forgotten {
                // Given up as dead, and not forgotten yet.
                row.keys.insert(REMOVED, key(9));
            } else {
                row.keys.remove(&REMOVED);
            }
            for claims in [None, Some(1), Some(2), Some(3), Some(9)] {
                let standing = judge(&row, Some(key(9)), claims.map(NodeId), |node| node == REMOVED, false);
                let expected = if claims == Some(9) { Standing::Removed } else { Standing::Stranger };
                assert_eq!(standing, expected, "{claims:?}");
            }
        }
    }

    #[test]
    fn who_wants_to_join_a_sealed_cluster_is_heard_only_while_it_takes_nodes() {
        let row = trusted(Some(PeerSecurity::Sealed));
        let standing = |shown, welcome| judge(&row, Some(key(shown)), None, |_| false, welcome);
        assert_eq!((standing(7, true), standing(7, false)), (Standing::Guest, Standing::Stranger));
        assert_eq!(standing(1, false), Standing::Guest, "it has joined, but has not heard of it");
        assert_eq!(judge(&row, None, None, |_| false, true), Standing::Stranger, "not without TLS");
    }

    #[test]
    fn before_a_cluster_is_sealed_nodes_come_as_ever_but_not_with_the_key_of_another() {
        for security in [None, Some(PeerSecurity::Open), Some(PeerSecurity::Moving)] {
            for (shown, claims) in
                [(None, Some(1)), (None, Some(3)), (None, None), (Some(1), Some(1)), (Some(7), Some(3))]
            {
                assert_eq!(standing(security, shown, claims), Standing::Member, "{shown:?} {claims:?}");
            }
            assert_eq!(standing(security, Some(7), Some(1)), Standing::Stranger);
            assert_eq!(standing(security, Some(2), Some(1)), Standing::Stranger);
            assert_eq!(standing(security, None, Some(9)), Standing::Removed);
        }
    }

    #[test]
    fn tls_comes_first_once_the_cluster_moves_and_is_all_there_is_in_a_sealed_one() {
        let of = |security, to: Option<u64>| ways(&trusted(security), to.map(NodeId));
        let first = Way::Tls(Expected::Key(key(1)));
        assert_eq!(of(None, Some(1)), [Way::Plain, first]);
        assert_eq!(of(Some(PeerSecurity::Moving), Some(1)), [first, Way::Plain]);
        assert_eq!(of(Some(PeerSecurity::Sealed), Some(1)), [first]);
        // A node of an older build has no key.
        assert_eq!(of(Some(PeerSecurity::Moving), Some(3)), [Way::Plain]);
        assert!(of(Some(PeerSecurity::Sealed), Some(3)).is_empty());
        assert_eq!(of(Some(PeerSecurity::Sealed), None), [Way::Tls(Expected::Known)]);
    }
}
