//! The consumer's end of a subscription.

use std::{fmt, sync::Arc};

use super::{Fetched, fetcher::Fetcher, inbox::Inbox};
use crate::{Error, coalescer::Partition};

/// The batches of one partition from one leader, in order. Dropping it unsubscribes.
pub struct Subscription {
    pub(super) fetcher: Arc<Fetcher>,
    pub(super) partition: Partition,
    pub(super) id: u64,
    pub(super) inbox: Arc<Inbox>,
}

impl Subscription {
    /// Waits for the first response, for batches, or for a change of the partition's offsets. An idle partition's
    /// offsets are confirmed about once per second. Cancel safe.
    ///
    /// # Errors
    /// An error follows the batches that were fetched before it, and ends the subscription: later calls repeat it.
    pub async fn next(&mut self) -> Result<Fetched, Error> {
        let (fetched, was_full) = self.inbox.pop().await?;
        if was_full {
            self.fetcher.update(|session| session.resume(&self.partition));
        }
        Ok(fetched)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.fetcher.update(|session| session.unsubscribe(&self.partition, self.id));
    }
}

impl fmt::Debug for Subscription {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Subscription").field("partition", &self.partition).finish_non_exhaustive()
    }
}
