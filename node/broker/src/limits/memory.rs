//! The memory of the node for requests, and for answers that have no budget of their own.
//!
//! Requests that are still on their way have a budget of their own, so that clients that stop in the middle hold up nobody whose
//! request is there. Complete appends count among all appends of the node, and fetched records among all fetched records: not here.

use std::{io, sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use quorate_cluster_config::limits::{CLIENT_FRAME_BYTES_MAX, CLIENT_MEMORY_WAIT_MAX};
use quorate_node_cluster::budget::{Budget, Claim, ClientBudget, Origin};
use quorate_protocol::{ArrivalMemory, MemoryClaim};
use tokio::time::timeout;

/// Bytes of appends that are arriving.
const APPENDS: usize = 64 << 20;
/// Bytes of other requests that are arriving.
const REQUESTS: usize = 32 << 20;
/// Bytes of other requests, decoded, and of answers that are not yet sent.
pub const WORK: usize = 64 << 20;
/// How long a request or an answer of a Kafka client may wait for memory. These clients do not wait longer for their answers, and one
/// that has given up meanwhile is not noticed. Ours wait for less: [`CLIENT_MEMORY_WAIT_MAX`].
const WAIT_MAX: Duration = Duration::from_secs(30);

const _: () = assert!(CLIENT_FRAME_BYTES_MAX <= APPENDS, "the largest append must get its memory");

/// There was no room for a request or an answer for so long.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the node had no room for its request or the answer within {0:?}")]
pub struct MemoryTimeout(pub(crate) Duration);

/// The memory for the requests of all clients.
#[derive(Debug)]
pub struct RequestMemory {
    appends: Arc<Budget>,
    requests: Arc<Budget>,
    work: Arc<Budget>,
}

/// What one client may claim of it.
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
    pub fn of(&self, origin: Origin) -> ClientMemory {
        let [appends, requests, work] = [&self.appends, &self.requests, &self.work].map(|budget| budget.of(origin));
        ClientMemory { appends, requests, work }
    }

    /// The bytes that are free: for appends and other requests that arrive, and for work.
    #[must_use]
    pub fn free(&self) -> [usize; 3] {
        [&self.appends, &self.requests, &self.work].map(|budget| budget.free())
    }
}

impl ClientMemory {
    /// Claims the bytes of a request of a Kafka client before they are read. As long as there is no room, they stay in the network.
    pub async fn arriving(&self, is_append: bool, bytes: usize) -> Result<Claim, MemoryTimeout> {
        self.arriving_within(is_append, bytes, WAIT_MAX).await
    }

    async fn arriving_within(&self, is_append: bool, bytes: usize, patience: Duration) -> Result<Claim, MemoryTimeout> {
        claim(if is_append { &self.appends } else { &self.requests }, bytes, patience).await
    }

    /// Claims what it takes to decode a request that is there, or to keep an answer until it is sent.
    pub async fn working(&self, bytes: usize) -> Result<Claim, MemoryTimeout> {
        claim(&self.work, bytes, WAIT_MAX).await
    }

    /// The same at once, or not at all.
    pub fn try_working(&self, bytes: usize) -> Option<Claim> {
        self.work.try_claim(bytes)
    }
}

async fn claim(budget: &ClientBudget, bytes: usize, patience: Duration) -> Result<Claim, MemoryTimeout> {
    timeout(patience, budget.claim(bytes)).await.map_err(|_| MemoryTimeout(patience))
}

impl ArrivalMemory for ClientMemory {
    fn claim(&self, message_bytes: usize, payload_bytes: usize) -> BoxFuture<'static, io::Result<MemoryClaim>> {
        let memory = self.clone();
        async move {
            // Only appends have something beside the message.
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

    fn client(number: u8) -> quorate_node_cluster::budget::Origin {
        std::net::IpAddr::from([10, 0, 0, number]).into()
    }

    #[tokio::test]
    async fn our_clients_hear_that_there_is_no_room_before_they_give_up() {
        let all = RequestMemory::default();
        let _others = all.of(client(1)).arriving(true, APPENDS).await.unwrap();
        let refused = ArrivalMemory::claim(&all.of(client(2)), 100, 1 << 20).await.err().unwrap();
        assert!(refused.to_string().ends_with(&format!("within {CLIENT_MEMORY_WAIT_MAX:?}")), "{refused}");
    }
}
