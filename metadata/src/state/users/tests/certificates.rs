//! Tests client certificates.

use quorate_cluster_config::ClientKey;

use super::*;
use crate::state::users::certificates::REVOKED_KEYS_MAX;

fn set(login: &str, key: u8, only: Option<&[&str]>) -> UserChange {
    let LoginName { user, credential: called } = LoginName::parse(login).unwrap();
    let credential = Credential { verifiers: Vec::new(), only: only.map(grants), ..credential(called.as_str(), 0) };
    UserChange::SetCertificate { user, credential, key: ClientKey([key; 32]) }
}

fn login_of(cluster: &Cluster, key: u8) -> Option<String> {
    cluster.state.login_of_key(&ClientKey([key; 32])).map(ToString::to_string)
}

fn revoked_count(cluster: &Cluster) -> usize {
    cluster.state.rows().iter().filter(|row| matches!(row, Row::RevokedKey { .. })).count()
}

#[test]
fn a_certificate_is_found_by_its_key_until_it_is_revoked_or_its_user_deleted() {
    let mut cluster = Cluster::closed();
    cluster.create("anna", "bob", &["read shop/*"]).unwrap();
    cluster.change("anna", set("bob/laptop", 1, Some(&["read shop/orders"]))).unwrap();
    cluster.change("anna", set("bob/phone", 2, None)).unwrap();
    assert_eq!((login_of(&cluster, 1).as_deref(), login_of(&cluster, 3)), (Some("bob/laptop"), None));
    assert_eq!(MetadataState::decode(&cluster.state.encode()).unwrap(), cluster.state);
    cluster.change("anna", revoke("bob/laptop")).unwrap();
    assert_eq!((login_of(&cluster, 1), login_of(&cluster, 2).as_deref()), (None, Some("bob/phone")));
    cluster.change("anna", UserChange::Delete { user: name("bob") }).unwrap();
    assert_eq!((login_of(&cluster, 2), cluster.state.client_keys().count()), (None, 0));
    cluster.create("anna", "carla", &[]).unwrap();
    cluster.change("anna", set("carla/laptop", 1, None)).unwrap();
    assert_eq!(login_of(&cluster, 1).as_deref(), Some("carla/laptop"), "the key may be used again");
}

#[test]
fn the_same_certificate_again_gets_new_limits_and_takes_the_place_of_nothing_else() {
    let mut cluster = Cluster::closed();
    cluster.change("anna", set("anna/laptop", 1, Some(&["monitor"]))).unwrap();
    cluster.change("anna", set("anna/laptop", 1, None)).unwrap();
    cluster.change("anna", set("anna/laptop", 1, None)).unwrap();
    let laptop = LoginName::parse("anna/laptop").unwrap();
    assert_eq!(cluster.state.credential(&laptop).unwrap().only, None);
    for (change, part) in [
        (set("anna/laptop", 2, None), "already exists"),
        (set("anna/phone", 1, None), "belongs to anna/laptop"),
        (set("anna", 3, None), "its own name"),
        (set("bob/laptop", 3, None), "no user bob"),
    ] {
        let refused = cluster.change("anna", change).unwrap_err();
        assert!(refused.contains(part), "{refused}");
    }
    let token =
        |replace| UserChange::SetCredential { user: name("anna"), credential: credential("laptop", 1), replace };
    assert!(cluster.change("anna", token(false)).unwrap_err().contains("already exists"));
    cluster.change("anna", token(true)).unwrap();
    assert_eq!(login_of(&cluster, 1), None, "a secret has taken its place");
}

#[test]
fn a_revoked_key_is_remembered_until_it_is_given_to_somebody_again() {
    let mut cluster = Cluster::closed();
    cluster.create("anna", "bob", &[]).unwrap();
    for (login, key) in [("anna/laptop", 1), ("anna/phone", 2), ("bob/laptop", 3)] {
        cluster.change("anna", set(login, key, None)).unwrap();
    }
    let secret = UserChange::SetCredential { user: name("anna"), credential: credential("phone", 1), replace: true };
    for change in [revoke("anna/laptop"), secret, UserChange::Delete { user: name("bob") }] {
        cluster.change("anna", change).unwrap();
    }
    assert_eq!(cluster.state.client_keys().count(), 0);
    assert_eq!([1, 2, 3, 4].map(|key| cluster.state.knows_key(&ClientKey([key; 32]))), [true, true, true, false]);
    assert_eq!(MetadataState::decode(&cluster.state.encode()).unwrap(), cluster.state);

    cluster.change("anna", set("anna/laptop", 4, None)).unwrap();
    assert!(cluster.state.knows_key(&ClientKey([1; 32])), "another key has its name");
    cluster.change("anna", set("anna/tablet", 1, None)).unwrap();
    assert_eq!(login_of(&cluster, 1).as_deref(), Some("anna/tablet"));
    assert_eq!(revoked_count(&cluster), 2);
}

#[test]
fn a_revocation_is_never_refused_and_the_oldest_one_makes_room() {
    let mut cluster = Cluster::closed();
    let key = |number: usize| {
        let mut key = [0; 32];
        key[..8].copy_from_slice(&(number as u64).to_be_bytes());
        ClientKey(key)
    };
    // The greatest key is the oldest.
    let row = |number| Row::RevokedKey { key: key(number), revoked_at: Some((REVOKED_KEYS_MAX - number) as u64) };
    cluster.state.load((0..REVOKED_KEYS_MAX).map(row).chain([Row::Level(12)]).collect());
    cluster.index = REVOKED_KEYS_MAX as u64;
    cluster.change("anna", set("anna/laptop", 1, None)).unwrap();
    cluster.change("anna", revoke("anna/laptop")).unwrap();
    let asked = [ClientKey([1; 32]), key(0), key(REVOKED_KEYS_MAX - 1)];
    assert_eq!(asked.map(|key| cluster.state.knows_key(&key)), [true, true, false]);
    assert_eq!(revoked_count(&cluster), REVOKED_KEYS_MAX);
    cluster.change("anna", set("anna/laptop", 1, None)).unwrap();
    assert_eq!(cluster.state.client_keys_left(), 0, "a revocation is still forgotten");
}

#[test]
fn certificates_need_nodes_that_know_them() {
    let mut cluster = Cluster::closed();
    for (level, is_understood) in [(5, false), (6, true)] {
        cluster.state.load(vec![Row::Level(level)]);
        assert_eq!(cluster.state.check_users_understood(&set("anna/laptop", 1, None)).is_ok(), is_understood);
        assert_eq!(cluster.state.allows_certificates(), is_understood);
    }
}

#[test]
fn who_is_named_by_a_certificate_has_the_rights_of_the_user() {
    let cluster = Cluster::closed();
    let rights = |user: &str| cluster.state.rights(&Identity::Certified(name(user))).map(Rights::is_admin);
    assert_eq!((rights("anna"), rights("bob"), rights(ANONYMOUS)), (Some(true), None, None));
}
