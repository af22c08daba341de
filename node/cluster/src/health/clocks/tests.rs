#![expect(clippy::unwrap_used, reason = "tests")]

use quorate_raft::MemoryStore;

use super::*;
use crate::peers::NodeReport;

const NOW: i64 = 1_800_000_000_000;
const DAY: i64 = 86_400_000;

/// A clock that stays at the time to which it is set.
#[derive(Debug)]
struct SetClock(AtomicI64);

impl WallClock for SetClock {
    fn now_ms(&self) -> i64 {
        self.0.load(Relaxed)
    }
}

fn report(clock_ms: i64, shared_since_ms: Option<i64>) -> Reported {
    let now = Instant::now();
    let report = NodeReport { clock_ms, shared_since_ms, conditions: Vec::new() };
    Reported { requested: now, received: now, report: Arc::new(report) }
}

fn clock(own_ms: i64) -> (Arc<SetClock>, SharedClock) {
    let own = Arc::new(SetClock(AtomicI64::new(own_ms)));
    let store: Arc<dyn KvStore> = Arc::new(MemoryStore::default()).mount();
    (own.clone(), SharedClock::new(own, &store))
}

/// Returns true if a time is the expected one, allowing for the delays of a slow machine.
fn is_about(time_ms: i64, expected_ms: i64) -> bool {
    (expected_ms..expected_ms + 60_000).contains(&time_ms)
}

#[test]
fn a_node_goes_by_the_time_of_the_others_and_says_that_its_clock_is_off() {
    let (own, clock) = clock(NOW + 8 * DAY);
    assert_eq!((clock.agreed(), clock.now_ms()), (None, NOW + 8 * DAY), "it has just started");
    clock.compare(&[report(NOW, None)], 3);
    assert_eq!(clock.agreed(), None, "either clock could be the wrong one");
    assert!(clock.warning().unwrap().contains("no majority"));
    clock.compare(&[report(NOW, None), report(NOW + 5, None)], 3);
    assert!(is_about(clock.agreed().unwrap().now_ms, NOW) && is_about(clock.now_ms(), NOW));
    let warning = clock.warning().unwrap();
    assert!(warning.starts_with("its clock is 8 days ahead of the majority of the nodes"), "{warning}");
    assert!(clock.ahead_ms().is_some_and(|ahead_ms| is_about(8 * DAY, ahead_ms)));
    // The clock is corrected.
    own.0.store(NOW, Relaxed);
    clock.compare(&[report(NOW, None), report(NOW + 5, None)], 3);
    assert_eq!(clock.warning(), None);
    // The other nodes are down, or run a build that does not report its time: nothing is deleted, and the cluster time
    // keeps advancing.
    own.0.store(NOW - DAY, Relaxed);
    clock.compare(&[], 3);
    assert_eq!((clock.agreed(), clock.warning(), clock.ahead_ms()), (None, None, None));
    assert!(is_about(clock.now_ms(), NOW));
}

#[test]
fn an_answer_that_took_long_is_not_heeded() {
    let (_, clock) = clock(NOW);
    let mut late = report(NOW, None);
    late.received += RESPONSE_TIME_MAX + Duration::from_millis(1);
    clock.compare(&[late], 2);
    assert_eq!(clock.agreed(), None);
}

#[test]
fn a_node_that_joins_takes_over_since_when_there_is_a_shared_time() {
    let since = |reports: &[Reported]| {
        let (_, clock) = clock(NOW);
        clock.compare(reports, 3);
        clock.agreed().map(|time| time.since_ms)
    };
    assert_eq!(since(&[report(NOW, None), report(NOW, None)]), Some(NOW));
    assert_eq!(since(&[report(NOW, Some(NOW - DAY)), report(NOW, Some(NOW - 2 * DAY))]), Some(NOW - 2 * DAY));
}

#[test]
fn the_only_clock_of_a_cluster_deletes_nothing_after_a_jump() {
    let (own, clock) = clock(NOW);
    clock.compare(&[], 1);
    own.0.store(NOW + 8 * DAY, Relaxed);
    assert!(is_about(clock.agreed().unwrap().now_ms, NOW), "even before the jump is detected");
    clock.compare(&[], 1);
    assert_eq!((clock.agreed(), clock.now_ms()), (None, NOW + 8 * DAY));
    assert!(clock.warning().unwrap().starts_with("its clock has jumped by"));
}
