//! The ways in which a transaction fails.

use std::sync::Arc;

use quorate_protocol::ErrorCode;

use super::ending::{Ending, Outcome};
use crate::{
    error::Error,
    producer::{ProduceError, Written},
};

/// The failure of a transaction. It displays as a single line that states what failed, why, and what to do next.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TransactionError {
    /// The transaction will never be committed. The producer can begin the next one.
    #[error("the transaction was aborted: {0}")]
    Aborted(AbortCause),
    /// The producer cannot be used anymore, usually because a newer one has the same transactional id. Building another
    /// producer would fence that one in turn.
    ///
    /// The transaction is not committed, unless the response to its commit was lost and the newer producer has ended a
    /// transaction since. [`has_no_side_effects`](Self::has_no_side_effects) is false if that is possible.
    #[error("the transactional producer is fenced: {0}")]
    Fenced(Error),
    /// The commit got no response in time, and may still take effect. [Retry](UnknownCommit::retry) it: writing the
    /// records again could duplicate them.
    #[error("it is unknown whether the transaction was committed: {}", .0.cause)]
    Unknown(UnknownCommit),
}

/// The reason a transaction was aborted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AbortCause {
    /// A record could not be written.
    #[error(transparent)]
    Send(#[from] ProduceError),
    /// Another request failed, such as the lookup of a topic, the commit of positions, or a commit after the timeout.
    #[error(transparent)]
    Request(#[from] Error),
}

/// A commit whose outcome is unknown. It can only be retried. If it is dropped, the producer completes the commit
/// before its next transaction, without reporting the outcome.
#[derive(Clone, Debug)]
pub struct UnknownCommit {
    ending: Arc<Ending>,
    written: Vec<Written>,
    cause: Box<Error>,
}

impl UnknownCommit {
    /// Sends the commit again. The transaction is committed at most once.
    ///
    /// # Errors
    /// Same as [`Transaction::commit`](super::Transaction::commit).
    pub async fn retry(self) -> Result<Vec<Written>, TransactionError> {
        commit(self.ending, self.written).await
    }

    /// Returns the error of the last attempt.
    #[must_use]
    pub fn cause(&self) -> &Error {
        &self.cause
    }
}

/// Waits for the outcome of a commit.
pub(super) async fn commit(ending: Arc<Ending>, written: Vec<Written>) -> Result<Vec<Written>, TransactionError> {
    match ending.settle().await {
        Ok(Outcome::Ended { rejection: None, .. }) => Ok(written),
        Ok(Outcome::Ended { rejection: Some(error), .. }) => Err(TransactionError::Aborted(error.clone().into())),
        Ok(Outcome::Fenced(error)) => Err(TransactionError::Fenced(error.clone())),
        Err(error) => {
            let ending = Arc::clone(&ending);
            let cause = Box::new(error.without_effects());
            Err(TransactionError::Unknown(UnknownCommit { ending, written, cause }))
        }
    }
}

impl TransactionError {
    /// Returns true if the transaction was aborted and the same work may succeed in a new one, as after a timeout or a
    /// rebalance. It is false for causes that would recur, such as a record that is too large.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        let Self::Aborted(cause) = self else { return false };
        let is_transient = match cause {
            AbortCause::Send(error) => error.is_retryable(),
            AbortCause::Request(error) => error.is_retryable(),
        };
        is_transient
            || matches!(
                self.code(),
                Some(ErrorCode::ProducerFenced | ErrorCode::MemberFenced | ErrorCode::UnknownMember)
            )
    }

    /// Returns true if the transaction is guaranteed not to be committed.
    #[must_use]
    pub fn has_no_side_effects(&self) -> bool {
        match self {
            Self::Aborted(_) => true,
            Self::Fenced(error) => error.has_no_side_effects(),
            Self::Unknown(_) => false,
        }
    }

    /// Returns the error code, if the cluster rejected a request.
    #[must_use]
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Aborted(AbortCause::Send(error)) => error.code(),
            Self::Aborted(AbortCause::Request(error)) | Self::Fenced(error) => error.code(),
            Self::Unknown(commit) => commit.cause.code(),
        }
    }
}
