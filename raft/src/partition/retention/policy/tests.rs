#![expect(clippy::unwrap_used, reason = "tests")]
use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

const DAY: i64 = 86_400_000;
const WEEK: Retention = Retention { time: Some(Duration::from_secs(7 * 86_400)), bytes: None };

/// Segments of 100 bytes and 10 records each. `times_ms` has the greatest leader time up to the end of each.
fn segments(times_ms: &[i64]) -> Vec<SegmentInfo> {
    let before = std::iter::once(0).chain(times_ms.iter().copied());
    (0..)
        .zip(before)
        .take(times_ms.len())
        .map(|(at, base_time_ms)| SegmentInfo {
            number: at,
            base_index: at * 20,
            base_offset: at * 10,
            base_time_ms,
            bytes: 100,
            checkpointed: true,
            durable: true,
        })
        .collect()
}

/// Decides, and looks up the times it asks for in `own`: those of the entries after each segment.
fn decide(retention: Retention, times_ms: &[i64], time: AgreedTime, own: &[Option<i64>]) -> Decision {
    let segments = segments(times_ms);
    let end = times_ms.len() as u64 * 10;
    let newest_ms = times_ms.last().copied().unwrap_or(0);
    let log = LogView { segments: &segments, high_watermark: end, end_offset: end, newest_ms };
    let mut known = BTreeMap::new();
    loop {
        match retention.decide(&log, Some(time), |at| known.get(&at).copied()) {
            Decision::LookAt(at) => assert_eq!(known.insert(at, own[at - 1]), None, "asked twice for {at}"),
            decision => return decision,
        }
    }
}

fn start(retention: Retention, times_ms: &[i64], now_ms: i64) -> u64 {
    let own: Vec<_> = times_ms.iter().copied().map(Some).collect();
    match decide(retention, times_ms, AgreedTime { now_ms, since_ms: 0 }, &own) {
        Decision::KeepFrom(offset) => offset,
        open => panic!("{open:?}"),
    }
}

#[test]
fn segments_whose_newest_record_is_too_old_go() {
    let second = Retention { time: Some(Duration::from_millis(1_000)), bytes: None };
    let times = [100, 200, 900, 1_500];
    assert_eq!(start(second, &times, 1_100), 0);
    assert_eq!(start(second, &times, 1_101), 10);
    assert_eq!(start(second, &times, 1_900), 20);
    assert_eq!(start(second, &times, 1_901), 30);
    assert_eq!(start(second, &times, 2_500), 30);
    assert_eq!(start(second, &times, 2_501), 40, "the active segment too, when all of it is too old");
}

#[test]
fn at_least_the_last_so_many_bytes_stay_and_the_active_segment_always() {
    let kept = |bytes| Retention { time: None, bytes: Some(bytes) };
    let times = [1, 2, 3, 4];
    assert_eq!([401, 400, 301, 300, 299, 100, 1].map(|bytes| start(kept(bytes), &times, 9)), [0, 0, 0, 10, 10, 30, 30]);
}

#[test]
fn without_a_shared_time_nothing_is_deleted_by_time() {
    let segments = segments(&[1, 2, 3]);
    let times = [1, 2, 3];
    let log = LogView { segments: &segments, high_watermark: 30, end_offset: 30, newest_ms: times[2] };
    let second = Some(Duration::from_secs(1));
    let decide = |bytes| Retention { time: second, bytes }.decide(&log, None, |_| None);
    assert_eq!(decide(None), Decision::KeepFrom(0));
    assert_eq!(decide(Some(100)), Decision::KeepFrom(20), "what is too much goes all the same");
}

#[test]
fn a_time_in_the_future_keeps_nothing_longer_than_its_retention() {
    let now = 1_000 * DAY;
    let year = 365 * DAY;
    // On day 990 a clock was a year ahead for a moment. Entries of days 991, 992 and 999 follow.
    let times = [989 * DAY, 990 * DAY + year, 990 * DAY + year, 990 * DAY + year, 990 * DAY + year];
    let own = [Some(989 * DAY), Some(991 * DAY), None, Some(999 * DAY), Some(999 * DAY)];
    let at = |now_ms| decide(WEEK, &times, AgreedTime { now_ms, since_ms: 0 }, &own);
    assert_eq!(at(now - 2 * DAY), Decision::KeepFrom(10));
    assert_eq!(at(now), Decision::KeepFrom(20));
    assert_eq!(at(now + 7 * DAY), Decision::KeepFrom(50));
    // No entry has followed yet.
    let idle = [989 * DAY, 990 * DAY + year];
    let own = [Some(990 * DAY + year), Some(990 * DAY + year)];
    assert_eq!(decide(WEEK, &idle, AgreedTime { now_ms: now, since_ms: 0 }, &own), Decision::Unknown);
}

#[test]
fn a_time_in_the_future_that_has_come_does_not_count_either() {
    // A clock was 6 days ahead on day 990.
    let times = [996 * DAY, 996 * DAY, 996 * DAY];
    let own = [Some(991 * DAY), Some(992 * DAY), Some(994 * DAY)];
    let at = |now_ms, since_ms| decide(WEEK, &times, AgreedTime { now_ms, since_ms }, &own);
    assert_eq!(at(1_000 * DAY, 991 * DAY), Decision::KeepFrom(20));
    assert_eq!(at(1_000 * DAY, 999 * DAY), Decision::KeepFrom(0), "of single clocks the latest one counts");
    assert_eq!(at(1_003 * DAY + 1, 999 * DAY), Decision::KeepFrom(30));
}

#[test]
fn a_time_in_the_past_deletes_nothing_that_is_new() {
    // Written right before there was a cluster time, by a clock that was 30 days behind.
    let since_ms = 1_000 * DAY;
    let times = [969 * DAY, 970 * DAY];
    let at = |now_ms| decide(WEEK, &times, AgreedTime { now_ms, since_ms }, &[None, None]);
    assert_eq!(at(since_ms), Decision::KeepFrom(0));
    assert_eq!(at(since_ms + 7 * DAY), Decision::KeepFrom(0));
    assert_eq!(at(since_ms + 7 * DAY + 1), Decision::KeepFrom(20));
    assert_eq!(start(WEEK, &[1_000, 2_000], 500), 0, "nor does a clock that is behind now");
}

#[test]
fn a_stretch_leaves_room_for_the_next_look() {
    let stretch = |kept, interval| {
        let retention = Retention { time: Some(Duration::from_secs(kept)), bytes: None };
        retention.stretch(Duration::from_secs(interval)).unwrap().as_secs()
    };
    assert_eq!([stretch(1_000, 10), stretch(1_000, 100), stretch(10, 100)], [95, 50, 50]);
    assert_eq!(Retention { time: None, bytes: Some(1) }.stretch(Duration::from_secs(1)), None);
}

proptest! {
    #[test]
    fn never_beyond_what_is_committed_and_later_never_less(
        times in prop::collection::vec(0..1_000_i64, 0..20), high_watermark in 0..250_u64,
        time in prop::option::of(0..1_000_u64), bytes in prop::option::of(0..2_000_u64),
        now in 0..3_000_i64, since_ms in 0..3_000_i64,
    ) {
        let mut times = times;
        times.sort_unstable();
        let retention = Retention { time: time.map(Duration::from_millis), bytes };
        let segments = segments(&times);
        let newest_ms = times.last().copied().unwrap_or(0);
        let log = LogView { segments: &segments, high_watermark, end_offset: times.len() as u64 * 10, newest_ms };
        let at = |now_ms| match retention.decide(&log, Some(AgreedTime { now_ms, since_ms }), |_| Some(None)) {
            Decision::KeepFrom(offset) => offset,
            open => panic!("{open:?}"),
        };
        prop_assert!(at(now) <= high_watermark);
        prop_assert!(at(now) <= at(now + 100));
    }
}
