//! Replaces a journal file with an empty one while the node runs, to erase the records in it.
//!
//! The journal accepts no writes until the segments of all its rounds are synced; logs sync their own files meanwhile.
//! The old file is then not needed, and the new one is renamed over it. A crash leaves one of the two, and both are
//! valid. Round numbers continue in the new file.

use std::{
    io,
    time::{Duration, Instant},
};

use super::{Journal, PAGE, at, create_file};
use crate::{
    journal::random,
    write::{remove_if_present, unfinished},
};

/// The interval between checks whether the segments are synced, and the interval while one of them cannot be.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
const STUCK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a replacement, as a multiple of its duration, and its limit. The passes of a busy topic end one by
/// one, and each needs another replacement.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(30);

impl Journal {
    /// Stops accepting writes, and schedules a sync of the segments of all rounds. Ignores a request that comes too
    /// soon after the last replacement: the caller repeats it.
    pub(crate) fn begin_replacement(&mut self) {
        let now = Instant::now();
        if now < self.next_replacement {
            return self.status().end_replacement();
        }
        self.draining_since = Some(now);
        // No pacing: appends are slower until the file is replaced.
        self.handed_at = now;
        self.hand_over();
        self.turn += 1;
    }

    /// Returns how long the thread may sleep during a replacement.
    pub(super) fn replacement_pause(&self) -> Duration {
        if self.status().is_stuck() { STUCK_INTERVAL } else { CHECK_INTERVAL }
    }

    /// Replaces the file if a replacement has begun and no round is needed. After a failure, the next request retries.
    pub(crate) fn finish_replacement(&mut self) {
        let Some(began) = self.draining_since.filter(|_| self.status().needed_from() >= self.next) else { return };
        match self.replace_file() {
            Ok(()) => tracing::info!(path = %self.path.display(), "replaced a journal file to erase deleted records"),
            Err(error) => tracing::warn!(%error, "cannot replace a journal file; it still has deleted records"),
        }
        self.draining_since = None;
        self.next_replacement = Instant::now() + (began.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX);
        self.status().end_replacement();
    }

    fn replace_file(&mut self) -> io::Result<()> {
        let vfs = self.admission.vfs.clone();
        let new = unfinished(&self.path);
        let salt = random();
        remove_if_present(&*vfs, &new).map_err(at(&new))?;
        let file = create_file(&*vfs, &new, salt)?;
        let directory = self.path.parent().unwrap_or(&self.admission.root);
        if let Err(error) = vfs.rename(&new, &self.path).and_then(|()| vfs.sync_directory(directory)) {
            // The next startup may find either file, so neither may get further rounds.
            self.fail(&error);
            return Err(at(&self.path)(error));
        }
        self.file = file;
        self.salt = salt;
        self.regions.fill(0);
        self.region = 0;
        self.position = PAGE;
        self.written_to = PAGE;
        self.recorded_needed_from = self.next;
        *self.status().contents() = Default::default();
        Ok(())
    }
}
