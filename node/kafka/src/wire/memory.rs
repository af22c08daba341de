//! The memory for the answers to Kafka's clients.

use bytes::Bytes;
use quorate_kafka_protocol::{ErrorCode, RequestHeader, Response, encode_response};
use quorate_node_broker::{
    limits::{ClientMemory, MemoryTimeout},
    partitions::read::{attach_claim, size},
};
use quorate_node_cluster::budget::Claim;

use super::{EncodedResponse, error::KafkaError};

/// A client's share of the node's memory, as used for responses.
#[derive(Debug)]
pub(crate) struct ResponseMemory(pub(crate) ClientMemory);

impl ResponseMemory {
    /// Encodes a response, and claims its bytes until they are sent. The `records` in it have a claim already.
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

    /// Adds what an answer may take to the claim of its request. Call it before the answer is made, if that may be much larger.
    pub(crate) async fn extend(&self, claim: Claim, bytes: usize) -> Result<Claim, MemoryTimeout> {
        let bytes = claim.units() + bytes;
        // Nobody waits with memory in his hands: two that did would wait for each other.
        drop(claim);
        self.0.working(bytes).await
    }

    /// Encodes a response for which memory is claimed already.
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

    /// The memory for an answer of which nobody knows the size yet.
    pub(crate) fn growing(&self) -> Growing<'_> {
        Growing { memory: self, claim: None }
    }
}

/// The memory for an answer that comes together part by part.
#[derive(Debug)]
pub(crate) struct Growing<'a> {
    memory: &'a ResponseMemory,
    claim: Option<Claim>,
}

impl Growing<'_> {
    /// Claims the memory for the next part. Drop the part if there is none.
    pub(crate) async fn take(&mut self, bytes: usize) -> Result<(), KafkaError> {
        let claimed = match &self.claim {
            None => self.memory.0.working(bytes).await.ok(),
            // Waits only for the first part: see `extend`.
            Some(_) => self.memory.0.try_working(bytes),
        };
        let more = claimed.ok_or_else(|| {
            // All clients ask again after this code.
            KafkaError::new(
                ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                "the node has no room for this answer now; try again",
            )
        })?;
        match &mut self.claim {
            None => self.claim = Some(more),
            Some(claim) => claim.merge(more),
        }
        Ok(())
    }

    /// Encodes the answer.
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

    fn client(number: u8) -> quorate_node_cluster::budget::Origin {
        std::net::IpAddr::from([10, 0, 0, number]).into()
    }

    fn header() -> RequestHeader {
        RequestHeader { api: ApiKey::Metadata, version: 1, correlation_id: 7, client_id: None }
    }

    #[tokio::test]
    async fn an_answer_counts_until_it_is_sent() {
        let all = RequestMemory::default();
        let memory = ResponseMemory(all.of(client(1)));
        let answer = memory.encode(&header(), MetadataResponse::default(), 0).await.unwrap();
        assert_eq!(all.free()[2], WORK - size(&answer));
        drop(answer);
        assert_eq!(all.free()[2], WORK);
        let records = memory.hold(vec![Bytes::from_static(b"head"), Bytes::from_static(b"records")], 7).await.unwrap();
        assert_eq!(all.free()[2], WORK - 4, "records have a claim of their own");
        drop(records);
        assert_eq!(all.free()[2], WORK);
    }

    #[tokio::test]
    async fn a_claim_from_before_is_made_right_when_the_answer_is_there() {
        let all = RequestMemory::default();
        let memory = ResponseMemory(all.of(client(1)));
        for estimate in [0, 1 << 20] {
            let claim = memory.extend(memory.0.working(100).await.unwrap(), estimate).await.unwrap();
            assert_eq!(all.free()[2], WORK - 100 - estimate);
            let name = Some("x".repeat(1_000));
            let response = MetadataResponse { cluster_id: name, ..MetadataResponse::default() };
            let header = RequestHeader { version: 2, ..header() };
            let answer = memory.encode_claimed(&header, response, claim).await.unwrap();
            assert!(size(&answer) > 1_000 && all.free()[2] == WORK - size(&answer));
        }
        assert_eq!(all.free()[2], WORK);
    }

    #[tokio::test]
    async fn an_answer_grows_as_long_as_there_is_room_and_waits_only_with_empty_hands() {
        let all = RequestMemory::default();
        let memory = ResponseMemory(all.of(client(1)));
        let mut growing = memory.growing();
        let mut parts = 0;
        // From one address come three quarters of it at most.
        while growing.take(WORK / 8).await.is_ok() {
            parts += 1;
        }
        assert_eq!(parts, 6);
        let mut another = memory.growing();
        assert!(timeout(Duration::from_millis(20), another.take(WORK / 8)).await.is_err(), "it waits");
        let answer = growing.encode(&header(), MetadataResponse::default()).await.unwrap();
        assert_eq!(all.free()[2], WORK - size(&answer));
    }
}
