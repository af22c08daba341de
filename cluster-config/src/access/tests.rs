#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;

use proptest::{prelude::*, test_runner::RngSeed};

use super::*;
use crate::{Name, TopicName};

fn seeded() -> ProptestConfig {
    ProptestConfig { rng_seed: RngSeed::Fixed(20_261_222), cases: 2_000, ..ProptestConfig::default() }
}

fn pattern() -> impl Strategy<Value = NamePattern> {
    prop_oneof![
        "[a-zA-Z0-9._-]{1,12}".prop_filter_map("a name", |text| Name::parse(&text).ok()).prop_map(NamePattern::Exactly),
        "[a-zA-Z0-9._-]{1,12}".prop_map(NamePattern::Prefix),
        Just(NamePattern::Exactly(Name::parse("default").unwrap())),
        Just(NamePattern::Any),
    ]
}

fn grant() -> impl Strategy<Value = Grant> {
    let topic_right = prop_oneof![Just(TopicRight::Read), Just(TopicRight::Write), Just(TopicRight::Manage)];
    let group_right = prop_oneof![Just(GroupRight::Read), Just(GroupRight::Manage)];
    prop_oneof![
        prop_oneof![Just(ClusterRight::Monitor), Just(ClusterRight::Admin)].prop_map(Grant::Cluster),
        (topic_right, pattern(), pattern())
            .prop_map(|(right, stream, topic)| Grant::Topics(right, TopicPattern { stream, topic })),
        (group_right, pattern()).prop_map(|(right, groups)| Grant::Groups(right, groups)),
    ]
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn a_right_is_read_back_as_it_was_written(grant in grant()) {
        prop_assert_eq!(Grant::parse(&grant.to_string()), Ok(grant));
    }

    #[test]
    fn a_permission_on_any_group_name_is_read_back_and_covers_no_other_group(text in r"[a* \n\\u{}1é]{1,8}") {
        let name = Name::parse_group(&text).unwrap();
        for (groups, is_prefix) in [(NamePattern::Exactly(name), false), (NamePattern::Prefix(text.clone()), true)] {
            let grant = Grant::Groups(GroupRight::Read, groups);
            let read = Grant::parse(&grant.to_string()).unwrap();
            let longer = NamePattern::Exactly(Name::parse_group(&format!("{text}x")).unwrap());
            prop_assert_eq!(read.holds(&Grant::Groups(GroupRight::Read, longer)), is_prefix);
            prop_assert_eq!(read, grant);
        }
    }

    #[test]
    fn a_text_that_is_a_right_has_one_meaning(text in "(read|write|manage|monitor|admin) ?(group:)?[ad./*-]{0,6}") {
        if let Ok(grant) = Grant::parse(&text) {
            prop_assert_eq!(Grant::parse(&grant.to_string()), Ok(grant));
        }
    }

    #[test]
    fn a_pattern_covers_another_if_it_holds_all_that_the_other_holds(
        one in pattern(), other in pattern(), name in "[ab.]{1,4}",
    ) {
        let name = Name::parse(&format!("{name}x")).unwrap();
        prop_assert!(one.covers(&one));
        prop_assert!(!one.covers(&other) || !other.holds(&name) || one.holds(&name));
        let exactly = NamePattern::Exactly(name.clone());
        prop_assert_eq!(one.covers(&exactly), one.holds(&name));
    }

    #[test]
    fn a_login_is_read_back_as_it_was_written(user in "[a-z]{1,5}", credential in "password|[a-z]{1,3}") {
        let login = LoginName { user: Name::parse(&user).unwrap(), credential: Name::parse(&credential).unwrap() };
        prop_assert_eq!(LoginName::parse(&login.to_string()), Ok(login));
    }
}

/// Which of these topics a pattern holds.
fn held<'a>(pattern: &str, topics: &[&'a str]) -> BTreeSet<&'a str> {
    let pattern = TopicPattern::parse(pattern).unwrap();
    topics.iter().copied().filter(|topic| pattern.holds(&TopicName::parse(topic).unwrap())).collect()
}

#[test]
fn a_pattern_holds_one_topic_or_those_of_a_stream_or_with_a_prefix() {
    let topics = ["orders", "order-log", "shop/orders", "shop/returns", "shopping/orders", "_quorate/audit"];
    for (pattern, expected) in [
        ("shop/orders", &["shop/orders"][..]),
        ("shop/*", &["shop/orders", "shop/returns"]),
        ("shop/or*", &["shop/orders"]),
        ("shop*/orders", &["shop/orders", "shopping/orders"]),
        ("orders", &["orders"]),
        ("order*", &["orders", "order-log"]),
        ("default/*", &["orders", "order-log"]),
        ("*/*", &topics[..5]),
        ("_quorate/*", &["_quorate/audit"]),
        ("_*/audit", &[]),
    ] {
        assert_eq!(held(pattern, &topics), expected.iter().copied().collect(), "{pattern}");
    }
}

#[test]
fn rights_are_written_in_the_shortest_form() {
    for (text, shown) in [
        ("read default/orders", "read orders"),
        ("write default/*", "write default/*"),
        ("manage shop/or*", "manage shop/or*"),
        ("read group:bill*", "read group:bill*"),
        ("write transaction:bill*", "write transaction:bill*"),
        ("write transaction:a/b c", "write transaction:a/b c"),
        ("admin", "admin"),
    ] {
        assert_eq!(Grant::parse(text).unwrap().to_string(), shown);
    }
    assert_eq!(LoginName::parse("anna/password").unwrap().to_string(), "anna");
}

#[test]
fn a_text_that_is_no_right_is_refused_in_one_line_that_says_what_to_write() {
    for (text, part) in [
        ("reed orders", "is not a valid permission"),
        ("", "is not a valid permission"),
        ("read", "'read shop/orders'"),
        ("admin shop/*", "permission on the whole cluster"),
        ("write group:billing", "groups have no write permission"),
        ("read *", "*/* for all topics"),
        ("read or*ers", "only prefix patterns"),
        ("read a/b/c", "STREAM/TOPIC"),
        ("read  orders", "is not a valid name"),
        ("read group:", "must not be empty"),
        ("read transaction:billing", "'write transaction:billing-*'"),
        ("write transaction:", "must not be empty"),
    ] {
        let message = Grant::parse(text).unwrap_err().to_string();
        assert!(message.contains(part) && !message.contains('\n'), "{text:?}: {message}");
    }
}

#[test]
fn a_right_holds_the_lower_ones_on_the_same_and_on_fewer() {
    let holds = |one: &str, other: &str| Grant::parse(one).unwrap().holds(&Grant::parse(other).unwrap());
    for (greater, lower) in [
        ("manage shop/*", "write shop/or*"),
        ("write shop/or*", "read shop/orders"),
        ("manage group:*", "read group:billing"),
        ("admin", "manage _quorate/audit"),
        ("admin", "monitor"),
        ("write transaction:bill*", "write transaction:billing"),
        ("admin", "write transaction:*"),
    ] {
        assert!(holds(greater, lower) && !holds(lower, greater), "{greater}, {lower}");
    }
    for (one, other) in [("monitor", "read shop/a"), ("read */*", "read _quorate/audit"), ("read a/b", "read group:b")]
    {
        assert!(!holds(one, other) && !holds(other, one), "{one}, {other}");
    }
}

#[test]
fn a_permission_on_transactional_ids_is_unrelated_to_those_on_topics_and_groups() {
    let ids = Grant::parse("write transaction:*").unwrap();
    assert_eq!(ids.transactional_ids(), Some(&NamePattern::Any));
    for other in ["manage */*", "write */*", "read transaction/a", "manage group:*", "monitor"] {
        let other = Grant::parse(other).unwrap();
        assert!(other.transactional_ids().is_none() && !ids.holds(&other) && !other.holds(&ids), "{other}");
    }
}

#[test]
fn append_is_part_of_write_and_includes_nothing_else() {
    for (held, wanted, holds) in [
        ("append sh*/or*", "append shop/orders", true),
        ("write shop/*", "append shop/orders", true),
        ("append shop/orders", "append shop2/orders", false),
        ("append */*", "append _quorate/audit", false),
        ("append */*", "read orders", false),
        ("append */*", "write orders", false),
        ("append */*", "write transaction:a", false),
        ("read */*", "append orders", false),
        ("write transaction:*", "append orders", false),
    ] {
        let grant = Grant::parse(held).unwrap();
        assert_eq!((grant.to_string().as_str(), grant.holds(&wanted.parse().unwrap())), (held, holds), "{wanted}");
    }
}
