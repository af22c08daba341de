//! A merge of several partitions' records by timestamp, without duplicates. This module is pure: the caller does the
//! reading.
//!
//! Each partition is a lane. A record is emitted once no other lane could have one that sorts before it. Records that
//! were scanned but not shown are dropped with the page, and the cursor leads back to them.

use std::{collections::VecDeque, ops::Range};

use quorate::Unreadable;

use super::row::Row;

/// The cursor offset of a partition that has not reported its end offset. The next page queries it again.
pub(super) const END_UNKNOWN: u64 = u64::MAX;

/// The most by which a block is wider than the previous one because of gaps.
const GROWTH_MAX: u64 = 16;

/// The scan direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Walk {
    /// From the newest to the oldest.
    Back,
    /// From the oldest to the newest.
    Forward,
}

/// The scan state of one partition.
#[derive(Debug)]
pub(super) struct Lane {
    pub(super) partition: u32,
    /// The offsets not yet scanned.
    pub(super) left: Range<u64>,
    /// Matches not yet shown, in scan order.
    rows: VecDeque<Row>,
    /// The timestamp of the last scanned record.
    reached_ms: Option<i64>,
    /// The reason why the partition is currently unreadable.
    pub(super) trouble: Option<String>,
    /// The scanned records that cannot be decoded.
    pub(super) unreadable: Vec<Unreadable>,
    /// True if the end offset is known. Otherwise the partition may hold any number of records.
    has_end: bool,
    /// The number of records that a block should have.
    pub(super) record_target: u64,
    /// The number of offsets to scan next. It exceeds the target where compaction has left gaps.
    step: u64,
    /// The offset at which the last block with too many records was abandoned, if that block had been widened.
    crowded_to: Option<u64>,
    /// True if a scanned block had a gap.
    pub(super) has_gaps: bool,
}

/// The next step of the merge.
#[derive(Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "each is taken apart at once")]
pub(super) enum Next {
    /// This record is shown.
    Row(Row),
    /// The lane with this index must be scanned further first.
    Look(usize),
    /// All records have been scanned and shown.
    Nothing,
}

impl Lane {
    pub(super) fn new(partition: u32, left: Range<u64>, step: u64) -> Self {
        let rows = VecDeque::new();
        let unreadable = Vec::new();
        Self {
            partition,
            left,
            rows,
            reached_ms: None,
            trouble: None,
            unreadable,
            has_end: true,
            record_target: step,
            step,
            crowded_to: None,
            has_gaps: false,
        }
    }

    /// Creates a lane for a partition whose end offset is unavailable.
    pub(super) fn silent(partition: u32, from: u64, why: String) -> Self {
        Self { trouble: Some(why), has_end: false, ..Self::new(partition, from..from, 0) }
    }

    /// Returns the offsets to scan next.
    pub(super) fn block(&self, walk: Walk) -> Range<u64> {
        let Range { start, end } = self.left;
        match walk {
            Walk::Back => end.saturating_sub(self.step).max(start)..end,
            Walk::Forward => start..start.saturating_add(self.step).min(end),
        }
    }

    /// Returns true if the next block has more offsets than it should have records.
    pub(super) fn is_widened(&self) -> bool {
        self.step > self.record_target
    }

    /// Sizes the next block after one in which `missing` of `scanned` offsets had no record. Blocks grow exponentially
    /// in a gap, so that its width hardly matters.
    pub(super) fn adapt(&mut self, scanned: u64, missing: u64) {
        self.has_gaps |= missing > 0;
        let by_density = self.record_target.saturating_mul(scanned).checked_div(scanned - missing).unwrap_or(u64::MAX);
        // A backward scan approaches crowded offsets by bisection, or it would abandon block after block.
        let half = self.crowded_to.filter(|offset| *offset < self.left.end).map(|offset| (self.left.end - offset) / 2);
        let step = by_density.min(scanned.saturating_mul(GROWTH_MAX)).min(half.unwrap_or(u64::MAX));
        self.step = step.max(self.record_target);
    }

    /// Shrinks the next block of a backward scan after one was abandoned at `offset`.
    pub(super) fn narrow(&mut self, offset: u64, record_target: u64) {
        self.crowded_to = self.is_widened().then_some(offset);
        self.record_target = record_target;
        self.step = self.crowded_to.map_or(0, |offset| (self.left.end - offset) / 2).max(record_target);
    }

    /// Adds the matches of a scanned range, given in offset order. `edge_ms` is the timestamp of the range's last
    /// record in scan order.
    pub(super) fn take(
        &mut self,
        walk: Walk,
        looked_at: Range<u64>,
        edge_ms: Option<i64>,
        found: impl IntoIterator<Item = Row>,
    ) {
        self.reached_ms = edge_ms.or(self.reached_ms);
        match walk {
            Walk::Back => {
                self.left.end = looked_at.start.max(self.left.start);
                let from = self.rows.len();
                self.rows.extend(found);
                self.rows.make_contiguous()[from..].reverse();
            }
            Walk::Forward => {
                self.left.start = looked_at.end.min(self.left.end);
                self.rows.extend(found);
            }
        }
    }

    pub(super) fn is_looked_at(&self) -> bool {
        self.left.is_empty()
    }

    /// Returns the number of offsets left for later pages to scan.
    pub(super) fn offset_count(&self, walk: Walk) -> u64 {
        let (_, offset) = self.place(walk);
        if walk == Walk::Back { offset.saturating_sub(self.left.start) } else { self.left.end.saturating_sub(offset) }
    }

    fn is_done(&self) -> bool {
        self.rows.is_empty() && (self.is_looked_at() || self.trouble.is_some())
    }

    /// Returns the position at which the next page starts.
    pub(super) fn place(&self, walk: Walk) -> (u32, u64) {
        let offset = match (walk, self.rows.front()) {
            (Walk::Back, Some(row)) => row.offset + 1,
            (Walk::Back, None) => self.left.end,
            (Walk::Forward, Some(row)) => row.offset,
            (Walk::Forward, None) => self.left.start,
        };
        (self.partition, offset)
    }

    /// Returns the sort key; the smallest comes next. A lane that has not been scanned could have the very next record.
    fn rank(&self, walk: Walk) -> (i64, bool) {
        let needs_look = self.rows.is_empty();
        let time = self.rows.front().map(|row| row.timestamp_ms).or(self.reached_ms);
        let rank = time.map_or(i64::MIN, |ms| if walk == Walk::Back { ms.saturating_neg() } else { ms });
        (rank, needs_look)
    }
}

/// Returns the next step across all lanes.
pub(super) fn next(lanes: &mut [Lane], walk: Walk) -> Next {
    let open = lanes.iter_mut().enumerate().filter(|(_, lane)| !lane.is_done());
    match open.min_by_key(|(_, lane)| lane.rank(walk)) {
        None => Next::Nothing,
        Some((number, lane)) => lane.rows.pop_front().map_or(Next::Look(number), Next::Row),
    }
}

/// Returns the next buffered match, even if another lane could have an earlier one. Used once the page's time is up.
pub(super) fn next_found(lanes: &mut [Lane], walk: Walk) -> Option<Row> {
    let found = lanes.iter_mut().filter(|lane| !lane.rows.is_empty());
    found.min_by_key(|lane| lane.rank(walk)).and_then(|lane| lane.rows.pop_front())
}

/// Returns the next page's start in each partition, unscanned partitions first for fairness. Empty if nothing is left.
///
/// A forward scan keeps exhausted partitions, because they may receive new records.
pub(super) fn places(lanes: &[Lane], walk: Walk) -> Vec<(u32, u64)> {
    let is_left = |lane: &&Lane| !lane.rows.is_empty() || !lane.is_looked_at() || !lane.has_end;
    if !lanes.iter().any(|lane| is_left(&lane)) {
        return Vec::new();
    }
    let mut lanes: Vec<&Lane> = lanes.iter().filter(|lane| walk == Walk::Forward || is_left(lane)).collect();
    lanes.sort_by_key(|lane| lane.reached_ms.is_some());
    let place = |lane: &Lane| match walk {
        Walk::Back if !lane.has_end => (lane.partition, END_UNKNOWN),
        _ => lane.place(walk),
    };
    lanes.into_iter().map(place).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Looks at a lane whose records have these times, by offset.
    fn look(lane: &mut Lane, walk: Walk, times: &[i64]) {
        let partition = lane.partition;
        let block = lane.block(walk);
        let at = |offset: u64| times[usize::try_from(offset).unwrap_or_default()];
        let edge = if walk == Walk::Back { block.start } else { block.end - 1 };
        let rows = block.clone().map(|offset| Row::at(partition, offset, at(offset)));
        lane.take(walk, block.clone(), Some(at(edge)), rows);
    }

    /// Partitions and offsets.
    type Places = Vec<(u32, u64)>;

    fn walked(walk: Walk, step: u64, most: usize, from: Option<&[(u32, u64)]>) -> (Places, Places) {
        let times: [&[i64]; 3] = [&[10, 20, 30, 40, 50], &[15, 25], &[]];
        let range = |partition: u32, length: u64| match (from, walk) {
            (None, _) => 0..length,
            (Some(places), _) => {
                let place = places.iter().find(|(index, _)| *index == partition).map(|(_, place)| *place);
                if walk == Walk::Back { 0..place.unwrap_or(0) } else { place.unwrap_or(length)..length }
            }
        };
        let mut lanes: Vec<Lane> = (0..3)
            .zip(times)
            .map(|(partition, times)| Lane::new(partition, range(partition, times.len() as u64), step))
            .collect();
        let mut shown = Vec::new();
        while shown.len() < most {
            match next(&mut lanes, walk) {
                Next::Row(row) => shown.push((row.partition, row.offset)),
                Next::Look(number) => look(&mut lanes[number], walk, times[number]),
                Next::Nothing => break,
            }
        }
        (shown, places(&lanes, walk))
    }

    #[test]
    fn records_come_by_time_whatever_is_read_at_once() {
        let newest_first = vec![(0, 4), (0, 3), (0, 2), (1, 1), (0, 1), (1, 0), (0, 0)];
        let oldest_first: Vec<_> = newest_first.iter().copied().rev().collect();
        for step in [1, 2, 100] {
            assert_eq!(walked(Walk::Back, step, 100, None), (newest_first.clone(), Vec::new()), "{step}");
            assert_eq!(walked(Walk::Forward, step, 100, None), (oldest_first.clone(), Vec::new()), "{step}");
        }
    }

    #[test]
    fn pages_show_each_record_once() {
        for (walk, step) in [(Walk::Back, 1), (Walk::Back, 2), (Walk::Back, 9), (Walk::Forward, 2), (Walk::Forward, 9)]
        {
            let (mut all, mut places) = walked(walk, step, 2, None);
            for _ in 0..3 {
                let (shown, next) = walked(walk, step, 2, Some(&places));
                all.extend(shown);
                places = next;
            }
            assert_eq!((all, places), (walked(walk, step, 100, None).0, Vec::new()), "{walk:?} {step}");
        }
    }

    /// Scans a billion offsets backward until 50 of these records are found. Returns them and the number of blocks.
    fn last_page(records: &[u64]) -> (Vec<u64>, usize) {
        let mut lane = Lane::new(0, 0..1_000_000_000, 50);
        let mut found = Vec::new();
        let mut block_count = 0;
        while found.len() < 50 && !lane.is_looked_at() {
            let block = lane.block(Walk::Back);
            let inside: Vec<u64> = records.iter().copied().filter(|offset| block.contains(offset)).take(101).collect();
            block_count += 1;
            if let Some(offset) = inside.get(100) {
                lane.narrow(offset + 1, 50);
                continue;
            }
            lane.take(Walk::Back, block.clone(), None, []);
            lane.adapt(block.end - block.start, block.end - block.start - inside.len() as u64);
            found.extend(inside.into_iter().rev());
        }
        found.truncate(50);
        (found, block_count)
    }

    #[test]
    fn the_width_of_gaps_hardly_affects_the_number_of_blocks() {
        let spread = |count: u64, distance: u64| (0..count).map(|index| 7 + index * distance).collect::<Vec<_>>();
        for records in [spread(0, 1), spread(10, 99_999_999), spread(10_000, 1), spread(10_000, 50_000)] {
            let (found, block_count) = last_page(&records);
            assert!(found.iter().eq(records.iter().rev().take(50)), "{found:?}");
            assert!(block_count < 50, "{block_count} blocks");
        }
    }

    #[test]
    fn when_the_time_is_up_the_others_have_their_turn_first() {
        let times = [30, 40];
        let mut lanes = [Lane::new(0, 0..2, 1), Lane::new(1, 0..2, 1)];
        look(&mut lanes[0], Walk::Back, &times);
        assert_eq!(next(&mut lanes, Walk::Back), Next::Look(1));
        assert_eq!(next_found(&mut lanes, Walk::Back), Some(Row::at(0, 1, 40)));
        assert_eq!(next_found(&mut lanes, Walk::Back), None);
        assert_eq!(places(&lanes, Walk::Back), [(1, 2), (0, 1)]);
    }

    #[test]
    fn a_partition_in_trouble_holds_up_nobody_and_stays_open() {
        let mut lanes = [Lane::new(0, 0..2, 9), Lane::new(1, 0..2, 9)];
        lanes[1].trouble = Some("no leader".to_owned());
        look(&mut lanes[0], Walk::Back, &[30, 40]);
        assert_eq!(next(&mut lanes, Walk::Back), Next::Row(Row::at(0, 1, 40)));
        assert_eq!(next(&mut lanes, Walk::Back), Next::Row(Row::at(0, 0, 30)));
        assert_eq!(next(&mut lanes, Walk::Back), Next::Nothing);
        assert_eq!(places(&lanes, Walk::Back), [(1, 2)]);
    }
}
