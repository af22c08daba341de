//! Tests node keys.

use quorate_cluster_config::NodeKey;

use super::*;

fn key(number: u8) -> NodeKey {
    NodeKey([number; 32])
}

fn set_key(state: &mut MetadataState, node: u64, number: u8) -> MetadataReply {
    state.apply(&MetadataCommand::SetNodeKey { node: NodeId(node), key: key(number) }, 50).0
}

fn secure(state: &mut MetadataState, security: PeerSecurity) -> MetadataReply {
    state.apply(&MetadataCommand::SetPeerSecurity { revision: None, security }, 51).0
}

#[test]
fn the_key_of_a_node_never_changes_and_belongs_to_no_other() {
    let mut state = three_nodes();
    assert_eq!(set_key(&mut state, 1, 1), MetadataReply::NodeKeySet);
    assert_eq!(set_key(&mut state, 1, 1), MetadataReply::NodeKeySet, "its answer was lost");
    assert_eq!(state.peers().revision, 1);
    for (node, number, why) in [(1, 9, "another key"), (2, 1, "belongs to node 1")] {
        let MetadataReply::Refused(refusal) = set_key(&mut state, node, number) else { panic!("node {node}") };
        assert!(refusal.to_string().contains(why), "{refusal}");
    }
    assert_eq!(set_key(&mut state, 7, 7), MetadataReply::Refused(MetadataRefusal::UnknownNode(NodeId(7))));
}

#[test]
fn the_key_of_a_removed_node_opens_nothing_and_its_id_gets_no_other() {
    let mut state = three_nodes();
    set_key(&mut state, 3, 3);
    state.apply(&MetadataCommand::SetLeaving { node: NodeId(3), leaving: Some(Leaving::Dead) }, 52);
    assert_eq!(state.apply(&MetadataCommand::ForgetNode { node: NodeId(3) }, 53).0, MetadataReply::NodeForgotten);
    assert_eq!(state.peers().owner(key(3)), None);
    for number in [3, 4] {
        let removed = MetadataRefusal::NodeRemoved(NodeId(3));
        assert_eq!(set_key(&mut state, 3, number), MetadataReply::Refused(removed));
    }
}

#[test]
fn a_cluster_is_sealed_only_with_the_keys_of_all_nodes_that_live() {
    let mut state = three_nodes();
    set_key(&mut state, 1, 1);
    set_key(&mut state, 2, 2);
    assert_eq!(secure(&mut state, PeerSecurity::Moving), MetadataReply::PeerSecuritySet);
    assert!(matches!(secure(&mut state, PeerSecurity::Sealed), MetadataReply::Refused(_)));
    state.apply(&MetadataCommand::SetLeaving { node: NodeId(3), leaving: Some(Leaving::Dead) }, 52);
    let outdated = MetadataCommand::SetPeerSecurity { revision: Some(2), security: PeerSecurity::Sealed };
    assert!(matches!(state.apply(&outdated, 53).0, MetadataReply::Refused(_)), "a key came meanwhile");
    assert_eq!(secure(&mut state, PeerSecurity::Sealed), MetadataReply::PeerSecuritySet);
    assert_eq!(secure(&mut state, PeerSecurity::Moving), MetadataReply::PeerSecuritySet);
    assert!(state.peers().is_sealed(), "it has moved already");
    assert_eq!(secure(&mut state, PeerSecurity::Open), MetadataReply::PeerSecuritySet);
    assert!(!state.peers().is_sealed());
    let rows = state.rows();
    let mut again = MetadataState::default();
    again.load(rows);
    assert_eq!(again, state);
}

#[test]
fn a_node_takes_newer_rows_only_and_stays_sealed_until_its_cluster_has_decided() {
    let row = |revision, security, keys: &[u8]| PeersRow {
        revision,
        security,
        keys: keys.iter().map(|number| (NodeId(u64::from(*number)), key(*number))).collect(),
    };
    let formed = row(0, Some(PeerSecurity::Sealed), &[1, 2, 3]);
    let first = formed.updated(&row(1, None, &[1])).unwrap();
    assert_eq!(first, row(1, Some(PeerSecurity::Sealed), &[1, 2, 3]));
    assert_eq!(first.updated(&row(1, Some(PeerSecurity::Open), &[])), None);
    let opened = row(5, Some(PeerSecurity::Open), &[1, 2]);
    assert_eq!(first.updated(&opened), Some(opened));
}

#[test]
fn after_a_loss_of_metadata_the_row_is_newer_than_any_lost_one() {
    let mut state = three_nodes();
    state.apply(&MetadataCommand::RaiseLevel { level: LEVELS.max }, 49);
    set_key(&mut state, 1, 1);
    let recovery = RecoverMetadata { survivor: NodeId(1), lost: vec![NodeId(2)], decided_at_ms: 0 };
    state.apply(&MetadataCommand::RecoverMetadata(recovery), 54);
    assert!(state.peers().revision > 1_000 && state.peers().owner(key(1)) == Some(NodeId(1)));
}
