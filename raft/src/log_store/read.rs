//! Reads log entries for Raft.

use std::{io, time::Duration};

use quorate_log_engine::{ReadPlan, ReadStart};

use super::{LogStore, OUTDATED_READS_MAX};
use crate::{BoxFuture, codec, types::Entry};

/// Pause before the next try while no file can be opened.
const SHORTAGE_PAUSE: Duration = Duration::from_millis(100);

impl LogStore {
    /// Entries from `start` on. Boxed, because the tasks of idle replicas would otherwise keep space for it.
    pub(super) fn read(&self, start: u64, end: u64, bytes_max: usize) -> BoxFuture<'_, io::Result<Vec<Entry>>> {
        Box::pin(self.read_entries(start, end, bytes_max))
    }

    async fn read_entries(&self, start: u64, end: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let mut tries = 0;
        loop {
            let frames = match self.shared.log.plan_read(ReadStart::Index(start), end, bytes_max) {
                ReadPlan::Ready(frames) => frames,
                ReadPlan::Cold(read) => match tokio::task::spawn_blocking(move || read.run()).await? {
                    Ok(frames) => frames,
                    // The file was removed between the plan and the read.
                    Err(error) if error.is_outdated() && tries < OUTDATED_READS_MAX => {
                        tries += 1;
                        continue;
                    }
                    // An error would make Raft stop the replica. Files can be opened again soon.
                    Err(error) if error.shortage().is_some() => {
                        tokio::time::sleep(SHORTAGE_PAUSE).await;
                        continue;
                    }
                    Err(error) => return Err(error.into()),
                },
            };
            if let Some(first) = frames.first().filter(|first| first.index != start) {
                let reason = format!("entry {start} was asked for, and the log begins at {}", first.index);
                return Err(io::Error::other(reason));
            }
            return frames.into_iter().map(|frame| codec::entry_of(frame).map_err(io::Error::other)).collect();
        }
    }
}
