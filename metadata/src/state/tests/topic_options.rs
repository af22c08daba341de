mod mirrors;

use std::time::Duration;

use super::*;

const TOPIC: TopicId = TopicId(1);

fn name() -> TopicName {
    TopicName::parse("orders").unwrap()
}

fn at_level(level: u32) -> MetadataState {
    let mut state = three_nodes();
    assert_eq!(state.apply(&MetadataCommand::RaiseLevel { level }, 5).0, MetadataReply::LevelRaised);
    state
}

fn set(name: &str, value: &str) -> TopicOptionChanges {
    TopicOptionChanges::new().set(name, value)
}

fn run(state: &mut MetadataState, command: Result<MetadataCommand, TopicCommandError>) -> Result<(), String> {
    let mut stored = state.clone();
    let (reply, rows) = state.apply(&command.map_err(|error| error.to_string())?, 9);
    stored.load(rows);
    assert_eq!(stored, *state, "the rows describe the whole change");
    assert_eq!(MetadataState::decode(&state.encode()).as_ref(), Ok(&*state));
    match reply {
        MetadataReply::Refused(refusal) => Err(refusal.to_string()),
        _ => Ok(()),
    }
}

fn create_with(state: &mut MetadataState, options: &TopicOptionChanges) -> Result<(), String> {
    let command = state.topic_creation(name(), TopicConfig::default(), options, Vec::new());
    run(state, command)
}

fn alter(state: &mut MetadataState, alteration: TopicAlteration, options: &TopicOptionChanges) -> Result<(), String> {
    let command = state.topic_alteration(TOPIC, name(), alteration, options, Vec::new());
    run(state, command)
}

fn options(state: &MetadataState) -> Vec<(&str, &str)> {
    state.topic_options(TOPIC).iter().collect()
}

#[test]
fn options_are_created_changed_and_deleted_with_their_topic() {
    let mut state = at_level(7);
    let changes = set("retention.ms", "9223372036854775807").set("segment.ms", "1000");
    create_with(&mut state, &changes.clone().set("min.insync.replicas", "3")).unwrap_err();
    assert!(state.topic_named(&name()).is_none());
    create_with(&mut state, &changes).unwrap();
    assert_eq!(options(&state), [("retention.ms", "9223372036854775807"), ("segment.ms", "1000")]);
    assert_eq!(state.topic(TOPIC).unwrap().config.retention_time, None);

    let minute = TopicAlteration { retention_time: Some(Some(Duration::from_secs(60))), ..Default::default() };
    assert!(alter(&mut state, minute.clone(), &set("retention.ms", "5")).unwrap_err().contains("more than once"));
    alter(&mut state, minute, &TopicOptionChanges::new()).unwrap();
    alter(&mut state, TopicAlteration::default(), &set("segment.bytes", "2000000").reset("segment.ms")).unwrap();
    assert_eq!(options(&state), [("retention.ms", "60000"), ("segment.bytes", "2000000")]);
    assert_eq!(state.topic(TOPIC).unwrap().config.segment_bytes, 2_000_000);

    alter(&mut state, TopicAlteration::default(), &set("flush.ms", "0").reset_others()).unwrap();
    assert_eq!(options(&state), [("flush.ms", "0")]);
    assert_eq!(state.topic(TOPIC).unwrap().config, TopicConfig { retention_bytes: None, ..TopicConfig::default() });

    run(&mut state, Ok(MetadataCommand::DeleteTopic { topic: TOPIC, name: name() })).unwrap();
    assert!(options(&state).is_empty());
}

#[test]
fn the_replication_factor_cannot_fall_below_what_min_insync_replicas_promises() {
    let mut state = at_level(7);
    create_with(&mut state, &set("min.insync.replicas", "2")).unwrap();
    let replicas = |count| TopicAlteration { replication_factor: Some(count), ..TopicAlteration::default() };
    let refusal = alter(&mut state, replicas(1), &TopicOptionChanges::new()).unwrap_err();
    assert!(refusal.contains("set min.insync.replicas to 1"), "{refusal}");
    alter(&mut state, replicas(2), &TopicOptionChanges::new()).unwrap();
    alter(&mut state, replicas(1), &set("min.insync.replicas", "1")).unwrap();
}

#[test]
fn below_their_level_options_work_only_if_they_need_no_row() {
    let mut state = at_level(6);
    for (option, value) in [("segment.ms", "1000"), ("retention.ms", "5"), ("min.insync.replicas", "1")] {
        assert!(create_with(&mut state, &set(option, value)).unwrap_err().contains("need metadata level 7"));
    }
    let changes = set("segment.bytes", "2000000").set("cleanup.policy", "delete").set("min.insync.replicas", "2");
    create_with(&mut state, &changes).unwrap();
    alter(&mut state, TopicAlteration::default(), &set("retention.ms", "-1").reset_others()).unwrap();
    let expected =
        TopicConfig { segment_bytes: 2_000_000, retention_time: None, retention_bytes: None, ..Default::default() };
    assert_eq!(state.topic(TOPIC).unwrap().config, expected);
    let refusal = alter(&mut state, TopicAlteration::default(), &set("segment.bytes", "3000000")).unwrap_err();
    assert!(refusal.starts_with("cannot set segment.bytes yet"), "{refusal}");
    assert!(!state.rows().iter().any(|row| matches!(row, Row::TopicOptions { .. })));
}

#[test]
fn a_compacted_topic_has_a_size_limit_only_if_one_was_chosen() {
    let compact = set("cleanup.policy", "compact,delete");
    let unchanged = TopicAlteration::default;
    let default = TopicConfig::default().retention_bytes;
    let none = TopicOptionChanges::new();
    let limit = |state: &MetadataState| state.topic(TOPIC).unwrap().config.retention_bytes;
    for (at_creation, later, expected) in [
        (&compact, &none, None),
        (&none, &compact, None),
        (&set("retention.bytes", "10737418240"), &compact, default),
        (&compact, &set("cleanup.policy", "delete"), None),
    ] {
        let mut state = at_level(8);
        create_with(&mut state, at_creation).unwrap();
        alter(&mut state, unchanged(), later).unwrap();
        assert_eq!(limit(&state), expected, "{at_creation:?}, then {later:?}");
        alter(&mut state, TopicAlteration { retention_bytes: Some(default), ..unchanged() }, &compact).unwrap();
        alter(&mut state, unchanged(), &set("segment.ms", "1000")).unwrap();
        assert_eq!(limit(&state), default);
    }
    assert!(create_with(&mut at_level(6), &compact).unwrap_err().contains("need metadata level 7"));
    assert!(create_with(&mut at_level(7), &compact).unwrap_err().contains("need metadata level 8"));
}
