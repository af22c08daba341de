//! The node's memory for requests, and for responses that have no dedicated budget.
//!
//! Partially received requests have their own budget, so a client that stalls mid-request does not delay complete
//! requests. Complete appends and fetched records count against the node's append and fetch budgets instead.

use std::{io, sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use quorate_cluster_config::limits::{CLIENT_FRAME_BYTES_MAX, CLIENT_MEMORY_WAIT_MAX};
use quorate_node_cluster::budget::{Budget, Claim, ClientBudget, Origin};
use quorate_protocol::{ArrivalMemory, MemoryClaim};
use tokio::time::timeout;

/// The budget in bytes for partially received appends.
const APPENDS: usize = 64 << 20;
/// The budget in bytes for other partially received requests.
const REQUESTS: usize = 32 << 20;
/// The budget in bytes for decoded requests other than appends, and for unsent responses.
pub const WORK: usize = 64 << 20;
/// The timeout for a Kafka request or response that is waiting for memory. Kafka clients do not wait longer for a
/// response, and the node does not notice one that has given up. Native clients have a shorter timeout:
/// [`CLIENT_MEMORY_WAIT_MAX`].
const WAIT_MAX: Duration = Duration::from_secs(30);

const _: () = assert!(CLIENT_FRAME_BYTES_MAX <= APPENDS, "the largest append must get its memory");

/// The error when no memory for a request or response became available within the timeout.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the node had no memory available for the request or its response within {0:?}")]
pub struct MemoryTimeout(pub(crate) Duration);

/// The memory for the requests of all clients.
#[derive(Debug)]
pub struct RequestMemory {
    appends: Arc<Budget>,
    requests: Arc<Budget>,
    work: Arc<Budget>,
}

/// One client's share of the request memory.
#[derive(Clone, Debug)]
pub struct ClientMemory {
    appends: ClientBudget,
    requests: ClientBudget,
    work: ClientBudget,
}

impl Default for RequestMemory {
    fn default() -> Self {
        let [appends, requests, work] = [APPENDS, REQUESTS, WORK].map(|bytes| Budget::new(bytes as u64));
        Self { appends, requests, work }
    }
}

impl RequestMemory {
    /// Returns the share of one user or address.
    pub fn of(&self, origin: Origin) -> ClientMemory {
        let [appends, requests, work] = [&self.appends, &self.requests, &self.work].map(|budget| budget.of(origin));
        ClientMemory { appends, requests, work }
    }

    /// Returns the free bytes for incoming appends, for other incoming requests, and for processing.
    #[doc(hidden)] // for tests
    #[must_use]
    pub fn free(&self) -> [usize; 3] {
        [&self.appends, &self.requests, &self.work].map(|budget| budget.free())
    }
}

impl ClientMemory {
    /// Claims memory for a Kafka request before it is read. Until memory is available, the request stays in the network
    /// buffers.
    pub async fn arriving(&self, is_append: bool, bytes: usize) -> Result<Claim, MemoryTimeout> {
        self.arriving_within(is_append, bytes, WAIT_MAX).await
    }

    async fn arriving_within(&self, is_append: bool, bytes: usize, max_wait: Duration) -> Result<Claim, MemoryTimeout> {
        claim(if is_append { &self.appends } else { &self.requests }, bytes, max_wait).await
    }

    /// Claims memory to decode a received request, or to hold a response until it is sent.
    pub async fn working(&self, bytes: usize) -> Result<Claim, MemoryTimeout> {
        claim(&self.work, bytes, WAIT_MAX).await
    }

    /// Like [`working`](Self::working), but returns `None` instead of waiting.
    pub fn try_working(&self, bytes: usize) -> Option<Claim> {
        self.work.try_claim(bytes)
    }
}

async fn claim(budget: &ClientBudget, bytes: usize, max_wait: Duration) -> Result<Claim, MemoryTimeout> {
    timeout(max_wait, budget.claim(bytes)).await.map_err(|_| MemoryTimeout(max_wait))
}

impl ArrivalMemory for ClientMemory {
    fn claim(&self, message_bytes: usize, payload_bytes: usize) -> BoxFuture<'static, io::Result<MemoryClaim>> {
        let memory = self.clone();
        async move {
            // Only appends have a payload in addition to the message.
            let bytes = message_bytes + payload_bytes;
            let claimed = memory.arriving_within(payload_bytes > 0, bytes, CLIENT_MEMORY_WAIT_MAX).await;
            let claim = claimed.map_err(|error| io::Error::new(io::ErrorKind::OutOfMemory, error))?;
            Ok(Box::new(claim) as MemoryClaim)
        }
        .boxed()
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::testing::origin;

    #[tokio::test]
    async fn native_clients_get_a_memory_error_before_they_time_out() {
        let all = RequestMemory::default();
        let _others = all.of(origin(1)).arriving(true, APPENDS).await.unwrap();
        let error = ArrivalMemory::claim(&all.of(origin(2)), 100, 1 << 20).await.err().unwrap();
        assert!(error.to_string().ends_with(&format!("within {CLIENT_MEMORY_WAIT_MAX:?}")), "{error}");
    }
}
