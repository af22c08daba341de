use quorate_cluster_config::ReplicaId;

use super::*;
use crate::peers::delays::EXTENSION_MAX;

fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn voters(ids: &[u64]) -> Vec<Members> {
    vec![ids.iter().map(|id| (ReplicaId(id + 10), NodeId(*id))).collect()]
}

/// A detector of node 1 at a time when nodes 2 and 3 have just answered.
fn detector() -> (FailureDetector, Instant) {
    let detector = FailureDetector::default();
    let now = Instant::now();
    detector.update(&nodes(&[2, 3]), now, false);
    (detector, now)
}

#[test]
fn a_silent_node_is_suspected_and_trusted_again_after_some_answers() {
    let (detector, now) = detector();
    assert!(!detector.update(&nodes(&[2, 3]), now + SUSPECT_AFTER / 2, false));
    let now = now + SUSPECT_AFTER;
    detector.record_outcome(NodeId(2), PingOutcome::Suspects(vec![]), now);
    assert!(detector.update(&nodes(&[2, 3]), now, false));
    assert_eq!(*detector.suspects(), nodes(&[3]));
    for outcome in 1..=TRUSTED_AFTER {
        assert_eq!(*detector.suspects(), nodes(&[3]), "{outcome}");
        detector.record_outcome(NodeId(3), PingOutcome::Suspects(vec![]), now);
        detector.update(&nodes(&[2, 3]), now, false);
    }
    assert!(detector.suspects().is_empty());
}

#[test]
fn an_overloaded_node_waits_longer_for_others_unless_their_process_is_gone() {
    let suspects = |lateness_ms: &[u64], silence| {
        let (detector, now) = detector();
        lateness_ms
            .iter()
            .flat_map(|ms| [*ms; 50])
            .for_each(|ms| detector.delays.record_lateness(Duration::from_millis(ms)));
        (0..REFUSED_PINGS_MIN).for_each(|_| detector.record_outcome(NodeId(3), PingOutcome::Refused, now));
        detector.update(&nodes(&[2, 3]), now + silence, false);
        BTreeSet::clone(&detector.suspects())
    };
    assert_eq!(suspects(&[100], 3 * SUSPECT_AFTER), nodes(&[3]));
    assert_eq!(suspects(&[60_000], EXTENSION_MAX * SUSPECT_AFTER), nodes(&[2, 3]));
    assert_eq!(suspects(&[60_000, 5], SUSPECT_AFTER), nodes(&[2, 3]), "the load has passed");
}

#[test]
fn only_the_distant_node_gets_more_time_for_its_distance() {
    let (detector, now) = detector();
    let round_trip = Duration::from_millis(300);
    detector.delays.record_round_trip(NodeId(3), round_trip, now);
    detector.update(&nodes(&[2, 3]), now + SUSPECT_AFTER + round_trip, false);
    assert_eq!(*detector.suspects(), nodes(&[2]));
    detector.update(&nodes(&[2, 3]), now + SUSPECT_AFTER + SUSPECT_ROUND_TRIPS * round_trip, false);
    assert_eq!(*detector.suspects(), nodes(&[2, 3]));
}

#[test]
fn a_node_whose_process_is_gone_is_suspected_sooner() {
    let (detector, now) = detector();
    let soon = now + SUSPECT_REFUSING_AFTER;
    detector.record_outcome(NodeId(3), PingOutcome::Refused, now);
    assert!(!detector.update(&nodes(&[2, 3]), soon, false), "a connection may break for another reason");
    detector.record_outcome(NodeId(3), PingOutcome::Refused, now);
    assert!(!detector.update(&nodes(&[2, 3]), now, false));
    assert!(detector.update(&nodes(&[2, 3]), soon, false));
    assert_eq!(*detector.suspects(), nodes(&[3]));
}

#[test]
fn a_node_of_which_a_connection_broke_is_pinged_before_its_time_until_it_answers() {
    let detector = FailureDetector::default();
    let now = Instant::now();
    detector.update(&nodes(&[1, 2, 4]), now, false);
    let early = || detector.to_ping(NodeId(3), now, false);
    assert!(early().is_empty());
    detector.doubt(NodeId(1));
    assert_eq!(
        (early(), early()),
        (vec![(NodeId(1), true)], vec![(NodeId(1), true)]),
        "even a node that normally sends the pings"
    );
    detector.record_outcome(NodeId(1), PingOutcome::Suspects(vec![]), now);
    assert!(early().is_empty());
    detector.doubt(NodeId(9));
    assert!(early().is_empty(), "a node outside the cluster");
}

#[test]
fn a_node_is_missed_from_its_first_broken_connection_to_its_first_answer() {
    let (detector, now) = detector();
    let missed = |now| [2, 3].map(|node| detector.misses(NodeId(node), now));
    assert_eq!(missed(now), [false, false]);
    detector.doubt(NodeId(3));
    assert_eq!(missed(now), [false, true]);
    let now = now + SUSPECT_AFTER;
    detector.update(&nodes(&[2, 3]), now, false);
    detector.record_outcome(NodeId(3), PingOutcome::Suspects(vec![]), now);
    assert_eq!(missed(now), [true, false]);
}

#[test]
fn one_that_was_asleep_itself_suspects_nobody() {
    let (detector, now) = detector();
    assert!(!detector.update(&nodes(&[2, 3]), now + SUSPECT_AFTER * 3, true));
    assert!(detector.suspects().is_empty());
}

#[test]
fn a_leader_is_lost_when_a_majority_of_the_voters_says_so() {
    let (detector, now) = detector();
    let us = NodeId(1);
    let three = voters(&[1, 2, 3]);
    let lost = |voters: &[Members], now| detector.is_lost(NodeId(3), us, voters, now);
    detector.record_suspects(NodeId(2), vec![NodeId(3)], now);
    assert!(!lost(&three, now), "this node still hears it");
    let now = now + SUSPECT_AFTER;
    detector.record_outcome(NodeId(2), PingOutcome::Suspects(vec![]), now);
    detector.update(&nodes(&[2, 3]), now, false);
    assert!(!lost(&three, now), "the other one hears it");
    detector.record_suspects(NodeId(2), vec![NodeId(3)], now);
    assert!(lost(&three, now));
    assert!(!lost(&voters(&[1, 3]), now), "one of two is not a majority");
    assert!(detector.reaches_majority(us, &three) && !detector.reaches_majority(us, &voters(&[1, 3])));
    assert!(!lost(&three, now + REPORT_AGE_MAX), "old reports expire");
}

#[test]
fn while_a_change_is_under_way_both_majorities_count_and_removed_nodes_count_as_out_of_reach() {
    let (detector, now) = detector();
    detector.update(&nodes(&[2, 3, 4]), now, false);
    let now = now + SUSPECT_AFTER;
    detector.record_outcome(NodeId(2), PingOutcome::Suspects(vec![NodeId(3), NodeId(4)]), now);
    detector.update(&nodes(&[2, 3, 4]), now, false);
    let us = NodeId(1);
    // Nodes 3 and 4 are down: {1, 2, 3} and {1, 2, 4} each have a majority, although the four nodes do not.
    let joint = [voters(&[1, 2, 3]), voters(&[1, 2, 4])].concat();
    assert!(detector.is_lost(NodeId(3), us, &joint, now) && detector.reaches_majority(us, &joint));
    let other = [voters(&[1, 2, 3]), voters(&[1, 3, 4])].concat();
    assert!(!detector.is_lost(NodeId(3), us, &other, now) && !detector.reaches_majority(us, &other));
    assert!(!detector.reaches_majority(us, &voters(&[1, 8, 9])), "8 and 9 are unknown");
    assert!(detector.knows(NodeId(4)) && !detector.knows(NodeId(8)));
}

#[test]
fn nodes_that_are_suspected_have_no_say() {
    let (detector, now) = detector();
    let now = now + SUSPECT_AFTER;
    detector.update(&nodes(&[2, 3]), now, false);
    detector.record_suspects(NodeId(2), vec![NodeId(3)], now);
    assert_eq!(*detector.suspects(), nodes(&[2, 3]));
    let us = NodeId(1);
    let three = voters(&[1, 2, 3]);
    assert!(!detector.is_lost(NodeId(3), us, &three, now), "this node is the isolated one");
    assert!(!detector.reaches_majority(us, &three));
}

#[test]
fn pings_without_an_answer_are_bounded() {
    let (detector, now) = detector();
    for _ in 0..PINGS_MAX {
        assert_eq!(detector.to_ping(NodeId(1), now, true), [(NodeId(2), true), (NodeId(3), true)]);
    }
    assert!(detector.to_ping(NodeId(1), now, true).is_empty());
    detector.record_outcome(NodeId(3), PingOutcome::None, now);
    assert_eq!(detector.to_ping(NodeId(1), now, true), [(NodeId(3), true)]);
}

#[test]
fn the_lower_id_pings_and_the_other_one_when_that_does_not_come() {
    let detector = FailureDetector::default();
    let now = Instant::now();
    detector.update(&nodes(&[1, 2, 4]), now, false);
    assert_eq!(detector.to_ping(NodeId(3), now, true), [(NodeId(4), true)]);
    let now = now + PING_OVERDUE;
    detector.hear_ping(NodeId(1), vec![], true, now);
    assert_eq!(detector.to_ping(NodeId(3), now, true), [(NodeId(2), true), (NodeId(4), true)]);
}

#[test]
fn a_node_that_does_not_hear_this_one_is_as_good_as_silent() {
    let (detector, now) = detector();
    let now = now + SUSPECT_AFTER;
    detector.hear_ping(NodeId(2), vec![], true, now);
    detector.hear_ping(NodeId(3), vec![], false, now);
    detector.update(&nodes(&[2, 3]), now, false);
    assert_eq!(*detector.suspects(), nodes(&[3]));
    assert_eq!(detector.to_ping(NodeId(1), now, true), [(NodeId(2), true), (NodeId(3), false)]);
}

#[test]
fn most_pings_of_an_unreachable_node_are_ignored_until_it_responds() {
    let (detector, now) = detector();
    let accepted = |responds| (0..10).filter(|_| detector.accepts_ping(NodeId(2), responds, now)).count();
    assert_eq!([false, false, true, false, false].map(accepted), [10, 1, 10, 10, 1]);
    detector.record_outcome(NodeId(2), PingOutcome::Suspects(vec![]), now);
    assert_eq!(accepted(false), 10);
}

#[test]
fn a_node_that_is_no_partner_is_pinged_only_while_there_is_a_reason() {
    let (detector, mut now) = detector();
    let mut pinged_after = |suspects_of_2: &[u64], is_responding| {
        now += SUSPECT_AFTER * 3 / 5;
        detector.record_outcome(NodeId(2), PingOutcome::Suspects(Vec::from_iter(nodes(suspects_of_2))), now);
        detector.choose_watched(|node| node == NodeId(2), now);
        detector.update(&nodes(&[2, 3]), now, false);
        let is_pinged = detector.to_ping(NodeId(1), now, true).iter().any(|(node, _)| *node == NodeId(3));
        if is_pinged {
            let outcome = if is_responding { PingOutcome::Suspects(vec![]) } else { PingOutcome::None };
            detector.record_outcome(NodeId(3), outcome, now);
        }
        (is_pinged, detector.suspects().contains(&NodeId(3)))
    };
    assert_eq!([(); 3].map(|()| pinged_after(&[], false)), [(false, false); 3], "its silence means nothing");
    detector.doubt(NodeId(3));
    assert_eq!([(); 2].map(|()| pinged_after(&[], true)), [(true, false), (false, false)]);
    assert_eq!([(); 3].map(|()| pinged_after(&[3], false)), [(true, false), (true, false), (true, true)]);
    let recovery: Vec<_> = (0..=TRUSTED_AFTER + 2).map(|_| pinged_after(&[], true)).collect();
    assert_eq!((recovery.first(), recovery.last()), (Some(&(true, true)), Some(&(false, false))));
}
