//! The end of a transaction: its commit or abort at the coordinator.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use quorate_cluster_config::{PartitionId, TransactionalId};
use quorate_protocol::{ProducerEpoch, TransactionOperation, TransactionResponse};
use tokio::{runtime::Handle, sync::OnceCell};

use crate::{client::Client, error::Error, group::unexpected};

/// A transactional id and its coordinator.
#[derive(Debug)]
pub(super) struct Session {
    pub(super) client: Client,
    pub(super) id: TransactionalId,
    pub(super) coordinator: PartitionId,
}

impl Session {
    /// Runs an operation whose response is the producer of the next transaction.
    pub(super) async fn next_producer(
        &self,
        action: &str,
        operation: TransactionOperation,
    ) -> Result<ProducerEpoch, Error> {
        match self.client.coordinate_transaction(self.coordinator, action, operation).await? {
            TransactionResponse::Producer(producer) => Ok(producer),
            other => Err(unexpected(action, &other)),
        }
    }
}

/// The coordinator's final response to an [`Ending`].
#[derive(Debug)]
pub(super) enum Outcome {
    /// The transaction has ended. If a commit was rejected, it is aborted.
    Ended { next: ProducerEpoch, rejection: Option<Error> },
    /// The producer cannot use its transactional id anymore.
    Fenced(Error),
}

/// The decision to commit or abort one transaction, which never changes.
///
/// The producer, a background task and an [`UnknownCommit`](super::UnknownCommit) share it, because the coordinator
/// forgets the outcome when the next transaction ends.
#[derive(Debug)]
pub(super) struct Ending {
    session: Arc<Session>,
    producer: ProducerEpoch,
    commit: bool,
    was_sent: AtomicBool,
    outcome: OnceCell<Outcome>,
}

impl Ending {
    pub(super) fn new(session: Arc<Session>, producer: ProducerEpoch, commit: bool) -> Arc<Self> {
        Arc::new(Self { session, producer, commit, was_sent: AtomicBool::new(false), outcome: OnceCell::new() })
    }

    /// Returns the outcome, and asks the coordinator if it is not known yet. After an error, it can be called again.
    pub(super) async fn settle(&self) -> Result<&Outcome, Error> {
        self.outcome.get_or_try_init(|| self.ask()).await
    }

    /// Settles in the background, so that readers need not wait for the transaction's timeout.
    pub(super) fn settle_later(self: &Arc<Self>) {
        if let (None, Ok(runtime)) = (self.outcome.get(), Handle::try_current()) {
            let ending = Arc::clone(self);
            runtime.spawn(async move {
                if let Err(error) = ending.settle().await {
                    tracing::warn!(%error, "failed to end a transaction; the next one will retry");
                }
            });
        }
    }

    async fn ask(&self) -> Result<Outcome, Error> {
        let was_sent = self.was_sent.swap(true, Relaxed);
        let mut rejection = match self.end(self.commit).await {
            Ok(next) => return Ok(Outcome::Ended { next, rejection: None }),
            Err(error) if error.is_retryable() => return Err(error),
            Err(error) if !self.commit => return Ok(Outcome::Fenced(error.without_effects())),
            Err(error) => error,
        };
        // An abort succeeds after a timeout or a forced abort, but not if a newer producer has taken over.
        match self.end(false).await {
            Ok(next) => Ok(Outcome::Ended { next, rejection: Some(rejection.without_effects()) }),
            Err(error) if error.is_retryable() => Err(error),
            Err(_) => {
                if let Error::Refused { outcome_unknown, .. } = &mut rejection {
                    *outcome_unknown |= was_sent;
                }
                Ok(Outcome::Fenced(rejection))
            }
        }
    }

    async fn end(&self, commit: bool) -> Result<ProducerEpoch, Error> {
        let id = self.session.id.clone();
        let action = format!("{} transaction {id}", if commit { "commit" } else { "abort" });
        self.session.next_producer(&action, TransactionOperation::End { id, producer: self.producer, commit }).await
    }
}
