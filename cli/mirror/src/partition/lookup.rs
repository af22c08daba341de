//! The lookups that concern a whole topic, and that its partitions therefore share.

use std::{sync::Arc, time::Duration};

use quorate::mirror::MirrorProgress;
use tokio::{sync::Mutex, time::Instant};

use super::{Interruption, TombstoneRetention};

/// The last lookups of one topic.
#[derive(Default)]
pub(crate) struct Lookups {
    /// The progress of all partitions, as the target stores it.
    pub(super) progress: SharedLookup<Arc<[MirrorProgress]>>,
    pub(super) retention: SharedLookup<TombstoneRetention>,
}

#[derive(Default)]
pub(super) struct SharedLookup<T>(Mutex<Option<Lookup<T>>>);

struct Lookup<T> {
    sent_at: Instant,
    result: Result<T, Interruption>,
}

impl<T: Clone> SharedLookup<T> {
    /// Returns the result of a request that was sent less than `age_max` before this call, or sends `request`. A
    /// failure is shared, too, so no caller waits for more than two requests.
    pub(super) async fn get(
        &self,
        age_max: Duration,
        request: impl Future<Output = Result<T, Interruption>>,
    ) -> Result<T, Interruption> {
        let called_at = Instant::now();
        let mut last = self.0.lock().await;
        let lookup = match last.take().filter(|lookup| lookup.sent_at + age_max > called_at) {
            Some(lookup) => lookup,
            None => Lookup { sent_at: Instant::now(), result: request.await },
        };
        last.insert(lookup).result.clone()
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
                if is_failing { Err(Interruption::Conflict) } else { Ok(requests.get()) }
            };
            for (seconds, expected_requests) in [(3_600, 1), (0, 3), (3_600, 3)] {
                let mut found = join_all((0..100).map(|_| lookup.get(Duration::from_secs(seconds), request()))).await;
                assert_eq!(found.pop().and_then(Result::ok), (!is_failing).then_some(expected_requests));
                assert_eq!(requests.get(), expected_requests);
            }
        }
    }
}
