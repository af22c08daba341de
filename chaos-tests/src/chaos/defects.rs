//! Collects defects that are not anomalies in the history: crashes, panics, hangs, damage.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// The maximum number of defects that are kept. A run that fails all the time repeats the same ones.
const DEFECTS_MAX: usize = 100;

/// A healed cluster that takes longer than this hangs. The promised limit is 10 s.
const HEAL_MAX: Duration = Duration::from_secs(60);
/// The same limit once the run has a defect.
const HEAL_MAX_BROKEN: Duration = Duration::from_secs(10);

/// The defects found so far, as text.
#[derive(Debug, Default)]
pub(super) struct Defects(Mutex<Vec<String>>);

impl Defects {
    pub(super) fn add(&self, defect: impl Into<String>) {
        let mut defects = self.lock();
        let defect = defect.into();
        if defects.len() < DEFECTS_MAX {
            tracing::error!(defect);
            defects.push(defect);
        }
    }

    /// Returns the timeout for a healed cluster. After the first defect, long waits add no information.
    pub(super) fn heal_timeout(&self) -> Duration {
        if self.is_empty() { HEAL_MAX } else { HEAL_MAX_BROKEN }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lock().is_empty()
    }

    pub(super) fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.lock())
    }

    fn lock(&self) -> MutexGuard<'_, Vec<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
