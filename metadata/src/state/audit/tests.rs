#![expect(clippy::unwrap_used, reason = "tests")]

use quorate_cluster_config::{Name, TopicConfig, TopicName};

use super::*;
use crate::{
    ChangeUsers, MetadataCommand, UserChange,
    state::{Levels, TopicAlteration},
};

/// A state that is at the newest level, with one node.
fn state() -> MetadataState {
    let mut state = MetadataState::default();
    let address = quorate_cluster_config::Address::parse("localhost:1").unwrap();
    let place = crate::NodePlace { client_address: address.clone(), peer_address: address, rack: None };
    let levels = Levels { min: AUDIT, max: AUDIT };
    let metadata_replica = quorate_cluster_config::ReplicaId(1);
    state.apply(&MetadataCommand::RegisterNode { node: NodeId(1), metadata_replica, place, levels }, 1);
    state
}

fn record(number: u64) -> AuditRecord {
    AuditRecord {
        id: number.into(),
        at_ms: 7,
        node: NodeId(1),
        by: Some(Identity::Owner),
        address: "10.0.0.1".to_owned(),
        action: "topic.create".to_owned(),
        resource: "topic:orders".to_owned(),
        detail: String::new(),
        outcome: AuditOutcome::Done,
        count: 1,
    }
}

/// Applies a command with a record, and checks that the rows lead to the same state.
fn apply(state: &mut MetadataState, command: MetadataCommand, index: u64) -> MetadataReply {
    let mut stored = state.clone();
    let command = MetadataCommand::As { record: record(index), command: RecordedCommand::from(&command) };
    let (reply, rows) = state.apply(&command, index);
    stored.load(rows);
    assert_eq!(stored, *state);
    reply
}

fn create_user(state: &mut MetadataState, index: u64) {
    let change = UserChange::Create { user: Name::parse("anna").unwrap(), grants: Vec::new(), password: None };
    let change = MetadataCommand::ChangeUsers(ChangeUsers { by: Identity::Owner, change });
    assert_eq!(apply(state, change, index), MetadataReply::UsersChanged);
}

fn create_topic(state: &mut MetadataState, name: &str, index: u64) -> MetadataReply {
    let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
    let command = MetadataCommand::CreateTopic { name: TopicName::parse(name).unwrap(), config, live: Vec::new() };
    apply(state, command, index)
}

fn waiting(state: &MetadataState) -> Vec<u64> {
    state.records_waiting().map(|row| row.index).collect()
}

#[test]
fn each_change_since_the_first_user_has_its_record_and_a_refused_one_has_none() {
    let mut state = state();
    assert!(matches!(create_topic(&mut state, "early", 2), MetadataReply::TopicCreated { .. }));
    assert!(waiting(&state).is_empty() && !state.is_audited(), "an open cluster without users has no audit");
    create_user(&mut state, 3);
    create_topic(&mut state, "orders", 4);
    assert!(matches!(create_topic(&mut state, "orders", 5), MetadataReply::Refused(_)));
    // The answer to the first try was lost.
    create_user(&mut state, 6);
    assert_eq!(waiting(&state), [3, 4]);
    assert_eq!(state.records_waiting().next().unwrap().record, record(3));
    assert_eq!(MetadataState::decode(&state.encode()).unwrap(), state, "a snapshot holds them");
    state.apply(&MetadataCommand::ForgetRecords { until: 3, lost: 0 }, 7);
    assert_eq!(waiting(&state), [4]);
}

#[test]
fn what_the_cluster_does_by_itself_has_no_record() {
    let mut state = state();
    create_user(&mut state, 2);
    create_topic(&mut state, "orders", 3);
    let topic = state.topics().next().unwrap();
    let name = topic.name.clone();
    let topic = topic.id;
    let alteration = TopicAlteration { partitions: Some(2), ..TopicAlteration::default() };
    state.apply(&MetadataCommand::AlterTopic { topic, name, alteration, live: Vec::new() }, 4);
    assert_eq!(waiting(&state), [2, 3]);
}

#[test]
fn without_a_topic_the_newest_records_stay_and_the_others_are_counted() {
    let mut state = state();
    create_user(&mut state, 2);
    let most = limits::AUDIT_RECORDS_WAITING_MAX as u64;
    for index in 3..most + 5 {
        let evening = index % 2 == 0;
        apply(&mut state, MetadataCommand::SetEvening { evening }, index);
    }
    assert_eq!(waiting(&state), (5..most + 5).collect::<Vec<_>>());
    assert_eq!(state.records_lost(), LostRecords { count: 3, told: 0 });
    assert_eq!(MetadataState::decode(&state.encode()).unwrap(), state);
    for _ in 0..2 {
        // The second one is the same command again, since its answer was lost.
        state.apply(&MetadataCommand::ForgetRecords { until: most + 5, lost: 3 }, most + 6);
        assert_eq!((waiting(&state), state.records_lost()), (Vec::new(), LostRecords { count: 3, told: 3 }));
    }
}

#[test]
fn a_recovery_of_the_metadata_has_a_record_although_no_node_was_asked() {
    let mut state = state();
    create_user(&mut state, 2);
    let recovery = RecoverMetadata { survivor: NodeId(1), lost: vec![NodeId(2), NodeId(3)], decided_at_ms: 9 };
    state.apply(&MetadataCommand::RecoverMetadata(recovery), 5);
    let record = state.records_waiting().last().unwrap().record;
    assert_eq!((record.action.as_str(), record.detail.as_str()), ("cluster.recover", "without the nodes 2, 3"));
}

#[test]
fn a_command_with_a_record_holds_no_other_one() {
    let mut command = MetadataCommand::RaiseLevel { level: 5 };
    for _ in 0..2 {
        command = MetadataCommand::As { record: record(1), command: RecordedCommand::from(&command) };
    }
    let mut state = MetadataState::default();
    let (reply, rows) = state.apply(&command, 1);
    assert!(matches!(reply, MetadataReply::Refused(_)) && rows.is_empty(), "{reply:?}");
}
