use super::*;

fn source() -> TopicOptionChanges {
    set("mirror.source", "cluster/topic")
}

fn mirror() -> MetadataState {
    let mut state = at_level(13);
    create_with(&mut state, &source().set("flush.ms", 1)).unwrap();
    state
}

fn change(state: &mut MetadataState, changes: TopicOptionChanges) -> Result<(), String> {
    alter(state, TopicAlteration::default(), &changes)
}

fn overrides(state: &MetadataState) -> Vec<&str> {
    state.topic_options(TOPIC).mirror_overrides().collect()
}

fn promote(state: &mut MetadataState, topics: &[TopicId], history: u64) -> Result<(), String> {
    let promotion = |topic: &TopicId| Promotion { topic: *topic, name: name(), forked_at: Some(vec![5]), history };
    run(state, Ok(MetadataCommand::PromoteMirrors { topics: topics.iter().map(promotion).collect() }))
}

#[test]
fn an_option_that_a_user_sets_is_not_copied_until_it_is_reset() {
    let mut state = mirror();
    change(&mut state, set("segment.ms", "1000")).unwrap();
    let minute = TopicAlteration { retention_time: Some(Some(Duration::from_secs(60))), ..Default::default() };
    alter(&mut state, minute, &TopicOptionChanges::new()).unwrap();
    assert_eq!(overrides(&state), ["retention.ms", "segment.ms"]);
    assert!(!state.topic_options(TOPIC).follows_source_retention());

    let copied = || source().set("flush.ms", 2).set("segment.ms", 2).reset("retention.ms");
    let values = |state: &MetadataState| {
        ["flush.ms", "segment.ms", "retention.ms"]
            .map(|name| state.topic_options(TOPIC).get(name).unwrap_or("-"))
            .join(" ")
    };
    change(&mut state, copied()).unwrap();
    assert_eq!(values(&state), "2 1000 60000");
    change(&mut state, TopicOptionChanges::new().reset("segment.ms").reset("retention.ms")).unwrap();
    change(&mut state, copied()).unwrap();
    assert_eq!((values(&state).as_str(), overrides(&state)), ("2 2 -", vec![]));
}

#[test]
fn a_replacement_of_all_options_overrides_only_those_that_differ() {
    let mut state = mirror();
    change(&mut state, set("preallocate", "true")).unwrap();
    change(&mut state, set("flush.ms", "1").set("segment.ms", 1000).reset_others()).unwrap();
    assert!(state.topic_options(TOPIC).is_mirror());
    assert_eq!(overrides(&state), ["segment.ms"]);
}

#[test]
fn only_a_copier_adds_partitions_and_it_changes_nothing_after_the_promotion() {
    let mut state = mirror();
    let partitions = |count| TopicAlteration { partitions: Some(count), ..Default::default() };
    assert!(alter(&mut state, partitions(2), &TopicOptionChanges::new()).unwrap_err().contains("read-only mirror"));
    alter(&mut state, partitions(2), &source()).unwrap();
    for changes in [set("mirror.source", "other/topic"), TopicOptionChanges::new().reset("mirror.source")] {
        assert!(change(&mut state, changes).unwrap_err().contains("cannot be changed"));
    }
    promote(&mut state, &[TOPIC], 7).unwrap();
    for changes in [source().set("flush.ms", 2), set("mirror.overrides", "flush.ms")] {
        assert!(change(&mut state, changes).unwrap_err().contains("not a mirror"));
    }
}

#[test]
fn a_promotion_applies_to_all_of_its_topics_or_to_none_and_only_once() {
    let mut state = mirror();
    change(&mut state, set("segment.ms", "1000")).unwrap();
    promote(&mut state, &[TOPIC, TopicId(9)], 7).unwrap_err();
    assert!(state.topic_options(TOPIC).is_mirror() && state.timeline(TOPIC).is_none());
    for history in [7, 8] {
        promote(&mut state, &[TOPIC], history).unwrap();
        assert_eq!(options(&state), [("flush.ms", "1"), ("segment.ms", "1000")]);
        assert_eq!(state.timeline(TOPIC).unwrap().id(), 7);
    }
}
