#![expect(clippy::unwrap_used, reason = "tests")]

mod certificates;

use super::*;
use crate::{MetadataCommand, MetadataState, state::LEVELS};

fn name(text: &str) -> Name {
    Name::parse(text).unwrap()
}

fn grants(texts: &[&str]) -> Vec<Grant> {
    texts.iter().map(|text| Grant::parse(text).unwrap()).collect()
}

/// What a client might send; other bytes for each `seed`.
fn credential(called: &str, seed: u8) -> Credential {
    let verifier = |hash, bytes: usize| Verifier {
        hash,
        salt: vec![seed; 16],
        iterations: 4_096,
        stored_key: vec![1; bytes],
        server_key: vec![2; bytes],
    };
    Credential {
        name: name(called),
        verifiers: vec![verifier(ScramHash::Sha256, 32), verifier(ScramHash::Sha512, 64)],
        created_at_ms: 1,
        expires_at_ms: None,
        only: None,
    }
}

/// A state with the commands that made it.
#[derive(Default)]
struct Cluster {
    state: MetadataState,
    index: u64,
}

impl Cluster {
    /// Makes a change as `by`, anonymous if that is empty. Returns the refusal, if any.
    fn change(&mut self, by: &str, change: UserChange) -> Result<(), String> {
        let by = if by.is_empty() { Identity::Anonymous } else { Identity::User(LoginName::parse(by).unwrap()) };
        let before = self.state.clone();
        self.index += 1;
        let command = MetadataCommand::ChangeUsers(ChangeUsers { by, change });
        let (reply, rows) = self.state.apply(&command, self.index);
        let changed = self.state != before;
        assert_eq!(changed, !rows.is_empty(), "what changes is in the rows, and nothing else");
        assert_eq!(changed, self.state.users_revision() != before.users_revision());
        let mut stored = before;
        stored.load(rows);
        assert_eq!(stored, self.state, "the rows lead to the same state");
        match reply {
            MetadataReply::UsersChanged => Ok(()),
            MetadataReply::Refused(refusal) => Err(refusal.to_string()),
            reply => Err(format!("unexpected {reply:?}")),
        }
    }

    fn create(&mut self, by: &str, user: &str, rights: &[&str]) -> Result<(), String> {
        let change = UserChange::Create {
            user: name(user),
            grants: grants(rights),
            password: Some(credential("password", user.as_bytes()[0])),
        };
        self.change(by, change)
    }

    fn closed() -> Self {
        let mut cluster = Self::default();
        cluster.create("", "anna", &["admin"]).unwrap();
        cluster.change("anna", UserChange::Close).unwrap();
        cluster
    }
}

fn revoke(login: &str) -> UserChange {
    UserChange::RevokeCredential(LoginName::parse(login).unwrap())
}

#[test]
fn a_cluster_is_open_until_anonymous_loses_its_rights() {
    let mut cluster = Cluster::default();
    assert!(cluster.state.is_open());
    let anonymous = cluster.state.unchanged_anonymous().unwrap();
    assert_eq!((anonymous.name.as_str(), anonymous.grants), (ANONYMOUS, grants(&["admin"])));
    cluster.create("", "anna", &["admin"]).unwrap();
    assert!(cluster.state.is_open(), "users change nothing for those who have not moved yet");
    let refused = cluster.change("", UserChange::Close).unwrap_err();
    assert!(refused.contains("log in as an administrator first"), "{refused}");
    cluster.change("anna", UserChange::Close).unwrap();
    assert!(!cluster.state.is_open() && cluster.state.anonymous_grants().is_empty());
    assert_eq!(cluster.state.unchanged_anonymous(), None);
    let refused = cluster.create("", "bob", &[]).unwrap_err();
    assert!(refused.contains("requires the admin permission"), "{refused}");
    cluster.change("anna", UserChange::Open).unwrap();
    assert!(cluster.state.is_open());
}

#[test]
fn further_rights_of_anonymous_do_not_close_the_cluster() {
    let mut cluster = Cluster::default();
    let public = UserChange::Grant { user: name(ANONYMOUS), grants: grants(&["read public/*"]) };
    cluster.change("", public).unwrap();
    assert!(cluster.state.is_open());
    assert_eq!(cluster.state.anonymous_grants(), grants(&["admin", "read public/*"]));
}

#[test]
fn public_rights_outlast_an_open_cluster_once_all_nodes_keep_them() {
    for (level, open, closed) in
        [(5, &["admin"][..], &[][..]), (6, &["admin", "read public/*"][..], &["read public/*"][..])]
    {
        let mut cluster = Cluster::closed();
        cluster.state.load(vec![Row::Level(level)]);
        let public = UserChange::Grant { user: name(ANONYMOUS), grants: grants(&["read public/*"]) };
        cluster.change("anna", public).unwrap();
        for _ in 0..2 {
            cluster.change("anna", UserChange::Open).unwrap();
            assert_eq!(cluster.state.anonymous_grants(), grants(open), "level {level}");
        }
        cluster.change("anna", UserChange::Close).unwrap();
        assert_eq!(cluster.state.anonymous_grants(), grants(closed), "level {level}");
    }
}

#[test]
fn nobody_locks_out_himself_or_all_others() {
    let mut cluster = Cluster::closed();
    let admin = || UserChange::Revoke { user: name("anna"), grants: grants(&["admin"]) };
    for change in [revoke("anna"), UserChange::Delete { user: name("anna") }, admin()] {
        let refused = cluster.change("anna", change).unwrap_err();
        assert!(refused.contains("no longer be an administrator"), "{refused}");
    }
    let expiring = Credential { expires_at_ms: Some(9), ..credential("brief", 8) };
    let change = UserChange::SetCredential { user: name("anna"), credential: expiring, replace: false };
    cluster.change("anna", change).unwrap();
    let refused = cluster.change("anna/brief", revoke("anna")).unwrap_err();
    assert!(refused.contains("a non-expiring password or token"), "{refused}");
    cluster.create("anna", "bob", &["admin"]).unwrap();
    cluster.change("bob", UserChange::Delete { user: name("anna") }).unwrap();
    assert!(cluster.change("anna", revoke("bob")).unwrap_err().contains("requires the admin permission"));
    cluster.change("bob", UserChange::Open).unwrap();
    cluster.change("", revoke("bob")).unwrap();
    assert!(cluster.change("", UserChange::Close).is_err());
    let by = Identity::Owner;
    let change = UserChange::Close;
    let reply = cluster.state.apply(&MetadataCommand::ChangeUsers(ChangeUsers { by, change }), 99).0;
    assert_eq!((reply, cluster.state.is_open()), (MetadataReply::UsersChanged, false), "the owner can come back");
}

#[test]
fn a_change_may_be_sent_twice_but_replaces_nothing_by_accident() {
    let mut cluster = Cluster::closed();
    cluster.create("anna", "bob", &["read shop/*"]).unwrap();
    cluster.create("anna", "bob", &["read shop/*"]).unwrap();
    let other = UserChange::Create { user: name("bob"), grants: Vec::new(), password: Some(credential("password", 7)) };
    assert!(cluster.change("anna", other).unwrap_err().contains("already exists"));
    let token =
        |seed, replace| UserChange::SetCredential { user: name("bob"), credential: credential("ci", seed), replace };
    cluster.change("anna", token(1, false)).unwrap();
    cluster.change("anna", token(1, false)).unwrap();
    assert!(cluster.change("anna", token(2, false)).unwrap_err().contains("already exists"));
    cluster.change("anna", token(2, true)).unwrap();
    let bob = cluster.state.user(&name("bob")).unwrap();
    assert_eq!(bob.credentials, [credential("ci", 2), credential("password", b'b')]);
}

#[test]
fn what_does_not_exist_is_refused_with_its_name() {
    let mut cluster = Cluster::closed();
    for (change, part) in [
        (UserChange::Delete { user: name("bob") }, "no user bob"),
        (revoke("anna/ci"), "no password or token anna/ci"),
        (
            UserChange::Revoke { user: name("anna"), grants: grants(&["read shop/a"]) },
            "not granted exactly 'read shop/a'",
        ),
        (UserChange::Delete { user: name(ANONYMOUS) }, "cannot be deleted"),
        (
            UserChange::SetCredential { user: name(ANONYMOUS), credential: credential("ci", 1), replace: false },
            "has permissions, but no password",
        ),
    ] {
        let refused = cluster.change("anna", change).unwrap_err();
        assert!(refused.contains(part), "{refused}");
    }
    assert!(cluster.create("anna", ANONYMOUS, &[]).unwrap_err().contains("choose another name"));
}

#[test]
fn verifiers_that_no_login_could_use_are_refused() {
    let mut cluster = Cluster::default();
    let breaks: [fn(&mut Vec<Verifier>); 6] = [
        |verifiers| verifiers.truncate(1),
        |verifiers| verifiers.reverse(),
        |verifiers| verifiers[0].salt = vec![0; 1 << 20],
        |verifiers| verifiers[1].iterations = 1,
        |verifiers| verifiers[1].iterations = u32::MAX,
        |verifiers| verifiers[0].stored_key.truncate(31),
    ];
    for broken in breaks {
        let mut password = credential("password", 1);
        broken(&mut password.verifiers);
        let change = UserChange::Create { user: name("anna"), grants: Vec::new(), password: Some(password) };
        assert!(cluster.change("", change).unwrap_err().contains("valid verifier"));
    }
}

#[test]
fn everybody_may_change_his_own_password_and_nothing_else_of_it() {
    let mut cluster = Cluster::closed();
    cluster.create("anna", "bob", &["read shop/*"]).unwrap();
    let limited =
        Credential { expires_at_ms: Some(9), only: Some(grants(&["read shop/orders"])), ..credential("password", 1) };
    let set = |credential| UserChange::SetCredential { user: name("bob"), credential, replace: true };
    cluster.change("anna", set(limited.clone())).unwrap();
    cluster.change("anna", set(credential("ci", 2))).unwrap();
    let own = |seed| UserChange::SetOwnPassword { verifiers: credential("password", seed).verifiers, created_at_ms: 5 };
    for by in ["", "bob/ci"] {
        let refused = cluster.change(by, own(3)).unwrap_err();
        assert!(refused.contains("log in with the password"), "{by:?}: {refused}");
    }
    assert!(
        cluster.change("bob", set(credential("password", 3))).unwrap_err().contains("requires the admin permission")
    );
    cluster.change("bob", own(3)).unwrap();
    let expected = Credential { verifiers: credential("password", 3).verifiers, created_at_ms: 5, ..limited };
    assert_eq!(cluster.state.credential(&LoginName::parse("bob").unwrap()), Some(&expected));
    assert!(cluster.change("bob/gone", own(4)).is_err());
}

#[test]
fn a_password_for_one_hash_function_needs_nodes_that_know_such_ones() {
    let mut cluster = Cluster::closed();
    for hash in 0..2 {
        let mut password = credential("password", 7);
        password.verifiers = vec![password.verifiers.remove(hash)];
        let change = UserChange::SetCredential { user: name("anna"), credential: password.clone(), replace: true };
        cluster.state.load(vec![Row::Level(ONE_HASH - 1)]);
        assert!(cluster.state.check_users_understood(&change).is_err());
        assert!(cluster.change("anna", change.clone()).unwrap_err().contains("valid verifier"));
        cluster.state.load(vec![Row::Level(ONE_HASH)]);
        assert!(cluster.state.check_users_understood(&change).is_ok());
        cluster.change("anna", change).unwrap();
        assert_eq!(cluster.state.user(&name("anna")).unwrap().credentials, [password]);
    }
}

#[test]
fn all_of_it_survives_a_snapshot_and_is_bounded() {
    let mut cluster = Cluster::closed();
    assert_eq!(MetadataState::decode(&cluster.state.encode()).unwrap(), cluster.state);
    assert!(LEVELS.understands(USERS));
    let many = (0..=limits::GRANTS_MAX).map(|number| Grant::parse(&format!("read shop/{number}")).unwrap());
    let change = UserChange::Grant { user: name("anna"), grants: many.collect() };
    assert!(cluster.change("anna", change).unwrap_err().contains("at most 10000 permissions"));
}

#[test]
fn transactions_and_their_permissions_need_level_9_and_survive_a_snapshot() {
    let mut cluster = Cluster::closed();
    let ids = grants(&["write transaction:billing-*"]);
    let change = UserChange::Grant { user: name("anna"), grants: ids.clone() };
    cluster.state.load(vec![Row::Level(8)]);
    assert!(cluster.state.transactions().unwrap_err().to_string().contains("need metadata level 9"));
    assert!(cluster.state.check_users_understood(&change).is_err());
    cluster.state.load(vec![Row::Level(9)]);
    assert!(cluster.state.transactions().is_ok() && cluster.state.check_users_understood(&change).is_ok());
    cluster.change("anna", change).unwrap();
    let decoded = MetadataState::decode(&cluster.state.encode()).unwrap();
    assert!(decoded.user(&name("anna")).unwrap().grants.contains(&ids[0]));
}
