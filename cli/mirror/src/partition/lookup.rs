//! The lookup of a topic's stored progress. Each response has all partitions, so they share it.

use std::time::Duration;

use quorate::{PartitionIndex, mirror::MirrorProgress};
use tokio::{sync::Mutex, time::Instant};

use super::Interruption;

/// The last lookup of the progress of one topic.
#[derive(Default)]
pub(crate) struct SharedLookup(Mutex<Option<Lookup>>);

struct Lookup {
    sent_at: Instant,
    result: Result<Vec<MirrorProgress>, Interruption>,
}

impl SharedLookup {
    /// Returns the progress of a partition from a request that was sent less than `age_max` before this call, or sends
    /// `request`. A failure is shared, too, so no caller waits for more than two requests.
    pub(super) async fn get(
        &self,
        index: PartitionIndex,
        age_max: Duration,
        request: impl Future<Output = Result<Vec<MirrorProgress>, Interruption>>,
    ) -> Result<MirrorProgress, Interruption> {
        let called_at = Instant::now();
        let mut last = self.0.lock().await;
        let lookup = match last.take().filter(|lookup| lookup.sent_at + age_max > called_at) {
            Some(lookup) => lookup,
            None => Lookup { sent_at: Instant::now(), result: request.await },
        };
        let partitions = last.insert(lookup).result.as_ref().map_err(Interruption::clone)?;
        Ok(partitions.get(index as usize).cloned().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::future::join_all;

    use super::*;

    #[tokio::test]
    async fn partitions_share_a_recent_response_or_failure() {
        for is_failing in [false, true] {
            let lookup = SharedLookup::default();
            let requests = Cell::new(0);
            let request = || async {
                requests.set(requests.get() + 1);
                tokio::time::sleep(Duration::from_millis(1)).await;
                let partitions = (0..100).map(|end_offset| MirrorProgress { end_offset, ..MirrorProgress::default() });
                if is_failing { Err(Interruption::Conflict) } else { Ok(partitions.collect()) }
            };
            for (seconds, expected_requests) in [(3_600, 1), (0, 3), (3_600, 3)] {
                let age_max = Duration::from_secs(seconds);
                let found = join_all((0..100).map(|index| lookup.get(index, age_max, request()))).await;
                let ends = found.into_iter().map(|progress| progress.ok().map(|progress| progress.end_offset));
                assert!(ends.eq((0..100).map(|end| (!is_failing).then_some(end))));
                assert_eq!(requests.get(), expected_requests);
            }
        }
    }
}
