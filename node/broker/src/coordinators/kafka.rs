//! Requests of Kafka's clients: who waits for which answer.

use std::collections::BTreeMap;

use quorate_coordinator::{KafkaAnswer, KafkaRefusal, KafkaRequest, Requester, Ticket};
use quorate_node_cluster::budget::Claim;
use quorate_protocol::{ApiError, ErrorCode};
use tokio::sync::oneshot;

/// The answer of a coordinator, or why it gave none.
pub(crate) type KafkaReply = Result<Result<KafkaAnswer, KafkaRefusal>, ApiError>;

/// A request, and where its answer goes.
pub(super) struct KafkaJob {
    pub(super) by: Requester,
    pub(super) request: KafkaRequest,
    pub(super) answer: oneshot::Sender<KafkaReply>,
    /// On the node's memory. The group counts what it keeps of the request.
    pub(super) claim: Option<Claim>,
}

/// A request whose answer goes to the holder of its ticket.
pub(super) struct Asked {
    pub(super) ticket: Ticket,
    pub(super) by: Requester,
    pub(super) request: KafkaRequest,
}

/// The clients that wait for answers of one coordinator.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    next: u64,
    answers: BTreeMap<Ticket, oneshot::Sender<KafkaReply>>,
}

impl Waiting {
    /// Gives a request its ticket.
    pub(super) fn admit(&mut self, job: KafkaJob) -> Asked {
        let ticket = Ticket(self.next);
        self.next += 1;
        self.answers.insert(ticket, job.answer);
        drop(job.claim);
        Asked { ticket, by: job.by, request: job.request }
    }

    pub(super) fn answer(&mut self, answers: Vec<(Ticket, Result<KafkaAnswer, KafkaRefusal>)>) {
        for (ticket, answer) in answers {
            if let Some(waiting) = self.answers.remove(&ticket) {
                drop(waiting.send(Ok(answer)));
            }
        }
    }

    /// The requests for whose answers nobody waits any more, since the last call.
    pub(super) fn take_abandoned(&mut self) -> Vec<Ticket> {
        let abandoned = self.answers.extract_if(.., |_, answer| answer.is_closed());
        abandoned.map(|(ticket, _)| ticket).collect()
    }

    /// Has those ask again who have waited since before these requests, as another node has coordinated meanwhile.
    pub(super) fn restart(&mut self, asked: &[Asked]) -> Vec<Ticket> {
        let first = asked.first().map_or(Ticket(self.next), |asked| asked.ticket);
        let error = ApiError::new(ErrorCode::NotLeader, "another node has coordinated meanwhile; ask again");
        let now = self.answers.split_off(&first);
        let older = std::mem::replace(&mut self.answers, now);
        older
            .into_iter()
            .map(|(ticket, answer)| {
                drop(answer.send(Err(error.clone())));
                ticket
            })
            .collect()
    }

    /// Answers all with an error.
    pub(super) fn end(&mut self, error: &ApiError) {
        for answer in std::mem::take(&mut self.answers).into_values() {
            drop(answer.send(Err(error.clone())));
        }
    }
}
