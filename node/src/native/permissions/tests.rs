#![expect(clippy::unwrap_used, reason = "tests")]

use std::{
    collections::{BTreeSet, HashSet},
    mem::discriminant,
};

use quorate_cluster_config::{Address, ClientKey, Grant, LoginName, Name, TopicConfig, TopicId, TopicName};
use quorate_metadata::{ClientKeyRow, Credential, Identity, MetadataState, Row, TopicAccess, TopicRow, UserRow};
use quorate_node_broker::access::Access;
use quorate_protocol::{ApiError, ErrorCode, LOGINS_SINCE, QuorateApiRequest as Call, TrimRequest};

use self::calls::{Sample, Targets, samples};
use super::{check, error_response};

#[path = "../../../tests/access/calls.rs"]
mod calls;

/// The topic `shop/orders`.
const ORDERS: TopicId = TopicId(1);

fn name(text: &str) -> Name {
    Name::parse(text).unwrap()
}

fn topic(text: &str) -> TopicName {
    TopicName::parse(text).unwrap()
}

/// Returns the metadata of a cluster that requires authentication, with the topics `shop/orders` and `bank/loans`, and
/// the user anna with these permissions.
fn state(permissions: &[&str]) -> MetadataState {
    let row = |id, named: &str| {
        Row::Topic(TopicRow {
            id,
            name: topic(named),
            config: TopicConfig::default(),
            created_at: 1,
            partitions: Vec::new(),
            moved: BTreeSet::new(),
        })
    };
    let user = |named: &str, permissions: &[&str], credentials| {
        let grants = permissions.iter().map(|permission| Grant::parse(permission).unwrap()).collect();
        Row::User(UserRow { name: name(named), grants, credentials })
    };
    let credential = |named: &str, only: Option<&str>| Credential {
        name: name(named),
        verifiers: Vec::new(),
        created_at_ms: 0,
        expires_at_ms: None,
        only: only.map(|permission| vec![Grant::parse(permission).unwrap()]),
    };
    let mut state = MetadataState::default();
    let credentials = vec![credential("password", None), credential("reader", Some("read shop/orders"))];
    state.load(vec![row(ORDERS, "shop/orders"), row(TopicId(2), "bank/loans"), user("anonymous", &[], Vec::new())]);
    state.load(vec![user("anna", permissions, credentials), Row::UsersChangedAt(7)]);
    state
}

fn anna(credential: &str) -> Access {
    let access = Access::default();
    access.follow(&Identity::User(LoginName { user: name("anna"), credential: name(credential) }));
    access
}

fn allowed(call: &Call, access: &Access, state: &MetadataState) -> Result<(), ApiError> {
    check(call, |need| access.check(state, need))
}

fn all() -> Vec<Sample> {
    samples(&Targets {
        topic: ORDERS,
        groups: TopicId(9),
        transactions: TopicId(10),
        peer: Address::parse("127.0.0.1:1").unwrap(),
    })
}

#[test]
fn each_request_is_rejected_without_sufficient_permissions() {
    let kinds: BTreeSet<String> = all().iter().map(Sample::kind).collect();
    assert_eq!(kinds.len(), 68, "{kinds:?}");
    for Sample { call, needed, too_few } in all() {
        let unauthenticated = allowed(&call, &Access::default(), &state(&["admin"])).unwrap_err();
        assert_eq!(unauthenticated.code, ErrorCode::NotAuthenticated, "{call:?}");
        for enough in [needed, &["admin"]] {
            assert_eq!(allowed(&call, &anna("password"), &state(enough)), Ok(()), "{call:?}");
        }
        if needed.is_empty() {
            continue;
        }
        for too_few in [&[][..], too_few] {
            let error = allowed(&call, &anna("password"), &state(too_few)).unwrap_err();
            match error.code {
                ErrorCode::NotAuthorized => assert!(error.message.contains("needs the permission"), "{error}"),
                code => assert_eq!((code, too_few.contains(&"monitor")), (ErrorCode::UnknownTopic, false), "{call:?}"),
            }
        }
        let gone = allowed(&call, &anna("ci"), &state(&["admin"])).unwrap_err();
        assert!(gone.code == ErrorCode::NotAuthenticated && gone.message.contains("revoked"), "{gone}");
    }
}

#[test]
fn each_request_about_security_has_a_sample() {
    let kind = |sample: Sample| match sample.call {
        Call::Security { request } => Some(discriminant(&request)),
        _ => None,
    };
    assert_eq!(all().into_iter().filter_map(kind).collect::<HashSet<_>>().len(), 22);
}

#[test]
fn a_certificate_name_grants_nothing_once_its_key_is_pinned_or_revoked() {
    let key = ClientKey([1; 32]);
    let login = LoginName { user: name("anna"), credential: name("reader") };
    let trim = Call::Trim { request: TrimRequest { topic: ORDERS, partition: 0, before: 1 } };
    for row in [Row::ClientKey(ClientKeyRow { login, key: Some(key) }), Row::RevokedKey { key, revoked_at: Some(8) }] {
        let access = Access::default();
        let mut state = state(&["admin"]);
        access.show(key);
        access.follow(&Identity::Certified(name("anna")));
        assert_eq!(allowed(&trim, &access, &state), Ok(()));
        state.load(vec![row, Row::UsersChangedAt(8)]);
        assert_eq!(allowed(&trim, &access, &state).unwrap_err().code, ErrorCode::NotAuthenticated);
        access.follow(&Identity::User(LoginName::of_password(name("anna"))));
        assert_eq!(allowed(&trim, &access, &state), Ok(()), "a login counts instead of the certificate");
    }
}

#[test]
fn a_hidden_topic_looks_like_a_missing_one() {
    let access = anna("password");
    let state = state(&["manage shop/*"]);
    let trim = |topic| Call::Trim { request: TrimRequest { topic, partition: 0, before: 1 } };
    let hidden = allowed(&trim(TopicId(2)), &access, &state).unwrap_err();
    assert_eq!(hidden, ApiError::new(ErrorCode::UnknownTopic, "no topic has the id 2"));
    assert!(allowed(&trim(TopicId(3)), &access, &state).is_ok(), "whoever answers says the same of topic 3");
    let seen = state.topics().filter(|topic| access.sees(&state, topic)).map(|topic| topic.name.to_string());
    assert_eq!(seen.collect::<Vec<_>>(), ["shop/orders"]);
}

#[test]
fn the_error_names_the_missing_permission_and_how_to_grant_it() {
    let produce = |state: &MetadataState, credential| {
        let topic = state.topic(ORDERS).unwrap();
        let need =
            quorate_node_broker::access::Requirement::Topic { id: topic.id, named: None, access: TopicAccess::Write };
        anna(credential).check(state, need).unwrap_err().message
    };
    let message = produce(&state(&["read shop/*"]), "password");
    assert!(message.ends_with("`quorate grant anna write shop/orders`"), "{message}");
    let message = produce(&state(&["write shop/*"]), "reader");
    assert!(message.contains("the token anna/reader is limited to other permissions"), "{message}");
}

#[test]
fn permission_changes_apply_to_the_next_request() {
    let access = anna("password");
    let before = state(&["read shop/*"]);
    let mut after = state(&[]);
    after.load(vec![Row::UsersChangedAt(8)]);
    let topic = before.topic(ORDERS).unwrap();
    assert_eq!(access.on_topic(&before, topic), TopicAccess::Read);
    assert_eq!(access.on_topic(&after, topic), TopicAccess::Hidden);
    access.follow(&Identity::Anonymous);
    assert_eq!(access.on_topic(&before, topic), TopicAccess::Hidden, "the client has logged out");
    assert_eq!(access.identity(), quorate_metadata::Identity::Anonymous);
}

#[test]
fn an_error_response_matches_its_request_and_older_clients_can_decode_it() {
    let error = ApiError::new(ErrorCode::NotAuthorized, "no");
    for sample in all() {
        let response = format!("{:?}", error_response(&sample.call, error.clone()));
        assert!(response.starts_with(&format!("{}(Err(", sample.kind())), "{response}");
    }
    assert_eq!(error.clone().for_version(LOGINS_SINCE - 1).code, ErrorCode::InvalidRequest);
    assert_eq!(error.for_version(LOGINS_SINCE).code, ErrorCode::NotAuthorized);
}
