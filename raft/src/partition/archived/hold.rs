//! Keeps purges and compaction from overtaking an upload, which would have to begin again. Every hold expires.

use std::time::Duration;

use tokio::time::Instant;

use crate::partition::PartitionReplica;

/// The needs of the uploads of a replica.
#[derive(Debug, Default)]
pub(in crate::partition) struct UploadHold {
    /// The greatest log index and offset at which the log may begin, until this time.
    pub(super) start_max: Option<((u64, u64), Instant)>,
    /// The time until which no compaction pass should begin.
    behind_until: Option<Instant>,
}

impl PartitionReplica {
    /// Keeps the entries that the last [cut](Self::cut) needs for this time from now on.
    pub fn hold_purges(&self, time: Duration) {
        if let Some((_, until)) = &mut self.upload_hold.lock().start_max {
            *until = Instant::now() + time;
        }
    }

    /// Postpones compaction passes for this time from now on, because an upload needs another round.
    pub fn hold_passes(&self, time: Duration) {
        self.upload_hold.lock().behind_until = Some(Instant::now() + time);
    }

    /// Returns the greatest log index and offset at which an upload lets the log begin.
    pub(in crate::partition) fn held_start_max(&self) -> (u64, u64) {
        let held = self.upload_hold.lock().start_max.filter(|(_, until)| Instant::now() < *until);
        held.map_or((u64::MAX, u64::MAX), |(start_max, _)| start_max)
    }

    pub(in crate::partition) fn is_upload_behind(&self) -> bool {
        self.upload_hold.lock().behind_until.is_some_and(|until| Instant::now() < until)
    }
}
