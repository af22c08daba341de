use super::*;
use quorate_partition_state::compaction::{Complete, Mark, Request};

const HOUR: Duration = Duration::from_secs(3600);
const NOW: i64 = 100 * 3_600_000;

fn hours_ago(hours: i64) -> Option<i64> {
    Some(NOW - hours * 3_600_000)
}

/// Plans a pass over 100 clean bytes below offset 10, and dirty ones: 100 in sealed segments, and 100 from 20 on.
fn planned(
    change: impl Fn(&mut CompactionPolicy, &mut Compaction),
    facts: impl Fn(&mut Facts<'_>),
) -> Option<(PassReason, u64, bool)> {
    let mut policy = CompactionPolicy::default();
    let mut compaction = Compaction::default();
    compaction.last_pass = Some(Complete { clean_to: 10, time_ms: NOW - 3_600_000, ..Complete::default() });
    compaction.marks = vec![Mark { offset: 10, time_ms: NOW - 3_600_000 }];
    policy.dirty_ratio = 0.51;
    change(&mut policy, &mut compaction);
    let sizes = Sizes(vec![(0..10, 100), (10..20, 100), (20..30, 100)]);
    let mut known = Facts {
        compaction: &compaction,
        sizes: &sizes,
        dirty_from: 10,
        active_from: 20,
        high_watermark: 30,
        young_from: 30,
        now_ms: Some(NOW),
        first_dirty_ms: hours_ago(5),
        first_active_ms: hours_ago(2),
    };
    facts(&mut known);
    known.plan(&policy).map(|plan| (plan.reason, plan.clean_to, plan.seals))
}

#[test]
fn the_ratio_counts_sealed_segments_and_the_active_one_once_it_is_old() {
    assert_eq!(planned(|_, _| {}, |_| {}), None);
    assert_eq!(planned(|policy, _| policy.dirty_ratio = 0.5, |_| {}), Some((PassReason::DirtyRatio, 20, false)));
    assert_eq!(planned(|policy, _| policy.segment_time = 2 * HOUR, |_| {}), Some((PassReason::DirtyRatio, 30, true)));
    assert_eq!(planned(|policy, _| policy.segment_time = 3 * HOUR, |_| {}), None);
    assert_eq!(planned(|policy, _| policy.dirty_ratio = 0.0, |facts| facts.young_from = 10), None);
}

#[test]
fn a_pass_waits_until_it_can_free_the_copy_of_the_last_one() {
    let change = |policy: &mut CompactionPolicy, compaction: &mut Compaction| {
        policy.dirty_ratio = 0.0;
        compaction.last_pass = compaction.last_pass.map(|pass| Complete { began_at: 25, ..pass });
    };
    assert_eq!(planned(change, |facts| facts.young_from = 19), None);
    assert_eq!(planned(change, |_| {}), Some((PassReason::DirtyRatio, 20, false)));
}

#[test]
fn forced_passes_copy_everything_and_spare_young_records() {
    let young = |facts: &mut Facts<'_>| facts.young_from = 15;
    let request = Some(Request { index: 1, end_offset: 28 });
    assert_eq!(planned(|_, state| state.pending = request, young), Some((PassReason::Requested, 15, true)));
    assert_eq!(planned(|policy, _| policy.max_lag = Some(5 * HOUR), young), Some((PassReason::MaxLag, 15, true)));
    assert_eq!(planned(|policy, _| policy.max_lag = Some(6 * HOUR), young), None);
    assert_eq!(planned(|policy, _| policy.max_lag = Some(HOUR), |facts| facts.now_ms = None), None);
    assert_eq!(
        planned(|policy, _| policy.max_lag = Some(11 * HOUR), |facts| facts.first_dirty_ms = hours_ago(50)),
        None
    );
}

#[test]
fn expired_tombstones_cause_a_pass_that_compacts_nothing_new() {
    let after = |retention| {
        move |policy: &mut CompactionPolicy, compaction: &mut Compaction| {
            policy.delete_retention = retention;
            compaction.last_pass = compaction.last_pass.map(|pass| Complete { has_tombstones: true, ..pass });
        }
    };
    assert_eq!(planned(after(HOUR), |_| {}), Some((PassReason::Tombstones, 10, true)));
    assert_eq!(planned(after(2 * HOUR), |_| {}), None);
    assert_eq!(planned(|policy, _| policy.delete_retention = HOUR, |_| {}), None);
}
