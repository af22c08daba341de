//! The choice of the segment at which a replica's log begins after a purge. It is a pure function.

use quorate_log_engine::SegmentInfo;

use crate::partition::holds::ActiveHolds;

/// The limits of a purge, apart from the retained records.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PurgeBounds {
    /// The log index at which the log begins now.
    pub(super) start_index: u64,
    /// The first log index that is not committed.
    pub(super) committed_end_index: u64,
    /// The log index before which a tiered topic may read its entries from the archive.
    pub(super) released_end_index: u64,
    /// The first retained offset.
    pub(super) log_start_offset: u64,
    pub(super) holds: ActiveHolds,
}

impl PurgeBounds {
    /// Returns the first log index of the newest segment before which everything can be deleted, if that is anything.
    ///
    /// `may_start_at` takes the first log index and offset of a segment, and returns true if no retained record is read
    /// from an entry before it.
    pub(super) fn new_start(&self, segments: &[SegmentInfo], may_start_at: impl Fn(u64, u64) -> bool) -> Option<u64> {
        let can_be_first = |segment: &&SegmentInfo| {
            let can_recover_from_it = segment.checkpointed && segment.durable;
            let deletes_entries = segment.base_index > self.start_index;
            let deletes_only_committed = segment.base_index <= self.committed_end_index;
            can_recover_from_it
                && deletes_entries
                && deletes_only_committed
                && may_start_at(segment.base_index, segment.base_offset)
                && self.holds_allow(segment)
        };
        segments.iter().rfind(can_be_first).map(|segment| segment.base_index)
    }

    /// Released entries are in the archive, so no upload needs them, but the key index may. Any other entries before
    /// the segment have no retained record, so the key index does not need them, but an upload may.
    fn holds_allow(&self, first: &SegmentInfo) -> bool {
        if first.base_index <= self.released_end_index {
            self.holds.index.is_none_or(|unindexed| first.base_offset <= unindexed.max(self.log_start_offset))
        } else {
            self.holds.upload.is_none_or(|start_max| start_max.allows(first.base_index, first.base_offset))
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_archive::StartMax;

    use super::*;

    /// Five segments that begin at the log indexes 0, 10, ..., 40 and at the offsets 0, 100, ..., 400.
    fn segments() -> Vec<SegmentInfo> {
        let segment = |number| SegmentInfo {
            number,
            base_index: number * 10,
            base_offset: number * 100,
            base_time_ms: 0,
            bytes: 1,
            checkpointed: true,
            durable: true,
        };
        (0..5).map(segment).collect()
    }

    fn new_start(bounds: PurgeBounds, segments: &[SegmentInfo]) -> Option<u64> {
        let may_start_at = |index, offset| index <= bounds.released_end_index || offset <= bounds.log_start_offset;
        bounds.new_start(segments, may_start_at)
    }

    #[test]
    fn the_log_begins_at_the_newest_segment_that_all_bounds_allow() {
        let untouched = PurgeBounds { committed_end_index: 50, ..PurgeBounds::default() };
        let trimmed = PurgeBounds { log_start_offset: 350, ..untouched };
        let released = PurgeBounds { released_end_index: 35, ..untouched };
        let upload = |index, offset| ActiveHolds { upload: Some(StartMax { index, offset }), index: None };
        let unindexed = |offset| ActiveHolds { upload: None, index: Some(offset) };
        let cases = [
            ("all records are retained", untouched, None),
            ("trimmed", trimmed, Some(30)),
            ("already purged", PurgeBounds { start_index: 30, ..trimmed }, None),
            ("not committed", PurgeBounds { committed_end_index: 29, ..trimmed }, Some(20)),
            ("committed up to the segment", PurgeBounds { committed_end_index: 30, ..trimmed }, Some(30)),
            ("an upload needs a log index", PurgeBounds { holds: upload(29, 999), ..trimmed }, Some(20)),
            ("an upload needs an offset", PurgeBounds { holds: upload(99, 100), ..trimmed }, Some(10)),
            ("the index needs no trimmed records", PurgeBounds { holds: unindexed(0), ..trimmed }, Some(30)),
            ("released", released, Some(30)),
            ("no upload needs released entries", PurgeBounds { holds: upload(0, 0), ..released }, Some(30)),
            ("the index needs released records", PurgeBounds { holds: unindexed(199), ..released }, Some(10)),
            (
                "unless they are trimmed",
                PurgeBounds { holds: unindexed(0), log_start_offset: 200, ..released },
                Some(20),
            ),
        ];
        for (case, bounds, expected) in cases {
            assert_eq!(new_start(bounds, &segments()), expected, "{case}");
        }
    }

    #[test]
    fn the_log_never_begins_at_a_segment_from_which_it_could_not_be_recovered() {
        let mut segments = segments();
        segments[4].durable = false;
        segments[3].checkpointed = false;
        let bounds = PurgeBounds { committed_end_index: 50, log_start_offset: 500, ..PurgeBounds::default() };
        assert_eq!(new_start(bounds, &segments), Some(20));
    }
}
