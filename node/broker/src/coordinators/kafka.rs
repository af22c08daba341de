//! Tracking of the Kafka group requests that are waiting for a response.

use std::collections::BTreeMap;

use quorate_coordinator::{KafkaAnswer, KafkaRefusal, KafkaRequest, Requester, Ticket};
use quorate_node_cluster::budget::Claim;
use quorate_protocol::{ApiError, ErrorCode};
use tokio::sync::oneshot;

/// A coordinator's response, or the error that prevented one.
pub(crate) type KafkaReply = Result<Result<KafkaAnswer, KafkaRefusal>, ApiError>;

/// A request and the channel for its response.
pub(super) struct KafkaJob {
    pub(super) by: Requester,
    pub(super) request: KafkaRequest,
    pub(super) responder: oneshot::Sender<KafkaReply>,
    /// The request's claim on the node's memory. The group accounts for the parts that it retains.
    pub(super) claim: Option<Claim>,
}

/// A request and the ticket that identifies its response.
pub(super) struct TicketedRequest {
    pub(super) ticket: Ticket,
    pub(super) by: Requester,
    pub(super) request: KafkaRequest,
}

/// The requests that are waiting for a response from one coordinator.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    next: u64,
    responders: BTreeMap<Ticket, oneshot::Sender<KafkaReply>>,
}

impl Waiting {
    /// Assigns a ticket to a request.
    pub(super) fn admit(&mut self, job: KafkaJob) -> TicketedRequest {
        let ticket = Ticket(self.next);
        self.next += 1;
        self.responders.insert(ticket, job.responder);
        drop(job.claim);
        TicketedRequest { ticket, by: job.by, request: job.request }
    }

    pub(super) fn respond(&mut self, responses: Vec<(Ticket, Result<KafkaAnswer, KafkaRefusal>)>) {
        for (ticket, response) in responses {
            if let Some(waiting) = self.responders.remove(&ticket) {
                drop(waiting.send(Ok(response)));
            }
        }
    }

    /// Removes and returns the tickets of requests whose clients are no longer waiting.
    pub(super) fn take_abandoned(&mut self) -> Vec<Ticket> {
        let abandoned = self.responders.extract_if(.., |_, responder| responder.is_closed());
        abandoned.map(|(ticket, _)| ticket).collect()
    }

    /// Fails all requests older than `requests` so that their clients retry, because another node has been the
    /// coordinator in the meantime.
    pub(super) fn restart(&mut self, requests: &[TicketedRequest]) -> Vec<Ticket> {
        let first = requests.first().map_or(Ticket(self.next), |request| request.ticket);
        let error =
            ApiError::new(ErrorCode::NotLeader, "another node has been the coordinator in the meantime; try again");
        let now = self.responders.split_off(&first);
        let older = std::mem::replace(&mut self.responders, now);
        older
            .into_iter()
            .map(|(ticket, responder)| {
                drop(responder.send(Err(error.clone())));
                ticket
            })
            .collect()
    }

    /// Fails all pending requests.
    pub(super) fn end(&mut self, error: &ApiError) {
        for responder in std::mem::take(&mut self.responders).into_values() {
            drop(responder.send(Err(error.clone())));
        }
    }
}
