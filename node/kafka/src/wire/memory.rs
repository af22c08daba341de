//! Memory accounting for Kafka responses.

use bytes::Bytes;
use quorate_kafka_protocol::{ErrorCode, RequestHeader, Response, encode_response};
use quorate_node_broker::{
    limits::{ClientMemory, MemoryTimeout},
    partitions::{fetch_memory::attach_claim, read::size},
};
use quorate_node_cluster::budget::Claim;

use super::{EncodedResponse, error::KafkaError};

/// A client's share of the node's memory, as used for responses.
#[derive(Debug)]
pub(crate) struct ResponseMemory(pub(crate) ClientMemory);

impl ResponseMemory {
    /// Encodes a response and claims memory for it until it is sent. `records` is the number of its bytes that are
    /// already claimed.
    pub(crate) async fn encode<R: Response>(
        &self,
        header: &RequestHeader,
        response: R,
        records: usize,
    ) -> EncodedResponse {
        let parts = encode_response(header, &response)?;
        drop(response);
        self.hold(parts, records).await
    }

    async fn hold(&self, parts: Vec<Bytes>, records: usize) -> EncodedResponse {
        let claim = self.0.working(size(&parts).saturating_sub(records)).await?;
        Ok(attach_claim(parts, claim))
    }

    /// Extends the claim of a request by the estimated size of its response. Call this before building a response that
    /// may be much larger than the request.
    pub(crate) async fn extend(&self, claim: Claim, bytes: usize) -> Result<Claim, MemoryTimeout> {
        let bytes = claim.units() + bytes;
        // Release before waiting, to avoid deadlock.
        drop(claim);
        self.0.working(bytes).await
    }

    /// Encodes a response for which memory is already claimed.
    pub(crate) async fn encode_claimed<R: Response>(
        &self,
        header: &RequestHeader,
        response: R,
        mut claim: Claim,
    ) -> EncodedResponse {
        let parts = encode_response(header, &response)?;
        drop(response);
        let missing = size(&parts).saturating_sub(claim.units());
        if missing > 0 {
            claim.merge(self.0.working(missing).await?);
        }
        Ok(attach_claim(parts, claim))
    }

    /// Returns an empty claim for a response whose size is not yet known.
    pub(crate) fn incremental(&self) -> IncrementalClaim<'_> {
        IncrementalClaim { memory: self, claim: None }
    }
}

/// The memory claim of a response that is built incrementally.
#[derive(Debug)]
pub(crate) struct IncrementalClaim<'a> {
    memory: &'a ResponseMemory,
    claim: Option<Claim>,
}

impl IncrementalClaim<'_> {
    /// Claims memory for the next part. On error, the caller must drop the part.
    pub(crate) async fn take(&mut self, bytes: usize) -> Result<(), KafkaError> {
        let claimed = match &self.claim {
            None => self.memory.0.working(bytes).await.ok(),
            // Only the first part waits, to avoid deadlock: see `extend`.
            Some(_) => self.memory.0.try_working(bytes),
        };
        let more = claimed.ok_or_else(|| {
            // All clients retry after this code.
            KafkaError::new(
                ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                "the node does not have enough free memory for this response; retry later",
            )
        })?;
        match &mut self.claim {
            None => self.claim = Some(more),
            Some(claim) => claim.merge(more),
        }
        Ok(())
    }

    /// Encodes the response.
    pub(crate) async fn encode<R: Response>(self, header: &RequestHeader, response: R) -> EncodedResponse {
        match self.claim {
            Some(claim) => self.memory.encode_claimed(header, response, claim).await,
            None => self.memory.encode(header, response, 0).await,
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

    use quorate_kafka_protocol::{ApiKey, messages::MetadataResponse};
    use quorate_node_broker::limits::{RequestMemory, memory::WORK};
    use tokio::time::timeout;

    use super::*;
    use crate::testing::origin;

    fn header() -> RequestHeader {
        RequestHeader { api: ApiKey::Metadata, version: 1, correlation_id: 7, client_id: None }
    }

    #[tokio::test]
    async fn a_response_holds_memory_until_it_is_sent() {
        let all = RequestMemory::default();
        let memory = ResponseMemory(all.of(origin(1)));
        let encoded = memory.encode(&header(), MetadataResponse::default(), 0).await.unwrap();
        assert_eq!(all.free()[2], WORK - size(&encoded));
        drop(encoded);
        assert_eq!(all.free()[2], WORK);
        let records = memory.hold(vec![Bytes::from_static(b"head"), Bytes::from_static(b"records")], 7).await.unwrap();
        assert_eq!(all.free()[2], WORK - 4, "records have a claim of their own");
        drop(records);
        assert_eq!(all.free()[2], WORK);
    }

    #[tokio::test]
    async fn an_estimated_claim_is_adjusted_to_the_encoded_size() {
        let all = RequestMemory::default();
        let memory = ResponseMemory(all.of(origin(1)));
        for estimate in [0, 1 << 20] {
            let claim = memory.extend(memory.0.working(100).await.unwrap(), estimate).await.unwrap();
            assert_eq!(all.free()[2], WORK - 100 - estimate);
            let name = Some("x".repeat(1_000));
            let response = MetadataResponse { cluster_id: name, ..MetadataResponse::default() };
            let header = RequestHeader { version: 2, ..header() };
            let encoded = memory.encode_claimed(&header, response, claim).await.unwrap();
            assert!(size(&encoded) > 1_000 && all.free()[2] == WORK - size(&encoded));
        }
        assert_eq!(all.free()[2], WORK);
    }

    #[tokio::test]
    async fn an_incremental_claim_grows_up_to_the_limit_and_waits_only_while_empty() {
        let all = RequestMemory::default();
        let memory = ResponseMemory(all.of(origin(1)));
        let mut incremental = memory.incremental();
        let mut parts = 0;
        // One address may claim at most three quarters of the budget.
        while incremental.take(WORK / 8).await.is_ok() {
            parts += 1;
        }
        assert_eq!(parts, 6);
        let mut another = memory.incremental();
        assert!(timeout(Duration::from_millis(20), another.take(WORK / 8)).await.is_err(), "it waits");
        let encoded = incremental.encode(&header(), MetadataResponse::default()).await.unwrap();
        assert_eq!(all.free()[2], WORK - size(&encoded));
    }
}
