#![expect(clippy::unwrap_used, reason = "tests")]

use super::*;

fn grants(texts: &[&str]) -> Vec<Grant> {
    texts.iter().map(|text| Grant::parse(text).unwrap()).collect()
}

fn topic(grants: &[Grant], only: Option<&[Grant]>, name: &str) -> TopicAccess {
    Rights { grants, public: &[], only }.on_topic(&TopicName::parse(name).unwrap())
}

#[test]
fn the_greatest_right_on_a_topic_counts() {
    let some = grants(&["read shop/*", "write shop/orders", "manage shop/test-*", "read group:billing"]);
    for (name, expected) in [
        ("shop/returns", TopicAccess::Read),
        ("shop/orders", TopicAccess::Write),
        ("shop/test-1", TopicAccess::Manage),
        ("orders", TopicAccess::Hidden),
        ("_quorate/consumer-groups", TopicAccess::Hidden),
    ] {
        assert_eq!(topic(&some, None, name), expected, "{name}");
    }
    let rights = Rights { grants: &some, public: &[], only: None };
    let group = |name| rights.on_group(&Name::parse(name).unwrap());
    assert_eq!((group("billing"), group("audit")), (GroupAccess::Read, GroupAccess::Hidden));
    assert_eq!((rights.on_cluster(), rights.is_admin(), rights.are_any()), (None, false, true));
}

#[test]
fn who_monitors_sees_everything_and_reads_nothing_and_an_administrator_may_do_all() {
    let monitor = grants(&["monitor"]);
    let admin = grants(&["admin"]);
    let group = Name::parse("billing").unwrap();
    assert_eq!(topic(&monitor, None, "shop/orders"), TopicAccess::See);
    assert_eq!(Rights { grants: &monitor, public: &[], only: None }.on_group(&group), GroupAccess::See);
    assert_eq!(topic(&admin, None, "_quorate/consumer-groups"), TopicAccess::Manage);
    assert_eq!(Rights { grants: &admin, public: &[], only: None }.on_group(&group), GroupAccess::Manage);
}

#[test]
fn a_token_takes_rights_away_and_gives_none() {
    let admin = grants(&["admin"]);
    let reader = grants(&["read shop/*"]);
    let only = grants(&["write shop/orders"]);
    assert_eq!(topic(&admin, Some(&only), "shop/orders"), TopicAccess::Write);
    assert_eq!(topic(&admin, Some(&only), "shop/returns"), TopicAccess::Hidden);
    assert_eq!(topic(&reader, Some(&only), "shop/orders"), TopicAccess::Read);
    let rights = Rights { grants: &admin, public: &[], only: Some(&only) };
    assert!(!rights.is_admin() && rights.are_any());
    assert_eq!(rights.on_group(&Name::parse("billing").unwrap()), GroupAccess::Hidden);
    assert!(!Rights { grants: &admin, public: &[], only: Some(&[]) }.are_any());
}

#[test]
fn nobody_has_the_rights_of_a_user_that_is_gone() {
    let state = MetadataState::default();
    let login = LoginName::parse("anna").unwrap();
    assert!(state.rights(&Identity::User(login)).is_none());
    assert!(state.rights(&Identity::Anonymous).is_some_and(Rights::is_admin), "a new cluster is open");
}

#[test]
fn a_login_takes_nothing_away_that_everybody_may_do_with_topics() {
    let public = [Grant::Cluster(ClusterRight::Admin), "read public/*".parse().unwrap()];
    let news = TopicName::parse("public/news").unwrap();
    let rights = Rights { grants: &[], public: &public, only: None };
    assert_eq!((rights.on_topic(&news), rights.is_admin()), (TopicAccess::Read, false));
    assert!(rights.are_any() && rights.hold(&"read public/news".parse().unwrap()));
    let limited = Rights { only: Some(&[]), ..rights };
    assert_eq!((limited.on_topic(&news), limited.are_any()), (TopicAccess::Hidden, false));
}
