//! The producer IDs that this node has reserved in the metadata and not yet given out.

use std::ops::Range;

use quorate_cluster_config::ProducerId;
use tokio::sync::Mutex;

/// A node's supply of producer IDs.
///
/// Invariant: no ID is returned twice, by any node. The supply is not stored: a restart discards the rest of it.
///
/// Lock order: the lock is held during a reservation, so that concurrent callers share one.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds(Mutex<Range<u64>>);

impl ProducerIds {
    /// Returns an unused ID. If there is none, `reserve` must get a new range from the metadata.
    pub(crate) async fn next<E, F>(&self, reserve: impl Fn() -> F) -> Result<ProducerId, E>
    where
        F: Future<Output = Result<Range<u64>, E>>,
    {
        let mut unused = self.0.lock().await;
        loop {
            match unused.next() {
                Some(id) => return Ok(ProducerId(id)),
                None => *unused = reserve().await?,
            }
        }
    }
}
