//! Record values that carry their send time.

use std::time::{Duration, Instant};

/// The size of a stamp: the run ID and the time.
pub(super) const STAMP_BYTES: usize = 16;

/// Writes the send time into values and reads it back. Other applications may write to the same topic, so each run
/// marks its values with a random ID.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stamps {
    run: u64,
    began: Instant,
    size: usize,
}

impl Stamps {
    /// For values of `size` bytes, at least [`STAMP_BYTES`], none of them sent before `began`.
    pub(super) fn new(began: Instant, size: usize) -> Self {
        Self { run: rand::random(), began, size }
    }

    /// A value that is sent at `now`.
    pub(super) fn value(&self, now: Instant) -> Vec<u8> {
        let since = u64::try_from(now.saturating_duration_since(self.began).as_nanos()).unwrap_or(u64::MAX);
        let mut value = [self.run.to_le_bytes(), since.to_le_bytes()].concat();
        value.resize(self.size, 0);
        value
    }

    /// Returns the send time of a value, or `None` if it is not from this run.
    pub(super) fn sent_at(&self, value: &[u8]) -> Option<Instant> {
        let (run, rest) = value.split_first_chunk()?;
        let (since, _) = rest.split_first_chunk()?;
        (u64::from_le_bytes(*run) == self.run).then(|| self.began + Duration::from_nanos(u64::from_le_bytes(*since)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_tells_when_it_was_sent_and_that_it_is_ours() {
        let began = Instant::now();
        let ours = Stamps::new(began, 200);
        let others = Stamps::new(began, STAMP_BYTES);
        let now = began + Duration::from_micros(1_234_567);
        let value = ours.value(now);
        assert_eq!((value.len(), ours.sent_at(&value)), (200, Some(now)));
        assert_eq!(others.value(now).len(), STAMP_BYTES);
        assert_eq!(
            (ours.sent_at(&others.value(now)), ours.sent_at(&value[..15]), ours.sent_at(b"")),
            (None, None, None)
        );
    }
}
